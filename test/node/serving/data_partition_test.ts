// Tests of which commands a partition's leader admits while cross-partition transactions are in
// progress.

import { assertEquals } from "@std/assert";
import { Level, NEWEST_LEVEL, SERVING_FLOOR } from "../../../src/base/levels.ts";
import { busy, failure, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { ClusterClock } from "../../../src/time/cluster_clock.ts";
import { DataPartition } from "../../../src/node/serving/data_partition.ts";
import { NO_USAGE } from "../../../src/node/txn/txn_parts.ts";
import { PinnedViews } from "../../../src/node/serving/pinned_views.ts";
import {
  decodeEnvelope,
  encodeChanges,
  encodeEnvelope,
  INDEX_ONLY_QUERY,
  StoreMachine,
  txnLimits,
} from "../../../src/store/mod.ts";
import { HISTORIC_BYTES_MIN } from "../../../src/base/limits.ts";
import { RESERVATION_ID_MIN } from "../../../src/store/entries/envelope.ts";
import { Incarnation, Scheduler, SimClock } from "../../sim/world/clock.ts";
import { NO_COLD_VALUES } from "../no_cold_values.ts";
import { CallLog, exists, flush, OVERLOADED, peek, repeat, writing } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** A fake replica that commits every proposal immediately, unless it has been deposed. */
class Leader {
  group = 1;
  isLeader = true;
  asleep = false;
  term = 1;
  appliedTerm = 1;
  appliedIndex = 0;
  isReplaced = false;
  core = { lastIndex: 0 };
  machine = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL);

  propose(data, _deadlineMs, done) {
    if (this.isReplaced) return done({ kind: "unknown", reason: "not committed" });
    const index = this.core.lastIndex = ++this.appliedIndex;
    this.appliedTerm = this.term;
    const result = this.machine.apply(index, this.term, data, true);
    done({ kind: "applied", result, index });
  }
}

function rig() {
  const clock = new SimClock(new Incarnation(new Scheduler(), "a"));
  const leader = new Leader();
  const admission = { refusal: undefined };
  const partition = new DataPartition({
    replica: Object.assign(leader, { notices: { noteRead() {} } }) as never,
    machine: leader.machine,
    clock,
    clusterClock: new ClusterClock(clock),
    levelAllowed: () => NEWEST_LEVEL,
    checkWrite: () => admission.refusal,
    pinnedViews: new PinnedViews(clock),
    values: NO_COLD_VALUES,
  });
  partition.onLeadership();
  /** Writes a command, and returns the kind of its result or its error code. */
  const write = (command) => {
    let outcome;
    partition.writes.write(encodeEnvelope({ timeMs: 0, command }), 1000, (response) => {
      outcome = response.ok ? response.applied.result.kind : response.code;
    });
    return outcome;
  };
  return { leader, admission, partition, write };
}

const put = (key) => ({ kind: "put", key, value: new Uint8Array(1), contentType: "text/plain" });
const attempt = { node: "n", boot: 1, number: 1 };
const txn = { kind: "txn", compares: [], then: [put("k")], else: [], limits: txnLimits() };
const prepare = {
  kind: "prepare",
  attempt,
  participants: [1, 2],
  ticket: 1,
  allowance: NO_USAGE,
  txn,
};
const settle = { kind: "settle", attempt, commits: true };

Deno.test("a deposed leader reports an unknown outcome for a resolve, even if it has no matching prepare", () => {
  const { leader, write } = rig();
  leader.isReplaced = true;
  assertEquals(write(settle), "timeout");
});

Deno.test("a new leader rejects writes until it knows which keys are locked", () => {
  const { leader, write } = rig();
  assertEquals(write(prepare), "prepared");
  leader.term = 2;
  assertEquals([write(put("other")), write(prepare)], ["busy", "busy"]);
  leader.appliedTerm = 2;
  assertEquals([write(put("other")), write(put("k"))], ["put", "busy"]);
});

Deno.test("a resolve bypasses admission control", () => {
  const { admission, write } = rig();
  assertEquals(write(prepare), "prepared");
  admission.refusal = failure("memory-full", "none", "memory is full");
  assertEquals([write(put("other")), write(settle)], ["memory-full", "txn"]);
});

Deno.test("a partition with locked keys does not quiesce", () => {
  const { partition, write } = rig();
  write(put("other"));
  assertEquals(partition.mayQuiesce(), true);
  write(prepare);
  assertEquals(partition.mayQuiesce(), false);
  write(settle);
  assertEquals(partition.mayQuiesce(), true);
});

Deno.test("a touch of a large value does not share its entry with other writes", () => {
  const { leader, partition, write } = rig();
  write(put("small"));
  write({ ...put("large"), value: new Uint8Array(64 * 1024) });
  const shared = [];
  leader.propose = (_data, _deadlineMs, _settle, shares) => void shared.push(shares);
  leader.proposeMany = ({ shares }) => void shared.push(shares);
  for (const key of ["small", "large"]) {
    write({ kind: "touch", key });
    const writes = [{ kind: "touch", key }, put("k")].map((command) => ({ timeMs: 0, command }));
    partition.writes.writeMany(encodeChanges(writes), 2, 1000, () => {});
  }
  write(put("large"));
  assertEquals(shared, [true, true, false, false, true]);
});

/** Creates a leader whose proposals are applied by `commit`. */
function createPartition({ level = NEWEST_LEVEL, verifier } = {}) {
  const clock = new VirtualClock();
  const machine = new StoreMachine(level, NEWEST_LEVEL);
  const state = { allowed: level, refusal: undefined };
  const log = [];
  const replica = {
    notices: { noteRead() {} },
    group: 1,
    isLeader: true,
    serving: true,
    term: 1,
    appliedTerm: 1,
    appliedIndex: 0,
    pendingProposals: 0,
    core: { lastIndex: 0 },
    configuration: { confState: { voters: [1] } },
    read: (_, done) => done("ready"),
    propose: (data, _, done) => (replica.core.lastIndex++, log.push({ data, done })),
    proposeMany: (batch) => log.push({ batch }),
  };
  const wall = {
    sleep: { claimedMs: 0, confirmedMs: 0 },
    read: () => ({ earliestMs: clock.nowMs, latestMs: clock.nowMs }),
    elapsedMs: () => clock.nowMs,
    measureMs: (startMs) => clock.nowMs - startMs,
    restartCount: 0,
    repayCount: 0,
    jumps: { changeCount: 0, isSettled: true, errorMsMax: 100 },
    listMemberClocks: () => [{ id: 1, timeMs: clock.nowMs }],
  };
  const views = new PinnedViews(clock);
  const partition = new DataPartition({
    replica,
    machine,
    clock,
    clusterClock: wall,
    levelAllowed: () => state.allowed,
    checkWrite: () => state.refusal,
    pinnedViews: views,
    values: NO_COLD_VALUES,
    verifier,
  });
  partition.onLeadership();
  const proposed = () => log.map(({ data }) => data ? decodeEnvelope(data).command.kind : "batch");
  const commit = async () => {
    for (const { data, done } of log.splice(0)) {
      done({ kind: "applied", result: machine.apply(++replica.appliedIndex, 1, data, true) });
    }
    await flush();
  };
  /** Calls a method whose last parameters are a deadline and a callback. */
  const call = (method, ...args) => {
    const part = [partition.reads, partition.writes, partition].find((one) => method in one);
    return new Promise((done) => part[method](...args, 1000, done));
  };
  // The time field is 1 if a write may wait for locks, or else the ID of its reservation.
  const write = (command, timeMs = 0) => call("write", encodeEnvelope({ timeMs, command }));
  const writeMany = (command, timeMs = 0) =>
    call("writeMany", encodeChanges([{ timeMs, command }]), 1);
  const apply = (command) => (write(command), commit());
  const reserve = (action = "reserve") =>
    call("reserve", { action, id: RESERVATION_ID_MIN, owner: "", accesses: [writing("k")] });
  const actions = { proposed, commit, call, write, writeMany, apply, reserve };
  return { clock, machine, state, log, replica, views, partition, ...actions };
}

const codeOf = async (promise) => (await peek(promise)).code ?? await peek(promise);
const SCAN = { start: "", reverse: false, want: "records", limit: 9, sizeBytesMax: 1000 };
const KEYS = { keys: ["k"], ranges: [] };
const CUT = { id: "cut", holdMs: 100, keeps: true };
const CLEAR = { kind: "clear", start: "a", end: "z" };

for (const [method, kind] of [["write", "put"], ["writeMany", "batch"]]) {
  Deno.test(`${method}() is rejected by a follower and by admission control`, async () => {
    const rig = createPartition();
    rig.state.refusal = OVERLOADED;
    assertEquals(await peek(rig[method](put("k"))), OVERLOADED);
    rig.replica.isLeader = false;
    assertEquals([await peek(rig[method](put("k"))), rig.proposed()], [NOT_LEADER, []]);
  });

  Deno.test(`${method}() waits for a lock only if it may, and continues with the commit`, async () => {
    const rig = createPartition();
    await rig.apply(prepare);
    assertEquals(await peek(rig[method](put("k"))), busy(["k"]));
    assertEquals([await peek(rig[method](put("k"), 1)), rig.proposed()], ["pending", []]);
    await rig.apply(settle);
    assertEquals(rig.proposed(), [kind]);
  });

  Deno.test(`${method}() waits for a reservation of its key only if it may`, async () => {
    const rig = createPartition();
    await rig.reserve();
    assertEquals((await peek(rig[method](put("k")))).isReserved, true);
    rig[method](put("k"), 1);
    rig[method](put("other"));
    assertEquals(rig.proposed(), [kind]);
    rig.reserve("release");
    assertEquals(rig.proposed(), [kind, kind]);
  });

  Deno.test(`${method}() waits while the barrier of a cut is up`, async () => {
    const rig = createPartition();
    await rig.call("probeCut", CUT);
    rig[method](put("k"));
    assertEquals(rig.proposed(), []);
    await rig.call("probeCut", { ...CUT, since: 0 });
    assertEquals(rig.proposed(), [kind]);
  });

  Deno.test(`${method}() is held if a sole voter must read a cold value, or holds others`, () => {
    const rows = [
      [{}, true],
      [{ hasColdValues: false }, false],
      [{ voters: [1, 2] }, false],
      [{ values: [] }, false],
      [{ values: [], hasColdValues: false, isHolding: true }, true],
    ];
    for (const [{ hasColdValues = true, voters = [1], values = [{}], isHolding }, isHeld] of rows) {
      const held = [];
      const verifier = { isHolding, hold: (_, __, proceed) => held.push(proceed) };
      const rig = createPartition({ verifier });
      Object.defineProperty(rig.machine.store, "hasColdValues", { value: hasColdValues });
      rig.machine.store.valuesReadBy = () => values;
      rig.replica.configuration.confState.voters = voters;
      rig[method]({ kind: "touch", key: "k" });
      assertEquals([held.length, rig.log.length], isHeld ? [1, 0] : [0, 1]);
      held[0]?.();
      assertEquals(rig.log.length, 1);
    }
  });
}

Deno.test("a resolve passes held writes and the barrier", () => {
  const { call, write, proposed } = createPartition({
    verifier: { isHolding: true },
  });
  call("probeCut", CUT);
  write(settle);
  assertEquals(proposed(), ["settle"]);
});

Deno.test("a reservation admits its holder, and rejects other holders and prepares at once", async () => {
  const { write, reserve, proposed } = createPartition();
  await reserve();
  for (const [command, timeMs] of [[put("k"), RESERVATION_ID_MIN + 1], [prepare, 1]]) {
    assertEquals((await peek(write(command, timeMs))).isReserved, true);
  }
  write(put("k"), RESERVATION_ID_MIN);
  write(prepare, RESERVATION_ID_MIN);
  assertEquals(proposed(), ["put", "prepare"]);
});

Deno.test("a reservation is granted only by a leader whose term has begun", async () => {
  const { replica, partition, reserve } = createPartition();
  replica.isLeader = false;
  assertEquals(await peek(reserve()), NOT_LEADER);
  partition.onLeadership();
  replica.isLeader = true;
  assertEquals(await peek(reserve()), NOT_LEADER);
});

Deno.test("a reservation is confirmed once proposals, locks and barriers have gone", async () => {
  const rows = [
    [({ write }) => void write(put("k")), ({ commit }) => commit()],
    [({ apply }) => apply(prepare), ({ apply }) => apply(settle)],
    [({ call }) => call("probeCut", CUT), ({ call }) => call("probeCut", { ...CUT, since: 0 })],
    [({ replica }) => replica.pendingProposals = 1, ({ apply }) => apply(put("other"))],
  ];
  for (const [block, unblock] of rows) {
    const rig = createPartition();
    await block(rig);
    const granted = rig.reserve();
    await rig.clock.advance(2);
    assertEquals(await peek(granted), "pending");
    await unblock(rig);
    await rig.clock.advance(1);
    assertEquals((await peek(granted)).isHeld, true);
  }
});

Deno.test("waiting requests end when the leader steps down or stops, but not otherwise", async () => {
  for (const isStopped of [false, true]) {
    const { replica, partition, apply, call, write, reserve } = createPartition();
    await apply(prepare);
    const waiting = [write(put("k"), 1), reserve()];
    call("probeCut", CUT);
    waiting.push(call("probeCut", { ...CUT, id: "next", waitMs: 500 }), write(put("other")));
    partition.onLeadership();
    assertEquals(await peek(Promise.race(waiting)), "pending");
    replica.isLeader = false;
    partition[isStopped ? "stop" : "onLeadership"]();
    const responses = await peek(Promise.all(waiting));
    const outcomes = responses.map(({ code, isStill }) => code ?? isStill);
    assertEquals(outcomes, ["not-leader", "not-leader", false, "not-leader"]);
  }
});

Deno.test("a re-elected leader forgets the prepares that it proposed in its earlier term", () => {
  const { replica, partition, write, proposed } = createPartition();
  write(prepare);
  for (const isLeader of [false, true]) {
    replica.isLeader = isLeader;
    partition.onLeadership();
  }
  write(put("k"));
  assertEquals(proposed(), ["prepare", "put"]);
});

Deno.test("no command is logged below the serving floor, and the raise precedes the first", async () => {
  const { state, write, writeMany, proposed } = createPartition({ level: Level.Leases - 1 });
  for (const send of [write, writeMany]) assertEquals(await peek(send(put("k"))), NOT_LEADER);
  state.allowed = SERVING_FLOOR;
  write(put("k"));
  write(CLEAR);
  assertEquals(proposed(), ["level", "put", "clear"]);
});

Deno.test("a tick raises the level only on a leader", () => {
  for (const isLeader of [true, false]) {
    const { state, replica, partition, proposed } = createPartition({ level: SERVING_FLOOR });
    replica.isLeader = isLeader;
    partition.onLeadership();
    state.allowed++;
    partition.tick();
    assertEquals(proposed(), isLeader ? ["level"] : []);
  }
});

Deno.test("an entry that is applied without a result has an unknown outcome", async () => {
  for (const command of [put("k"), prepare]) {
    const { log, write } = createPartition();
    const response = write(command);
    log[0].done({ kind: "applied" });
    assertEquals(await codeOf(response), "internal");
  }
});

Deno.test("a repeated commit returns its results until the replica stops", async () => {
  const { partition, apply, write, commit } = createPartition();
  const resolve = async (commits) => {
    const response = write({ ...settle, commits });
    await commit();
    return (await response).applied.result.kind;
  };
  await apply(prepare);
  assertEquals(
    [await resolve(true), await resolve(true), await resolve(false)],
    ["txn", "txn", "settled"],
  );
  partition.stop();
  assertEquals(await resolve(true), "settled");
});

Deno.test("a range deletion keeps its group awake, and its client waits until the term ends", async () => {
  for (const method of ["stop", "onLeadership", "tick"]) {
    const { clock, machine, replica, partition, write, commit } = createPartition();
    Object.defineProperty(machine.store, "isClearing", { value: true });
    Object.assign(machine.store, { clearing: () => ({}), listPendingDeletions: () => [] });
    machine.apply = () => ({ result: { kind: "clearing", id: 1 }, appliedIndex: 1 });
    const response = write(CLEAR);
    await commit();
    assertEquals([await peek(response), partition.mayQuiesce()], ["pending", false]);
    if (method === "tick") clock.nowMs = 1000;
    else replica.isLeader = false;
    partition[method]();
    assertEquals(await codeOf(response), "timeout");
  }
});

Deno.test("a key that expires soon keeps its group awake, and its timer ends with the replica", async () => {
  const { clock, partition, apply } = createPartition();
  await apply({ ...put("k"), ttlMs: 50 });
  partition.onQuiescence();
  assertEquals([partition.mayQuiesce(), clock.pendingMs], [false, [50]]);
  partition.stop();
  assertEquals(clock.pendingMs, []);
});

Deno.test("a leader trims its history, one entry at a time, if that frees enough", async () => {
  const create = (
    { level = NEWEST_LEVEL, historyBytes = 11, missingBytes = 0 },
  ) => {
    const rig = createPartition({ level });
    const value = 10 + HISTORIC_BYTES_MIN - missingBytes;
    Object.defineProperty(rig.machine.store, "historicBytes", { value });
    rig.machine.store.stats = () => ({ historyBytes });
    return rig;
  };
  const tooOld = { level: SERVING_FLOOR - 1 };
  for (const obstacle of [{ historyBytes: 10 }, { missingBytes: 1 }]) {
    assertEquals(create(obstacle).partition.trimHistory(10), false);
  }
  const { state, partition, proposed, commit } = create(tooOld);
  state.allowed++;
  assertEquals(repeat(2, () => partition.trimHistory(10)), [true, false]);
  assertEquals(proposed(), ["level", "trimHistory"]);
  await commit();
  assertEquals(partition.trimHistory(10), true);
  await commit();
  partition.stop();
  assertEquals(partition.trimHistory(10), false);
});

Deno.test("the applied state shows locks and their age, and is fetched only while it serves", async () => {
  const { clock, replica, partition, apply } = createPartition();
  await apply(put("a"));
  assertEquals(partition.lockedMs, 0);
  await apply(prepare);
  clock.nowMs = 30;
  const { isLocked, fetch } = partition.applied;
  assertEquals([partition.lockedMs, isLocked("k"), isLocked("a")], [30, true, false]);
  assertEquals((await fetch(["a", "none"], 0)).map(({ key }) => key), ["a"]);
  replica.serving = false;
  assertEquals(await fetch(["a"], 0), []);
});

Deno.test("a local validation compares the revision of every key, with 0 for an absent one", async () => {
  const { partition, apply } = createPartition();
  await apply(put("a"));
  const isUnchanged = (a, b) =>
    partition.reads.unchangedLocal({ keys: [{ key: "a", revision: a }, { key: "b", revision: b }] })
      .unchanged;
  assertEquals([isUnchanged(1, 0), isUnchanged(0, 0), isUnchanged(1, 1)], [true, false, false]);
});

const READS = {
  read: "k",
  page: SCAN,
  readMany: KEYS,
  items: { key: "k", itemsMax: 1 },
  check: { compares: [exists("k")], since: 0 },
};

for (const [method, query] of Object.entries(READS)) {
  Deno.test(`${method}() waits for a locked key, and counts as load only with a result`, async () => {
    const { clock, partition, apply, call } = createPartition();
    await apply(prepare);
    const late = call(method, query);
    await clock.advance(250);
    assertEquals([await peek(late), partition.load.counts.reads], [busy(["k"]), 0]);
    const found = call(method, query);
    await apply(settle);
    assertEquals((await peek(found)).appliedIndex, 2);
    assertEquals(partition.load.counts.reads, Number(method !== "check"));
  });
}

Deno.test("a page has a resume key only if there is more, and an empty probe is no load", async () => {
  const { partition, apply, call } = createPartition();
  for (const key of "ab") await apply(put(key));
  await call("page", INDEX_ONLY_QUERY);
  assertEquals(partition.load.counts.reads, 0);
  const { records: _, ...whole } = await call("page", SCAN);
  assertEquals(whole, { ok: true, partition: 1, appliedIndex: 2, timeMs: 0, count: 2 });
  assertEquals((await call("page", { ...SCAN, limit: 1 })).resume, "a");
  await apply({ ...put("c"), ttlMs: 5000 });
  assertEquals((await call("page", { ...SCAN, want: "count" })).expiringCount, 1);
});

Deno.test("writes, batches and prepares count as load", async () => {
  const { partition, apply, writeMany } = createPartition();
  const sampled = [];
  partition.load.sampler = { add: (key) => sampled.push(key) };
  await apply(put("a"));
  await apply(prepare);
  writeMany(put("b"));
  assertEquals(sampled, ["a", "k", "b"]);
});

Deno.test("a view is read at its own index once the second round has proved it", async () => {
  const { apply, call } = createPartition();
  await apply(put("k"));
  const readAll = (rest = {}) =>
    Promise.all(["page", "readMany", "items"].map(async (method) => {
      const found = await peek(call(method, { ...READS[method], snapshotId: "cut", ...rest }));
      return found.code ?? found.appliedIndex;
    }));
  await call("probeCut", CUT);
  assertEquals(await readAll(), repeat(3, () => "history-gone"));
  await call("probeCut", { ...CUT, since: 1 });
  await apply(put("k"));
  assertEquals(await readAll(), [1, 1, 1]);
  assertEquals((await readAll({ sizeBytesMax: 0 }))[1], "read-too-large");
  assertEquals(await codeOf(call("readMany", { ...KEYS, sizeBytesMax: 0 })), "read-too-large");
});

Deno.test("a cut keeps a view only if it asks to, on a leader that stays unchanged", async () => {
  const plain = createPartition();
  await plain.call("probeCut", { ...CUT, keeps: false });
  assertEquals(plain.views.pinned, []);
  const { replica, views, call } = createPartition();
  await call("probeCut", CUT);
  assertEquals((await call("probeCut", { ...CUT, id: "refused" })).isStill, false);
  assertEquals(views.pinned, ["cut"]);
  assertEquals([(await call("probeCut", { ...CUT, since: 5 })).isStill, views.pinned], [false, []]);
  replica.isLeader = false;
  assertEquals(await peek(call("probeCut", CUT)), NOT_LEADER);
});

Deno.test("a forget waits for the barrier, so that it does not fail the cut", async () => {
  const { call, apply, proposed } = createPartition();
  await call("probeCut", CUT);
  await apply({ kind: "forget", attempts: [attempt] });
  assertEquals((await call("probeCut", { ...CUT, since: 0 })).isStill, true);
  assertEquals(proposed(), ["forget"]);
});

Deno.test("a cut whose view does not fit lowers its barrier at once", async () => {
  const { views, call, write, proposed } = createPartition();
  views.keep = () => false;
  assertEquals(await codeOf(call("probeCut", CUT)), "overloaded");
  write(put("k"));
  assertEquals(proposed(), ["put"]);
});

Deno.test("watchers read again when a snapshot has replaced the state", () => {
  const { machine, partition } = createPartition();
  const calls = new CallLog();
  partition.hub.wait({ filter: { kind: "key", key: "k" }, wake: calls.spy("wake") });
  machine.onReplaced();
  assertEquals(calls.take(), [["wake", undefined]]);
});
