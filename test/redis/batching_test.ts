// Tests batching: commands of any kind for the same partition share one store transaction.

import { assert, assertEquals } from "@std/assert";
import { REDIS_TRY_MS_MAX } from "../../src/base/limits.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { failureOf } from "../http/fake_node.ts";
import { largeTest } from "../support/scale.ts";
import { waitFor } from "./contention_harness.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

function shown(replies: readonly unknown[]): unknown[] {
  return replies.map((reply) => reply instanceof ServerError ? reply.message : reply);
}

const PLACES = [["a leader", true], ["another node", false]] as const;

for (const [place, isLeader] of PLACES) {
  Deno.test(`strings, collections, transactions and scripts share a transaction at ${place}`, async () => {
    await using test = await TestRedisServer.open({ clock: new ManualClock() });
    test.node.isLeader = isLeader;
    const client = await test.client();
    await client.call("EVAL", "return 1", 0); // Loads the Lua engine.
    test.node.writes.length = 0;
    const rounds = Array.from({ length: 20 }, (_, i) => [
      ["SET", "s", i],
      ["HSET", "h", `f${i}`, i],
      ["MULTI"],
      ["INCR", "s"],
      ["HLEN", "h"],
      ["EXEC"],
      ["EVAL", "return redis.call('GET', KEYS[1])", 1, "s"],
      ["MSET", "a", i, "far", i],
      ["DEL", "a", "none"],
    ]);
    assertEquals(
      await client.pipeline(rounds.flat()),
      rounds.flatMap((_, i) => [
        "OK",
        1,
        "OK",
        "QUEUED",
        "QUEUED",
        [i + 1, i + 1],
        String(i + 1),
        "OK",
        1,
      ]),
    );
    // The other partition receives only blind writes, which have no comparisons.
    const near = test.node.writes.filter(({ command }) =>
      command.kind === "txn" && command.compares.length > 0
    );
    assert(near.length < 5, `${near.length} transactions`); // One per chunk of input.
    assertEquals(await client.call("MGET", "s", "far", "a"), ["20", "19", null]);
  });

  Deno.test(`a transaction aborted by a watched key has no effect at ${place}`, async () => {
    await using test = await TestRedisServer.open();
    test.node.isLeader = isLeader;
    const [client, other] = [await test.client(), await test.client()];
    for (const more of [[], [["HSET", "h", "f", 1]]]) {
      for (const queued of [["SET", "a", "mine"], ["GET", "a"], ["HSET", "a", "f", 1]]) {
        await client.call("WATCH", "a");
        await other.call("SET", "a", "theirs");
        const called = await client.pipeline([...more, ["MULTI"], queued, ["EXEC"], ["GET", "a"]]);
        assertEquals(called.slice(-2), [null, "theirs"]);
        await client.call("WATCH", "a");
        const kept = await client.pipeline([...more, ["MULTI"], ["GET", "a"], ["EXEC"]]);
        assertEquals(kept.at(-1), ["theirs"]);
      }
    }
  });
}

Deno.test("pipelined MULTI blocks of simple commands share a store transaction", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const one = [["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"]];
  const replies = await client.pipeline(Array.from({ length: 50 }, () => one).flat());
  assertEquals(replies.at(-1), [50, 50]);
  assert(test.node.writes.length < 5, `${test.node.writes.length} transactions`);
});

largeTest("a transaction or script may read and write thousands of keys", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const users = Array.from({ length: 3000 }, (_, i) => ["HSET", `user:${i}`, "name", "ann"]);
  const replies = await client.pipeline([["MULTI"], ...users, ["EXEC"]]);
  assertEquals(replies.at(-1), users.map(() => 1));
  const script = `for i = 0, 2999 do redis.call("DEL", "user:" .. i) end return "done"`;
  assertEquals(await client.call("EVAL", script, 0), "done");
  assertEquals(await client.call("DBSIZE"), 0);
  const reads = users.map(([, key]) => ["GET", key]);
  const read = await client.pipeline([["MULTI"], ...reads, ["EXEC"]]);
  assertEquals(read.at(-1), users.map(() => null));
});

Deno.test("a batch with an unknown outcome is not executed again", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call("RPUSH", "jobs", "a", "b", "c");
  const { write } = test.node;
  let lost = 0;
  test.node.write = async function (...call) {
    const result = await write.apply(test.node, call);
    return lost++ === 0 ? failureOf("timeout", "unknown") : result;
  };
  const replies = shown(await client.pipeline([["LPOP", "jobs"], ["LLEN", "jobs"]]));
  assertEquals(replies.map((reply) => String(reply).split(" ")[0]), ["UNKNOWN", "UNKNOWN"]);
  assertEquals(await client.call("LRANGE", "jobs", 0, -1), ["b", "c"]);
});

Deno.test("a deposed leader does not report a non-empty queue as empty", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const before = test.node.applied(test.node.partitionOf("jobs"))!;
  await client.call("RPUSH", "jobs", "a");
  // The node's applied state is older than the acknowledged write.
  test.node.applied = () => ({ ...before, get: () => undefined });
  const wrong = ["LPOP", "set"];
  await client.call("SET", "set", "text");
  assertEquals(
    shown(await client.pipeline([wrong, ["LPOP", "jobs"]])),
    ["WRONGTYPE Operation against a key holding the wrong kind of value", "a"],
  );
});

largeTest("a slightly lagging replica returns the leader's results without retrying", async () => {
  await using test = await TestRedisServer.open();
  const { node } = test;
  const client = await test.client();
  const { store, write, applied } = node;
  const keys = ["n", "list", "hash"];
  const partition = node.partitionOf("n");
  const read = () => {
    const state = applied.call(node, partition)!;
    return { ...state, records: new Map(keys.map((key) => [key, store.get(key)])) };
  };
  let late = read();
  node.applied = () => ({ ...late, get: (key) => late.records.get(key) });
  node.write = async function (...call) {
    const result = await write.apply(node, call);
    const now = read();
    setTimeout(() => late = now, 3);
    return result;
  };
  for (let i = 1; i <= 30; i++) {
    assertEquals(await client.call("INCRBYFLOAT", "n", "0.5"), String(i / 2));
    assertEquals(await client.call("RPUSH", "list", i), i);
    assertEquals(await client.call("EVAL", "return redis.call('LLEN', KEYS[1])", 1, "list"), i);
    assertEquals(await client.call("HINCRBY", "hash", "f", 1), i);
  }
  assertEquals(node.writes.length, 90);
});

Deno.test("a batch that exceeds its time limit is split", async () => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock });
  await test.client();
  const [caller] = test.door.clients();
  await Promise.all(Array.from({ length: 9 }, (_, i) => {
    const bytes = new Uint8Array([0x30 + i]);
    const operation = { kind: "append", key: "a", bytes, contentType: "text/plain" } as const;
    return test.door.dispatcher.speculate(caller, test.node.partitionOf("a"), {
      keys: ["a"],
      execute: (txn) => {
        clock.nowMs += REDIS_TRY_MS_MAX / 3 + 1;
        return txn.operate([operation])!.length;
      },
    });
  }));
  assertEquals(test.node.store.get("a")?.value, "012345678");
  assertEquals(test.node.writes.length, 3);
});

for (const [place, isLeader] of PLACES) {
  Deno.test(`a locked key blocks only the clients that access it at ${place}`, async () => {
    await using test = await TestRedisServer.open();
    test.node.isLeader = isLeader;
    const clients = await Promise.all(Array.from({ length: 8 }, () => test.client()));
    await clients[0].pipeline([["SET", "locked", 1], ["SET", "free", 1], ["HSET", "h", "f", 1]]);
    const attempt = test.node.lock("locked");
    const wanting = [
      [["INCR", "locked"], ["INCR", "after"]],
      [["GET", "locked"]],
      [["INCRBY", "locked", 2]],
      [["EVAL", "return redis.call('STRLEN', 'lock' .. 'ed')", 0]],
    ];
    let responded = 0;
    const waiting = wanting.map((commands, i) =>
      clients[i].pipeline(commands).finally(() => responded++)
    );
    const others = [
      [["INCR", "free"]],
      [["GET", "free"]],
      [["HINCRBY", "h", "f", 1], ["SET", "plain", 1]],
      [["SET", "s", 1], ["STRLEN", "s"]],
    ];
    const replies = await Promise.all(others.map((one, i) => clients[i + 4].pipeline(one)));
    assertEquals([replies[0], replies[2], replies[3]], [[2], [2, "OK"], ["OK", 1]]);
    assertEquals(responded, 0);
    assertEquals(
      await clients[4].call("EXISTS", "after"),
      0,
      "a client's commands run in order",
    );
    test.node.applyAlone({ kind: "settle", attempt, commits: false });
    await Promise.all(waiting);
    assertEquals(await clients[4].call("MGET", "locked", "after"), ["4", "1"]);
  });
}

Deno.test("single reads of locked keys leave a place for the reads of other clients", async () => {
  await using test = await TestRedisServer.open();
  const [other, ...readers] = await Promise.all(Array.from({ length: 4 }, () => test.client()));
  await other.call("MSET", "locked", 1, "free", 2);
  const attempt = test.node.lock("locked");
  const waiting = [];
  const readMany = test.node.readMany.bind(test.node);
  let readCount = 0;
  test.node.readMany = (...query) => (readCount++, readMany(...query));
  for (const reader of readers) {
    const before = readCount;
    waiting.push(reader.call("GET", "locked"));
    await waitFor(() => readCount > before);
  }
  assertEquals(await other.call("GET", "free"), "2");
  test.node.applyAlone({ kind: "settle", attempt, commits: false });
  assertEquals(await Promise.all(waiting), ["1", "1", "1"]);
});

Deno.test("MSET, DEL, MULTI and scripts write several keys in one transaction at the leader", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const writeBatch = test.node.writeBatch.bind(test.node);
  let independent = 0;
  test.node.writeBatch = (changes, ...rest) => {
    independent += changes.length;
    return writeBatch(changes, ...rest);
  };
  await client.call("SET", "{t}a", 0);
  assertEquals(independent, 1);
  assertEquals(await client.call("MSET", "{t}a", 1, "{t}b", 2, "{t}a", 3), "OK");
  assertEquals(await client.call("MGET", "{t}a", "{t}b"), ["3", "2"]);
  assertEquals(await client.call("DEL", "{t}a", "{t}b"), 2);
  await client.pipeline([["MULTI"], ["SET", "{t}a", 1], ["SET", "{t}b", 1], ["EXEC"]]);
  const script = `redis.call("SET", KEYS[1], 2) redis.call("SET", KEYS[2], 2)`;
  await client.call("EVAL", script, 2, "{t}a", "{t}b");
  assertEquals(await client.call("MGET", "{t}a", "{t}b"), ["2", "2"]);
  assertEquals(independent, 1, "independent writes can be applied in separate log entries");
});
