// Tests backpressure on large replies, which are produced in chunks as fast as the client reads.

import { assert, assertEquals } from "@std/assert";
import { encodeRequest } from "./client.ts";
import { TestRedisServer } from "./harness.ts";
import { MemoryNetwork } from "./memory_network.ts";

const LONG = 200_000;

/** Pipelines that each request 400 large values. */
const PIPELINES: Readonly<Record<string, (string | number)[][]>> = {
  "GET": Array.from({ length: 400 }, (_, i) => ["GET", `long${i % 20}`]),
  "GET after a collection command": [
    ["HSET", "h", "f", 1],
    ...Array.from({ length: 400 }, (_, i) => ["GET", `long${i % 20}`]),
  ],
};

for (const [name, pipeline] of Object.entries(PIPELINES)) {
  Deno.test(`the server stops reading values for a client that does not read its replies: ${name}`, async () => {
    await using test = await TestRedisServer.open();
    const filler = await test.client();
    const value = "x".repeat(LONG);
    await filler.pipeline(Array.from({ length: 20 }, (_, i) => ["SET", `long${i}`, value]));
    const looked: string[] = [];
    const { store } = test.node;
    const { readMany: together, get } = store;
    store.readMany = (query) => {
      const found = together.call(store, query);
      if (found !== undefined) looked.push(...query.keys);
      return found;
    };
    store.get = (key) => {
      looked.push(key);
      return get.call(store, key);
    };
    const connection = await test.network.dial("127.0.0.1:1");
    const resume = MemoryNetwork.stall(connection);
    await connection.write(new TextEncoder().encode(pipeline.map(encodeRequest).join("")));
    for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setTimeout(resolve));
    assert(looked.length > 1, "the pipeline has started");
    assert(looked.length < 50, `${looked.length} values were read`);
    resume();
    const room = new Uint8Array(64 * 1024);
    for (let left = 400 * (LONG + 11) + (pipeline.length - 400) * 4; left > 0;) {
      left -= (await connection.read(room))!;
      assert(left >= 0, "the server sent more bytes than expected");
    }
  });
}

Deno.test("MGET and EXEC return several large values in full", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const value = "x".repeat(500_000);
  await client.pipeline(Array.from({ length: 6 }, (_, i) => ["SET", `k${i}`, value]));
  const keys = Array.from({ length: 6 }, (_, i) => `k${i}`);
  assertEquals(await client.call("MGET", ...keys, "none"), [...keys.map(() => value), null]);
  const replies = await client.pipeline([["MULTI"], ...keys.map((key) => ["GET", key]), ["EXEC"]]);
  assertEquals(replies.at(-1), keys.map(() => value));
});
