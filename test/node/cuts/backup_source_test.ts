// Tests of freezing a partition for a backup, and of salvaging a partition that has no leader.

import { assertEquals, assertRejects } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { DISK_FULL, failure, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { freezePartition, salvagePartition } from "../../../src/node/cuts/backup_source.ts";
import { EntryType, NONE } from "../../../src/raft/mod.ts";
import { decodeEnvelope, encodeEnvelope, Store } from "../../../src/store/mod.ts";
import { ValueReadError } from "../../../src/values/mod.ts";
import { Driver, put } from "../../store/support.ts";
import { appliedAs, CallLog, createStub, LOST, OPTIONS, OVERLOADED, peek } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const UNHEALTHY = { ...NOT_LEADER, detail: "this node has no healthy replica of the partition" };

function createHosted() {
  const calls = new CallLog();
  const driver = new Driver(NEWEST_LEVEL);
  driver.put("applied");
  const entries = [];
  const prefetcher = { prefetch: () => {}, run: (apply) => apply(), ...calls.spies("release") };
  const replica = {
    id: 1,
    serving: true,
    leader: NONE,
    appliedIndex: 1,
    configuration: { confState: { voters: [1] } },
    core: { entriesAfter: () => entries },
  };
  const tier = { createPrefetcher: () => prefetcher, fetchSteps: (steps) => `fetching ${steps}` };
  const data = { appliedIndex: 1, store: driver.store };
  return { hosted: { partition: 1, replica, data, tier }, entries, prefetcher, calls };
}

function freeze(hosted, mayWrite = true) {
  const clock = new VirtualClock();
  const write = createStub((_, envelope, repeats) => [decodeEnvelope(envelope).command, repeats]);
  const router = { write, read: createStub() };
  const hosting = { following: () => hosted };
  const leaders = { route: () => ({ kind: mayWrite ? "remote" : "local", http: "b:1" }) };
  const deps = { nodeId: "a", clock, router, hosting, leaders, wal: { diskLow: true } };
  return { clock, router, frozen: freezePartition(deps, 1, { ...OPTIONS, timeoutMs: 20 }) };
}

const entryAt = (index) => {
  const data = encodeEnvelope({ timeMs: 0, command: put(`k${index}`) });
  return { index, term: 1, type: EntryType.Normal, data };
};

Deno.test("a node without an established replica cannot freeze it", async () => {
  const { hosted } = createHosted();
  hosted.replica.id = 2;
  for (const unusable of [undefined, hosted]) {
    assertEquals(await peek(freeze(unusable).frozen), { ...UNHEALTHY, leaderHttp: "b:1" });
  }
});

Deno.test("a learner is salvaged, but a replica without a state is not", async () => {
  const { hosted } = createHosted();
  hosted.replica.id = 2;
  assertEquals((await salvagePartition("a", hosted)).ok, true);
  hosted.replica.serving = false;
  for (const unusable of [undefined, hosted]) {
    assertEquals(await salvagePartition("a", unusable), UNHEALTHY);
  }
});

Deno.test("a freeze waits until the replica serves and has applied its time entry", async () => {
  const { hosted } = createHosted();
  const { clock, router, frozen } = freeze(hosted);
  assertEquals(router.write.open(), [[{ kind: "time" }, true]]);
  await router.write.answer(appliedAs({ kind: "none" }, 1, 2));
  assertEquals(await peek(frozen), "pending");
  hosted.data.appliedIndex = 2;
  hosted.replica.serving = false;
  await clock.advance(10);
  assertEquals(await peek(frozen), "pending");
  hosted.replica.serving = true;
  await clock.advance(10);
  const { state, ...rest } = await peek(frozen);
  assertEquals(rest, { ok: true, nodeId: "a", partition: 1, appliedIndex: 2 });
  assertEquals(new Store(state).get("applied").value, "v");
});

Deno.test("a freeze fails at its deadline if the replica lags", async () => {
  const { clock, router, frozen } = freeze(createHosted().hosted);
  await router.write.answer(appliedAs({ kind: "none" }));
  await clock.advance(20);
  assertEquals((await peek(frozen)).code, "unavailable");
});

Deno.test("a lost time entry fails a freeze without an unknown outcome", async () => {
  const { router, frozen } = freeze(createHosted().hosted);
  await router.write.answer(LOST);
  assertEquals(await peek(frozen), failure("no-leader", "none", LOST.detail));
});

Deno.test("a freeze reads the leader's index if a full disk prevents the time entry", async () => {
  const { hosted } = createHosted();
  hosted.data.store = { freeze: () => "state", hasColdValues: true };
  const full = freeze(hosted);
  await full.router.write.answer(DISK_FULL);
  await full.router.read.answer({ ok: true, appliedIndex: 1 });
  assertEquals((await peek(full.frozen)).fetchSteps("steps"), "fetching steps");
  const low = freeze(hosted, false);
  await low.router.read.answer(OVERLOADED);
  assertEquals([await peek(low.frozen), low.router.write.open()], [OVERLOADED, []]);
});

Deno.test("a partition with a leader is salvaged only on a learner", async () => {
  const { hosted } = createHosted();
  hosted.replica.leader = 2;
  assertEquals((await salvagePartition("a", hosted)).code, "conflict");
  hosted.replica.id = 2;
  assertEquals((await salvagePartition("a", hosted)).ok, true);
});

Deno.test("a salvage applies the log's remaining commands to a copy of the state", async () => {
  const { hosted, entries, calls } = createHosted();
  entries.push(entryAt(2), { ...entryAt(3), type: EntryType.ConfChangeV2 });
  entries.push({ ...entryAt(4), data: new Uint8Array() }, entryAt(5));
  const { state, appliedIndex } = await salvagePartition("a", hosted);
  const store = new Store(state);
  const revisions = ["applied", "k2", "k3", "k5"].map((key) => store.get(key)?.revision);
  assertEquals([appliedIndex, revisions], [5, [1, 2, undefined, 5]]);
  assertEquals([hosted.data.store.get("k2"), calls.takeNames()], [undefined, ["release"]]);
});

Deno.test("a salvage reports an unreadable value, and throws any other error", async () => {
  const { hosted, entries, prefetcher } = createHosted();
  entries.push(entryAt(2));
  const damage = new ValueReadError("damaged", "bad checksum");
  prefetcher.prefetch = () => Promise.reject(damage);
  assertEquals(await salvagePartition("a", hosted), failure("unavailable", "none", damage.message));
  prefetcher.prefetch = () => Promise.reject(new RangeError());
  await assertRejects(() => salvagePartition("a", hosted), RangeError);
});
