// Tests the records that one attempt of a batch or of a long request reads.

import { assertEquals, assertThrows } from "@std/assert";
import {
  READ_RECORDS_MAX,
  REDIS_BATCH_SIZE_BYTES_MAX,
  REDIS_LONG_HELD_BYTES_MAX,
  TXN_COMPARES_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { CROSS_PARTITION_ID } from "../../../src/redis/keyspace/cross_partition.ts";
import { ReadPlan } from "../../../src/redis/scheduling/read_plan.ts";
import { Reads, TOO_MUCH_HELD } from "../../../src/redis/scheduling/reads.ts";
import { MissingKeys } from "../../../src/redis/speculation/read_tracker.ts";
import type { RecordView } from "../../../src/store/types.ts";
import { failureOf } from "../../http/fake_node.ts";
import { largeRecord, numbered, record, spy } from "../doubles.ts";
import { FakeKeyspace } from "../keyspace/fake_keyspace.ts";

const TIMEOUT = failureOf("timeout");

function createReads(state = {}, ...records: RecordView[]) {
  const { snapshot, fetched = new Map() } = state;
  const keyspace = Object.assign(new FakeKeyspace(...records), state);
  const plan = Object.assign(new ReadPlan(), { items: fetched });
  const options = { keyspace, clock: keyspace.clock, plan, partition: CROSS_PARTITION_ID };
  /** Returns the state of a batch's next attempt, or the failure to read it. */
  const beginBatch = async (keys = ["k"], more = {}) => {
    const reads = new Reads({ ...options, partition: 7, batchSize: 1, confirms: false, ...more });
    return await reads.fetch(keys, false) ?? reads.begin();
  };
  return { keyspace, plan, beginBatch, reads: new Reads({ ...options, confirms: true, snapshot }) };
}

/** Returns a read set of absent keys. */
function toReadSet(...keys: string[]) {
  return { listRevisions: () => keys.map((key) => ({ key, revision: 0 })) };
}

Deno.test("a batch at a follower runs in its leader's time, for which it rarely asks", async () => {
  const { keyspace, beginBatch } = createReads({ isLeader: false });
  keyspace.script("confirm", { ok: true, appliedIndex: 8, timeMs: 500 });
  assertEquals((await beginBatch()).timeMs, 500);
  keyspace.clock.nowMs += 1000;
  assertEquals((await beginBatch(["k"], { plan: new ReadPlan() })).timeMs, 1500);
  keyspace.isLeader = true;
  assertEquals([(await beginBatch()).timeMs, keyspace.log], [100, ["confirm 7"]]);
});

Deno.test("a batch awaits a lagging replica, and if that stays behind has only its known keys", async () => {
  const { keyspace, plan, beginBatch } = createReads({}, record("k"), record("more"));
  plan.raiseIndex(7, 10);
  keyspace.script("await", keyspace.applied());
  assertEquals((await beginBatch()).get("more"), record("more"));
  const readSet = await beginBatch();
  assertEquals([readSet.get("k"), readSet.get("more")], [record("k"), undefined]);
  assertEquals([...readSet.guessed], ["more"]);
});

Deno.test("a batch across partitions uses an undeclared partition only if that has just responded", async () => {
  const { keyspace, beginBatch } = createReads({}, record("far"));
  const readFar = async () =>
    (await beginBatch(["k"], { partition: CROSS_PARTITION_ID, plan: new ReadPlan() })).get("far");
  assertEquals(await readFar(), undefined);
  await keyspace.confirm(8);
  assertEquals(await readFar(), record("far"));
  keyspace.clock.nowMs += 5000;
  assertEquals(await readFar(), undefined);
});

Deno.test("a batch's read from the leader is limited in keys, with more room for one command, and in bytes", async () => {
  for (
    const [batchSize, createKeys] of [
      [2, (excess) => numbered(READ_RECORDS_MAX + excess)],
      [1, (excess) => numbered(TXN_COMPARES_MAX + excess)],
      [1, (excess) => ["k".repeat(TXN_SIZE_BYTES_MAX + excess)]],
    ]
  ) {
    const { keyspace, beginBatch } = createReads({ hasReplica: false });
    keyspace.script("read", TIMEOUT);
    const begin = async (excess) => (await beginBatch(createKeys(excess), { batchSize })).code;
    assertEquals([await begin(0), await begin(1)], ["timeout", "read-too-large"]);
  }
});

Deno.test("a batch misses a cold value until it is fetched, and then guesses further ones", async () => {
  const { keyspace, plan, beginBatch } = createReads({}, record("a"), record("b"));
  keyspace.cold.set("a", 1).set("b", 1);
  const first = await beginBatch();
  for (const key of ["a", "far"]) assertThrows(() => first.get(key), MissingKeys);
  await plan.fetchValues(keyspace, ["a"], 0);
  const second = await beginBatch();
  assertEquals([second.get("a"), second.get("b")], [record("a"), undefined]);
  assertEquals([...second.guessed], ["b"]);
  keyspace.hasReplica = false;
  assertEquals(await plan.fetchValues(keyspace, ["b"], 0), undefined);
});

Deno.test("a long request confirms a partition at its first use, and the earliest time counts", async () => {
  const { keyspace, reads } = createReads({ isLeader: false, timeMs: 0 }, record("k"));
  assertEquals([reads.begin().timeMs, reads.has("k")], [0, false]);
  const at = (timeMs) => ({ ok: true, appliedIndex: 1, timeMs });
  keyspace.script("confirm", TIMEOUT, at(80), at(50));
  assertEquals(await reads.fetch(["k"], true), TIMEOUT);
  for (const keys of [["k"], ["other", "far"]]) {
    assertEquals(await reads.fetch(keys, true), undefined);
  }
  assertEquals([reads.begin().timeMs, reads.get("k")], [50, record("k")]);
  assertEquals(keyspace.log, ["confirm 7", "confirm 7", "confirm 8"]);
});

Deno.test("a cold value stays on disk until it is asked for", async () => {
  const { keyspace, reads } = createReads(
    { cold: new Map([["k", 1]]) },
    record("k"),
    record("hot"),
  );
  await reads.fetch(["k"], false);
  assertEquals(
    [reads.has("k"), reads.findColdMetadata("k"), reads.findColdMetadata("hot")],
    [false, record("k", { value: "" }), undefined],
  );
  await reads.fetch(["k", "hot"], true);
  assertEquals(
    [reads.has("k"), reads.get("k"), keyspace.log],
    [true, record("k"), [
      "confirm 7",
      "load k",
    ]],
  );
});

Deno.test("keys come from the leader if the replica is late, or stops during a fetch", async () => {
  const late = createReads({}, record("k"));
  late.keyspace.script("confirm", { ok: true, appliedIndex: 10, timeMs: 0 });
  await late.reads.fetch(["k"], false);
  assertEquals(late.keyspace.log, ["confirm 7", "await 10", "read k"]);
  const { keyspace, reads } = createReads({ cold: new Map([["k", 1]]) }, record("k"));
  keyspace.script("load", () => (keyspace.hasReplica = false, []));
  await reads.fetch(["k"], true);
  assertEquals([reads.get("k"), keyspace.log], [record("k"), ["confirm 7", "load k", "read k"]]);
});

Deno.test("a read that is too large is halved, down to one key", async () => {
  const tooLarge = failureOf("read-too-large");
  for (
    const [responses, expected, log] of [
      [[tooLarge], undefined, ["read a b c d", "read a b", "read c d"]],
      [[tooLarge, tooLarge, tooLarge], tooLarge, ["read a b c d", "read a b", "read a"]],
      [[TIMEOUT], TIMEOUT, ["read a b c d"]],
    ]
  ) {
    const { keyspace, reads } = createReads({ hasReplica: false });
    keyspace.script("read", ...responses);
    assertEquals([await reads.fetch("abcd", true), keyspace.log], [expected, log]);
  }
});

Deno.test("the fetched values may fill their limit exactly", async () => {
  const huge = record("a", { value: { zstd: { length: REDIS_LONG_HELD_BYTES_MAX } } });
  const { reads } = createReads({ hasReplica: false }, huge, record("b"));
  assertEquals(
    [await reads.fetch(["a"], true), await reads.fetch(["b"], true)],
    [undefined, TOO_MUCH_HELD],
  );
});

Deno.test("a large collection is frozen when it is read, and other records stay live", async () => {
  const { keyspace, reads } = createReads(
    { lists: spy("frozen") },
    largeRecord("k"),
    record("small"),
  );
  await reads.fetch(["k"], false);
  for (const key of ["k", "small"]) reads.get(key);
  keyspace.records.clear();
  assertEquals(
    [reads.get("k"), reads.lists("k"), reads.get("small")],
    [largeRecord("k"), "frozen", undefined],
  );
  assertEquals(keyspace.lists.calls, [[largeRecord("k"), true]]);
});

Deno.test("items from an earlier attempt are used only at their revision", async () => {
  for (const [revision, expected] of [[1, "fetched"], [2, undefined]]) {
    const { reads } = createReads({
      hasReplica: false,
      fetched: new Map([["k", { revision, lists: "fetched" }]]),
    }, largeRecord("k"));
    await reads.fetch(["k"], true);
    assertEquals(reads.lists("k"), expected);
  }
});

Deno.test("reading ahead takes the next cold keys, up to a batch of bytes or 256 keys", async () => {
  const half = REDIS_BATCH_SIZE_BYTES_MAX / 2;
  for (
    const [keys, sizeBytes, expected] of [
      [["a", "hot", "b"], 1, "load a b"],
      [["a", "b", "c"], half, "load a b"],
      [numbered(300), 1, "load 256 keys"],
    ]
  ) {
    const { keyspace, reads } = createReads({
      cold: new Map(keys.map((key) => [key, key === "hot" ? 0 : sizeBytes])),
    });
    await reads.fetch(["hot"], false);
    await reads.readAhead(keys.values());
    assertEquals(keyspace.log, ["confirm 7", expected]);
  }
});

Deno.test("an attempt on a snapshot reads only its partitions, and needs no validation", async () => {
  const snapshot = { id: "s", partitions: new Map([[7, { appliedIndex: 1, timeMs: 50 }]]) };
  const { keyspace, reads } = createReads({ snapshot });
  assertEquals(
    [await reads.fetch(["k"], false), (await reads.fetch(["far"], false)).code],
    [undefined, "history-gone"],
  );
  assertEquals(
    [reads.begin().timeMs, await reads.validate(toReadSet("k")), keyspace.log],
    [50, true, ["read k in s"]],
  );
});

Deno.test("reads are validated unless they saw one unlocked state of one partition", async () => {
  for (
    const [disturb, isValidated] of [
      [() => {}, false],
      [(keyspace) => keyspace.appliedIndex++, true],
      [(keyspace) => keyspace.locked.add("b"), true],
      [(_, reads) => reads.fetch(["far"], false), true],
      [(keyspace, reads) => (keyspace.cold.set("b", 1), reads.fetch(["b"], true)), true],
    ]
  ) {
    const { keyspace, reads } = createReads();
    await reads.fetch(["a"], false);
    reads.get("a");
    await disturb(keyspace, reads);
    reads.get("b");
    assertEquals(
      [await reads.validate(toReadSet("a")), keyspace.log.includes("validate a")],
      [true, isValidated],
    );
  }
});

Deno.test("validation needs every partition to be unchanged, and reports a failure first", async () => {
  const changed = { ok: true, unchanged: false };
  for (
    const [responses, expected] of [[[undefined, changed], false], [[changed, TIMEOUT], TIMEOUT]]
  ) {
    const { keyspace, reads } = createReads();
    keyspace.script("validate", ...responses);
    await reads.fetch(["k", "far"], false);
    assertEquals(await reads.validate(toReadSet("k", "far")), expected);
  }
});

Deno.test("a batch that has asked all its leaders is validated only if a key is new or was locked", async () => {
  for (
    const [disturb, isValidated] of [
      [() => {}, false],
      [(keyspace) => keyspace.records.set("far", record("far", { revision: 10 })), true],
      [(keyspace) => keyspace.locked.add("far"), true],
    ]
  ) {
    const { keyspace, plan } = createReads({}, record("k"), record("far"));
    const options = { keyspace, clock: keyspace.clock, plan, partition: CROSS_PARTITION_ID };
    const reads = new Reads({ ...options, batchSize: 1, confirms: true });
    await reads.fetch(["k", "far"], false);
    keyspace.appliedIndex = 10;
    disturb(keyspace);
    const readSet = reads.begin();
    for (const key of ["k", "far"]) readSet.get(key);
    // The lock's commit may be applied before the validation starts.
    keyspace.locked.clear();
    await reads.validate(readSet);
    assertEquals(keyspace.log.includes("validate far"), isValidated);
  }
});
