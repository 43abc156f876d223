// Tests stream consumer groups.

import { assertEquals, assertRejects } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { largeTest } from "../support/scale.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

/** Converts a flat array of names and values to an object. */
function named(reply: unknown): Record<string, unknown> {
  const list = reply as unknown[];
  return Object.fromEntries(list.flatMap((name, i) => i % 2 === 0 ? [[name, list[i + 1]]] : []));
}

Deno.test("consumers of a group split the entries, and each can reread its pending entries", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await replies(
    client,
    "XADD s 1-0 a 1",
    "XADD s 2-0 a 2",
    "XADD s 3-0 a 3",
    "XGROUP CREATE s g 0",
  );
  const [one, two, three] = [1, 2, 3].map((n) => [`${n}-0`, ["a", `${n}`]]);
  assertEquals(
    await replies(
      client,
      "XREADGROUP GROUP g ann COUNT 2 STREAMS s >",
      "XREADGROUP GROUP g bob STREAMS s >",
      "XREADGROUP GROUP g bob STREAMS s >",
      "XREADGROUP GROUP g ann STREAMS s 1-0",
      "XPENDING s g",
      "XACK s g 1-0 3-0 9-0",
      "XDEL s 2-0",
      "XREADGROUP GROUP g ann STREAMS s 0",
      "XREADGROUP GROUP g bob STREAMS s 0",
    ),
    [
      [["s", [one, two]]],
      [["s", [three]]],
      null,
      [["s", [two]]],
      [3, "1-0", "3-0", [["ann", "2"], ["bob", "1"]]],
      2,
      1,
      [["s", [["2-0", null]]]],
      [["s", []]],
    ],
  );
});

Deno.test("a consumer can claim another consumer's idle entries", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await test.setTime(client, 1000);
  await replies(
    client,
    ...["1-0", "2-0", "3-0"].map((id) => `XADD s ${id} a ${id}`),
    "XGROUP CREATE s g 0",
    "XREADGROUP GROUP g ann STREAMS s >",
    "XDEL s 2-0",
  );
  await test.setTime(client, 3000);
  assertEquals(
    await replies(
      client,
      "XPENDING s g IDLE 2001 - + 9",
      "XPENDING s g - + 1",
      "XCLAIM s g bob 2001 1-0",
      "XCLAIM s g bob 2000 1-0",
      "XCLAIM s g bob 0 3-0 JUSTID",
      "XPENDING s g - + 9 bob",
      "XAUTOCLAIM s g cat 0 - COUNT 2",
      "XAUTOCLAIM s g cat 0 3-0 JUSTID",
      "XCLAIM s g cat 0 1-0 TIME 500 RETRYCOUNT 7 JUSTID",
      "XPENDING s g - + 9",
      "XCLAIM s g cat 0 1-0 WRONG",
      "XCLAIM s none cat 0 1-0",
    ),
    [
      [],
      [["1-0", "ann", 2000, 1]],
      [],
      [["1-0", ["a", "1-0"]]],
      ["3-0"],
      [["1-0", "bob", 0, 2], ["3-0", "bob", 0, 1]],
      ["3-0", [["1-0", ["a", "1-0"]]], ["2-0"]],
      ["0-0", ["3-0"], []],
      ["1-0"],
      [["1-0", "cat", 2500, 7], ["3-0", "cat", 0, 1]],
      "ERR Unrecognized XCLAIM option 'WRONG'",
      "NOGROUP No such key 's' or consumer group 'none'",
    ],
  );
});

Deno.test("groups can be created, rewound and destroyed, and report their lag", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await assertRejects(
    () => client.call("XGROUP", "CREATE", "s", "g", "$"),
    ServerError,
    "ERR The XGROUP subcommand requires the key to exist.",
  );
  assertEquals(
    await replies(
      client,
      "XGROUP CREATE s g $ MKSTREAM",
      "XGROUP CREATE s g $",
      "XADD s 1-0 a 1",
      "XADD s 2-0 a 2",
      "XGROUP CREATECONSUMER s g ann",
      "XGROUP CREATECONSUMER s g ann",
      "XREADGROUP GROUP g bob COUNT 1 STREAMS s >",
    ).then((all) => all.slice(0, -1)),
    ["OK", "BUSYGROUP Consumer Group name already exists", "1-0", "2-0", 1, 0],
  );
  const groups = await client.call("XINFO", "GROUPS", "s") as unknown[];
  assertEquals(groups.map(named), [{
    name: "g",
    consumers: 2,
    pending: 1,
    "last-delivered-id": "1-0",
    "entries-read": 1,
    lag: 1,
  }]);
  assertEquals((await client.call("XINFO", "CONSUMERS", "s", "g") as unknown[]).map(named), [
    { name: "ann", pending: 0, idle: 0 },
    { name: "bob", pending: 1, idle: 0 },
  ]);
  assertEquals(
    await replies(
      client,
      "XGROUP SETID s g 0",
      "XREADGROUP GROUP g ann NOACK COUNT 1 STREAMS s >",
      "XGROUP DELCONSUMER s g bob",
      "XGROUP DELCONSUMER s none bob",
      "XGROUP DESTROY s g",
      "XGROUP DESTROY s g",
      "XREADGROUP GROUP g ann STREAMS s >",
    ),
    [
      "OK",
      [["s", [["1-0", ["a", "1"]]]]],
      1,
      "NOGROUP No such consumer group 'none' for key name 's'",
      1,
      0,
      "NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
    ],
  );
});

largeTest("XREADGROUP without COUNT returns every pending entry of the consumer", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  const ids = Array.from({ length: 6000 }, (_, i) => `1-${i + 1}`);
  await client.pipeline(ids.map((id) => ["XADD", "jobs", id, "f", "v"]));
  await client.call("XGROUP", "CREATE", "jobs", "g", 0);
  const read = (...rest: (string | number)[]) =>
    client.call("XREADGROUP", "GROUP", "g", "c", ...rest);
  for (let i = 0; i < 2; i++) await read("COUNT", 3000, "STREAMS", "jobs", ">");
  const [[, entries]] = await read("STREAMS", "jobs", 0) as [string, [string][]][];
  assertEquals(entries.map(([id]) => id), ids);
});

largeTest(
  "the groups and consumers of a large stream are changed and listed independently",
  async () => {
    await using test = await TestRedisServer.open();
    const client = await test.client();
    const ids = Array.from({ length: 3000 }, (_, i) => `${i + 1}-0`);
    await client.pipeline(ids.map((id) => ["XADD", "s", id, "field", "value"]));
    for (const group of ["", "a", "ab", "b"]) {
      await client.call("XGROUP", "CREATE", "s", group, 0);
      await client.call("XREADGROUP", "GROUP", group, "ann", "COUNT", 1, "STREAMS", "s", ">");
    }
    await replies(
      client,
      "XREADGROUP GROUP b bob COUNT 2500 STREAMS s >",
      "XREADGROUP GROUP b ann COUNT 1 STREAMS s >",
      ...["MULTI", "XGROUP DESTROY s a", "XGROUP DESTROY s ab", "XGROUP CREATE s a 7-0", "EXEC"],
    );
    const groups = (await client.call("XINFO", "GROUPS", "s")).map(named);
    assertEquals(
      groups.map((
        group,
      ) => [group.name, group.consumers, group.pending, group["last-delivered-id"]]),
      [["", 1, 1, "1-0"], ["a", 0, 0, "7-0"], ["b", 2, 2502, "2502-0"]],
    );
    const listPending = async (...range) =>
      (await client.call("XPENDING", "s", "b", ...range)).map(([id]) => id);
    assertEquals(await listPending("-", "+", 9, "ann"), ["1-0", "2502-0"]);
    assertEquals(await listPending("5-0", "2400-0", 9999, "bob"), ids.slice(4, 2400));
  },
);
