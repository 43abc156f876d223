// Tests crowds of clients on a simulated node. Their memory stays within the budget, clients that
// read receive everything, and stalled clients delay nobody else.

import { assert, assertEquals } from "@std/assert";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import { encodeRequest, TestClient } from "../../../redis/client.ts";
import { Incarnation } from "../../world/clock.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";
import { times } from "../../../support/arrays.ts";

const LIMIT_BYTES = 16 * MiB;
const VALUE = "x".repeat(400 * KiB);
const inParallel = (length, make) => Promise.all(times(length, make));

/** Runs `body` on one node, and checks what its responses have held and still hold. */
function withNode(body) {
  const options = { nodes: 1, partitions: 2, redis: true, memoryMaxBytes: LIMIT_BYTES };
  return withSdkCluster(options, async ({ cluster }) => {
    const { handler, running: { node: { ledger } } } = cluster.nodes[0].process;
    const network = cluster.network.forNode(new Incarnation(cluster.scheduler, "redis"));
    const dial = () => network.dial("n0:90", 1000);
    let [peakBytes, port] = [0, 0];
    await using _ = repeat(() => {
      peakBytes = Math.max(peakBytes, ledger.read().responses);
      return sleep(20);
    });
    await body({
      client: new TestClient(await dial()),
      /** Sends commands, and returns the function that starts to read. */
      async send(...commands) {
        const connection = await dial();
        await connection.write(new TextEncoder().encode(commands.map(encodeRequest).join("")));
        return () => new TestClient(connection);
      },
      request(path, init) {
        const address = `client:${++port}`;
        return handler(new Request(`http://n0:80${path}`, init), () => address);
      },
    });
    await sleep(100);
    assert(peakBytes <= LIMIT_BYTES / 2, `${peakBytes} bytes`);
    assertEquals(ledger.read().responses, 0);
  });
}

/** Reads until `count` puts have arrived or the stream breaks, and returns the complete events. */
async function readEvents(reader, count) {
  const events = [];
  for (let text = ""; events.filter(({ event }) => event === "put").length < count;) {
    const { value } = await reader.read().catch(() => ({}));
    if (value === undefined) break;
    const blocks = (text + new TextDecoder().decode(value)).split("\n\n");
    text = blocks.pop();
    for (const block of blocks) {
      events.push(Object.fromEntries(block.split("\n").map((line) => line.split(": "))));
    }
  }
  return events;
}

const listKeys = (events) =>
  events.filter(({ event }) => event === "put").map(({ data }) => JSON.parse(data))
    .filter(({ value }) => value === VALUE).map(({ key }) => key).sort();

Deno.test("a crowd of readers waits for memory, and each command takes effect once", () =>
  withNode(async ({ client, send }) => {
    await client.call("SET", "s", VALUE);
    await client.call("HSET", "h", "f", VALUE);
    await client.call("XADD", "x", "1-1", "f", VALUE);
    const script = "redis.call('INCR', KEYS[2]) return redis.call('GET', KEYS[1])";
    for (
      const command of [
        ["MGET", "s", "a", "b"],
        ["HGETALL", "h"],
        ["XREAD", "BLOCK", 0, "STREAMS", "x", 0],
        ["EVAL", script, 2, "s", "{s}count"],
      ]
    ) {
      const readers = await inParallel(24, () => send(command, command));
      await sleep(1000);
      assertEquals(await client.call("HLEN", "h"), 1);
      await inParallel(24, async (i) => {
        const reader = readers[i]();
        for (let n = 0; n < 2; n++) assert([await reader.reply()].flat(5).includes(VALUE));
      });
    }
    assertEquals(await client.call("GET", "{s}count"), "48");
  }));

Deno.test("medium HTTP responses of every kind wait for a crowd to read the earlier ones", () =>
  withNode(async ({ client, request }) => {
    const value = VALUE.slice(0, 100 * KiB);
    await client.call("SET", "k", value);
    const headers = { "content-type": "application/json" };
    const post = (document) => ({ method: "POST", headers, body: JSON.stringify(document) });
    const get = { op: "get", key: "k" };
    for (
      const [path, init] of [
        ["/key/k"],
        ["/keys?prefix=k"],
        ["/batch", post({ operations: [get] })],
        ["/txn", post({ then: [get, { op: "increment", key: "{k}count" }] })],
      ]
    ) {
      let builtCount = 0;
      const responses = Array.from(
        { length: 100 },
        () => request(path, init).finally(() => builtCount++),
      );
      await sleep(2000);
      assert(builtCount * value.length <= LIMIT_BYTES / 2, `${path}: ${builtCount}`);
      assertEquals((await request("/key/absent")).status, 404);
      await inParallel(
        100,
        async (i) => assert((await (await responses[i]).text()).includes(value)),
      );
    }
    assertEquals(await client.call("GET", "{k}count"), "100");
  }));

Deno.test("hundreds of blocked and waiting readers all get a large value", () =>
  withNode(async ({ client, send }) => {
    const value = VALUE.slice(0, 5 * KiB);
    const read = ["XREAD", "BLOCK", 0, "STREAMS", "x"];
    await client.call("XADD", "x", "1-1", "f", value);
    const readers = await inParallel(
      600,
      async () => (await send([...read, 0], [...read, "1-1"]))(),
    );
    const expectValue = async (i) => assert((await readers[i].reply()).flat(5).includes(value));
    await inParallel(600, expectValue);
    await client.call("XADD", "x", "1-2", "f", value);
    await inParallel(600, expectValue);
  }));

Deno.test("subscribers share a message, and only the one that stalls is disconnected", () =>
  withNode(async ({ client, send }) => {
    const [, ...late] = await inParallel(16, () => send(["SUBSCRIBE", "c"]));
    await sleep(100);
    for (let i = 0; i < 4; i++) assertEquals(await client.call("PUBLISH", "c", i + VALUE), 16);
    await sleep(1000);
    for (const subscriber of late.map((start) => start())) {
      await subscriber.reply();
      for (let i = 0; i < 4; i++) assert((await subscriber.reply())[2] === i + VALUE);
    }
    await sleep(40_000);
    assertEquals(await client.call("PUBLISH", "c", "last"), 15);
  }));

Deno.test("watchers share an event, also on one stream", () =>
  withNode(async ({ client, request }) => {
    const streams = await inParallel(24, async () => {
      const { headers, body } = await request("/watch?key=k&name=a");
      const stream = headers.get("pontoon-stream");
      await request(`/watch?prefix=k&name=b&stream=${stream}`, { method: "POST" });
      return body.getReader();
    });
    await client.call("SET", "k", VALUE);
    await sleep(1000);
    for (const reader of streams) assertEquals(listKeys(await readEvents(reader, 2)), ["k", "k"]);
    for (const reader of streams) await reader.cancel();
  }));

Deno.test("stalled watches make way for one that reads, and resume from their cursors", () =>
  withNode(async ({ client, request }) => {
    const open = async (query) => (await request(`/watch?${query}`)).body.getReader();
    const cursors = await inParallel(14, async (i) => {
      const { value } = await (await open(`key=k${i}`)).read();
      return /^id: (.*)/m.exec(new TextDecoder().decode(value))[1];
    });
    const prompt = await open("key=own");
    const reading = readEvents(prompt, 1);
    for (const i of cursors.keys()) await client.call("SET", `k${i}`, VALUE);
    await client.call("SET", "own", VALUE);
    assertEquals(listKeys(await reading), ["own"]);
    await sleep(70_000);
    const resumed = await open(`key=k0&after=${cursors[0]}`);
    assertEquals(listKeys(await readEvents(resumed, 1)), ["k0"]);
    for (const reader of [prompt, resumed]) await reader.cancel();
  }));

Deno.test("open transactions do not delay a write of their size", () =>
  withNode(async ({ client, send }) => {
    const open = await inParallel(4, async () => (await send(["MULTI"]))());
    for (const one of open) await one.reply();
    for (const one of open) await one.call("SET", "k", VALUE);
    assertEquals(`${await client.call("SET", "own", VALUE)}`, "OK");
    for (const one of open) assertEquals(`${await one.call("EXEC")}`, "OK");
  }));
