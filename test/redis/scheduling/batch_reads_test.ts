// Tests the choice of the state on which a batch is executed.

import { assertEquals, assertThrows } from "@std/assert";
import {
  READ_RECORDS_MAX,
  TXN_COMPARES_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { BatchReads } from "../../../src/redis/scheduling/batch_reads.ts";
import { LeaderClock } from "../../../src/redis/keyspace/leader_clock.ts";
import { MissingKeys } from "../../../src/redis/speculation/read_tracker.ts";
import { NEEDS_TO_YIELD } from "../../../src/redis/speculation/slices.ts";
import type { RecordView } from "../../../src/store/types.ts";
import { failureOf } from "../../http/fake_node.ts";
import { asyncSpy, numbered, record } from "../doubles.ts";
import { FakeKeyspace } from "../keyspace/fake_keyspace.ts";

function createReads(state = {}, ...records: RecordView[]) {
  const keyspace = Object.assign(new FakeKeyspace(...records), state);
  const reads = new BatchReads(7, keyspace, new LeaderClock(keyspace.clock));
  const choose = (group = [{ keys: ["k"] }]) => reads.chooseState(group, {});
  return { keyspace, reads, choose };
}

Deno.test("only a follower with a replica needs the leader's time, which then corrects its own", async () => {
  assertEquals(
    [{}, { isLeader: false, hasReplica: false }].map((state) => createReads(state).reads.lacksTime),
    [false, false],
  );
  const { keyspace, reads, choose } = createReads({ isLeader: false });
  keyspace.script("confirm", { ok: true, appliedIndex: 8, timeMs: 500 });
  assertEquals([reads.lacksTime, await reads.confirm(), reads.lacksTime], [
    true,
    undefined,
    false,
  ]);
  const readSet = await choose();
  assertEquals([reads.from, readSet.isConfirmed, readSet.timeMs], [8, true, 500]);
  keyspace.isLeader = true;
  assertEquals((await choose()).timeMs, 100);
});

Deno.test("a lagging replica is awaited, and if it stays behind the known keys are read from the leader", async () => {
  const { keyspace, reads, choose } = createReads({}, record("k"));
  reads.keys.add("k").add("more");
  reads.from = 10;
  keyspace.script("await", keyspace.applied());
  assertEquals((await choose()).source.isLocal, true);
  const readSet = await choose();
  assertEquals(
    [readSet.source.isLocal, readSet.isConfirmed, readSet.get("k")],
    [undefined, true, record("k")],
  );
  assertEquals([keyspace.log, keyspace.awaitCollections.calls.length], [[
    "await 10",
    "await 10",
    "read k more",
  ], 1]);
});

Deno.test("a read from the leader is limited in keys, with more room for one command, and in bytes", async () => {
  for (
    const [commandCount, createKeys] of [
      [2, (excess) => numbered(READ_RECORDS_MAX + excess)],
      [1, (excess) => numbered(TXN_COMPARES_MAX + excess)],
      [1, (excess) => ["k".repeat(TXN_SIZE_BYTES_MAX + excess)]],
    ]
  ) {
    const { choose } = createReads({
      hasReplica: false,
      submit: asyncSpy(failureOf("timeout")),
    });
    const chooseWith = (excess) => choose(Array(commandCount).fill({ keys: createKeys(excess) }));
    assertEquals((await chooseWith(0)).failure, failureOf("timeout"));
    assertEquals((await chooseWith(1)).reply, NEEDS_TO_YIELD);
  }
});

Deno.test("a cold value is missing until it is fetched, and further ones are then guessed", async () => {
  const { keyspace, reads, choose } = createReads({}, record("a"), record("b"));
  keyspace.cold.set("a", 1).set("b", 1);
  const first = await choose();
  for (const key of ["a", "far"]) assertThrows(() => first.get(key), MissingKeys);
  await reads.fetchValues(["a"], 0);
  const second = await choose();
  assertEquals([second.get("a"), second.get("b"), [...second.guessed]], [record("a"), undefined, [
    "b",
  ]]);
  keyspace.hasReplica = false;
  assertEquals(await reads.fetchValues(["b"], 0), undefined);
});
