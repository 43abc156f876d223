// Tests commands such as MSET and MGET, which are atomic unless they must be divided. Each part must
// then be atomic, and the reply must not deny the effect of any part. No other command is divided.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import {
  READ_RECORDS_MAX,
  TXN_ENTRY_OPERATIONS_MAX,
  TXN_OPERATIONS_MAX,
} from "../../src/base/limits.ts";
import { failureOf } from "../http/fake_node.ts";
import { largeTest } from "../support/scale.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

/** Opens a server that divides MSET, and whose two-phase commits are rejected. */
async function openDividing(): Promise<TestRedisServer> {
  const test = await TestRedisServer.open({ pipelines: "unordered" });
  test.node.transact = () => Promise.resolve(failureOf("conflict"));
  return test;
}

Deno.test("MSET, DEL and UNLINK across partitions apply nothing if they fail", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("MSET", "a", 1, "far", 1);
  test.node.transact = () => Promise.resolve(failureOf("overloaded"));
  for (const request of [["MSET", "a", 2, "far", 2], ["DEL", "a", "far"], ["UNLINK", "a", "far"]]) {
    await assertRejects(() => client.call(...request), Error, "TRYAGAIN");
    assertEquals(await client.call("MGET", "a", "far"), ["1", "1"]);
  }
});

for (const [name, expected] of [["MGET", [null, "1"]], ["EXISTS", 1]]) {
  Deno.test(`${name} sees one state while a key moves between its partitions`, async () => {
    await using test = await TestRedisServer.open();
    const [client, other] = [await test.client(), await test.client()];
    await other.call("SET", "a", 1);
    const readMany = test.node.readMany.bind(test.node);
    test.node.readMany = async (partition, ...rest) => {
      if (partition !== test.node.partitionOf("far")) return await readMany(partition, ...rest);
      test.node.readMany = readMany;
      await other.call("RENAME", "a", "far");
      return await readMany(partition, ...rest);
    };
    assertEquals(await client.call(name, "a", "far"), expected);
  });
}

Deno.test("pipelined commands keep their order and replies, whether or not they are divided", async () => {
  for (const open of [() => TestRedisServer.open(), openDividing]) {
    await using test = await open();
    const lines = [
      "mset a 1 far 1",
      "del a far b",
      "del a far",
      "mset a 2 far 2",
      "set a 3",
      "mget a far",
    ];
    assertEquals(
      await replies(await test.client(), ...lines, "exists a far a", "unlink far a", "get a"),
      ["OK", 2, 0, "OK", "OK", ["3", "2"], 3, 2, null],
    );
  }
});

largeTest("MSET is one transaction up to the limits of MULTI, and fails beyond them", async () => {
  await using test = await TestRedisServer.open();
  test.node.isLeader = false;
  const client = await test.client();
  const mset = (count, value, tag = () => "{t}") =>
    client.pipeline([[
      "MSET",
      ...Array.from({ length: count }, (_, i) => [tag(i) + i, value]).flat(),
    ]]);
  const large = "x".repeat(900_000);
  for (const args of [
    [TXN_ENTRY_OPERATIONS_MAX + 1, 1],
    [10, large],
    [10, large, (i) => i % 2 ? "{t}" : "{far}"],
  ]) {
    assertMatch((await mset(...args))[0].message, /nothing was done/);
  }
  assertEquals(test.node.writes, []);
  for (const args of [[TXN_OPERATIONS_MAX + 1, 1], [9, large]]) {
    assertEquals(await mset(...args), ["OK"]);
    assertEquals(test.node.writes.splice(0).length, 1);
  }
});

Deno.test("an MSET that cannot commit as a whole is not divided", async () => {
  await using test = await TestRedisServer.open();
  test.node.transact = () => Promise.resolve(failureOf("conflict"));
  const client = await test.client();
  await assertRejects(() => client.call("MSET", "a", 1, "far", 1));
  assertEquals(await client.call("DBSIZE"), 0);
});

for (const outcomes of [["none", "unknown"], ["unknown", "none"]] as const) {
  Deno.test(`a divided MSET returns UNKNOWN if its parts end as ${outcomes.join(", ")}`, async () => {
    await using test = await openDividing();
    test.node.isLeader = false;
    const client = await test.client();
    const failures = outcomes.map((outcome) => failureOf("timeout", outcome));
    test.node.write = () => Promise.resolve(failures.shift() ?? failureOf("no-leader"));
    await assertRejects(() => client.call("MSET", "a", 1, "far", 2), Error, "UNKNOWN");
    await assertRejects(() => client.call("MSET", "a", 1, "far", 2), Error, "CLUSTERDOWN");
  });
}

Deno.test("a divided DEL returns UNKNOWN if one part is applied and the other fails", async () => {
  await using test = await openDividing();
  const { node } = test;
  const client = await test.client();
  await client.call("MSET", "a", 1, "far", 2);
  const write = node.write.bind(node);
  node.write = (command, ...rest) =>
    (command.then?.[0] ?? command).key === "a"
      ? Promise.resolve(failureOf("overloaded"))
      : write(command, ...rest);
  await assertRejects(() => client.call("DEL", "a", "far"), Error, "UNKNOWN");
  assertEquals(await client.call("MGET", "a", "far"), ["1", null]);
});

largeTest(
  "MGET reads one state, whatever the size of its values and of the reads before it",
  async () => {
    await using test = await TestRedisServer.open();
    const client = await test.client();
    const value = "x".repeat(700_000);
    await client.call("MSET", "{t}a", value, "{t}b", value, "{t}c", value);
    const reads: (readonly string[])[] = [];
    const readMany = test.node.readMany.bind(test.node);
    test.node.readMany = async (partition, query, options) => {
      const response = await readMany(partition, query, options);
      if (response.ok) reads.push(query.keys);
      return response;
    };
    for (const keys of [["{t}a", "{t}b", "{t}c"], ["{t}x", "{t}y", "{t}z"]]) {
      for (const count of [0, 2, READ_RECORDS_MAX - 2]) {
        const before = Array(count).fill(["GET", count === 2 ? "{t}a" : "{t}none"]);
        await client.pipeline([...before, ["MGET", ...keys]]);
        assertEquals(reads.at(-1)!.slice(-3), keys, `after ${count} reads`);
      }
    }
  },
);

Deno.test("MSET is one transaction even if the pipeline before it almost fills one", async () => {
  await using test = await TestRedisServer.open();
  test.node.isLeader = false;
  const client = await test.client();
  const pairs = (count: number) => Array.from({ length: count }, (_, i) => [`{t}${i}`, 1]).flat();
  await client.pipeline([["MSET", ...pairs(TXN_OPERATIONS_MAX - 1)], ["MSET", ...pairs(3)]]);
  assertEquals(
    test.node.writes.map(({ command }) => command.kind === "txn" && command.then.length),
    [TXN_OPERATIONS_MAX - 1, 3],
  );
});

Deno.test("MGET returns large values of several partitions", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const value = "x".repeat(700_000);
  const keys = ["{a}1", "{a}2", "{far}1", "{far}2"];
  for (const key of keys) await client.call("SET", key, value);
  assertEquals(await client.call("MGET", ...keys), keys.map(() => value));
});

Deno.test("MGET is not divided to get past a damaged value, which may be repaired meanwhile", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const readMany = test.node.readMany.bind(test.node);
  test.node.readMany = () => {
    test.node.readMany = readMany;
    return Promise.resolve(failureOf("value-damaged"));
  };
  await assertRejects(() => client.call("MGET", "{t}a", "{t}b"));
  assertEquals(await client.call("MGET", "{t}a", "{t}b"), [null, null]);
});

Deno.test("MULTI is one transaction even if it starts with more reads than one batch holds", async () => {
  await using test = await TestRedisServer.openUnhurried();
  test.node.isLeader = false;
  const client = await test.client();
  const reads = Array.from({ length: READ_RECORDS_MAX + 1 }, (_, i) => ["GET", `{t}${i}`]);
  await client.pipeline([["MULTI"], ...reads, ["SET", "{t}written", 1], ["EXEC"]]);
  assertEquals(
    test.node.writes.map(({ command }) => command.kind === "txn" && command.then.length),
    [reads.length + 1],
  );
});

Deno.test("SUNION reads one state even if it has more keys than one batch holds", async () => {
  await using test = await TestRedisServer.openUnhurried();
  test.node.isLeader = false;
  const [client, other] = [await test.client(), await test.client()];
  const keys = Array.from({ length: READ_RECORDS_MAX + 1 }, (_, i) => `{t}${i}`);
  await client.call("SADD", keys[0], "first");
  await client.call("SADD", keys.at(-1)!, "last");
  const readMany = test.node.readMany.bind(test.node);
  let deleted: Promise<unknown> | undefined;
  test.node.readMany = async (...request) => {
    test.node.readMany = readMany;
    const response = await readMany(...request);
    await (deleted = other.call("DEL", keys[0], keys.at(-1)!));
    return response;
  };
  const members = (await client.call("SUNION", ...keys) as string[]).sort();
  assertEquals(members, members.length === 0 ? [] : ["first", "last"]);
  assertEquals(await deleted, 2);
});
