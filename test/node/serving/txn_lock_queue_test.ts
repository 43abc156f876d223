// Tests of the order in which a partition's leader serves prepares, reads and writes that wait for
// locks.

import { assert, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { LOCK_QUEUE_SIZE_BYTES_MAX, LOCK_QUEUE_WAITERS_MAX } from "../../../src/base/limits.ts";
import { ClusterClock } from "../../../src/time/cluster_clock.ts";
import { DataPartition } from "../../../src/node/serving/data_partition.ts";
import { PinnedViews } from "../../../src/node/serving/pinned_views.ts";
import { allowLockWait, encodeEnvelope, StoreMachine, txnLimits } from "../../../src/store/mod.ts";
import { Claims } from "../../../src/store/txn/claims.ts";
import { busy, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { PREPARE_WAIT_MS_MAX, TxnLockQueue } from "../../../src/node/serving/txn_lock_queue.ts";
import { Incarnation, Scheduler, SimClock } from "../../sim/world/clock.ts";
import { put } from "../../store/support.ts";
import { largeTest } from "../../support/scale.ts";
import { NO_COLD_VALUES } from "../no_cold_values.ts";
import { attemptId, flush, reading, repeat, txn, writing } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** Returns a leader whose proposals are applied after 1 ms, and the responses that it has sent. */
function rig() {
  const scheduler = new Scheduler();
  const clock = new SimClock(new Incarnation(scheduler, "a"));
  const machine = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL);
  const replica = {
    notices: { noteRead() {} },
    group: 1,
    isLeader: true,
    serving: true,
    term: 1,
    appliedTerm: 1,
    appliedIndex: 0,
    core: { lastIndex: 0 },
    read: (_, done) => done("ready"),
    propose: (data, _, done) =>
      scheduler.schedule(1, () => {
        const index = ++replica.appliedIndex;
        done({ kind: "applied", result: machine.apply(index, 1, data, true), index });
      }),
  };
  const views = new PinnedViews(clock);
  const partition = new DataPartition({
    replica,
    machine,
    clock,
    clusterClock: new ClusterClock(clock),
    levelAllowed: () => NEWEST_LEVEL,
    checkWrite: () => {},
    pinnedViews: views,
    values: NO_COLD_VALUES,
  });
  partition.onLeadership();
  const told = [];
  const responses = {};
  const tell = (name) => (response) => {
    responses[name] = response;
    told.push(response.ok ? name : `${name} ${response.code}`);
  };
  const send = (command, done, waits = false) => {
    const envelope = encodeEnvelope({ timeMs: 0, command });
    if (waits) allowLockWait(envelope);
    partition.writes.write(envelope, 1e6, done);
  };
  const attempt = (node) => ({ node, boot: 1, number: 1 });
  const txn = (keys) => {
    const then = [...keys].map((key) => put(key));
    return { kind: "txn", compares: [], then, else: [], limits: txnLimits() };
  };
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
  const prepare = (name, ticket, keys) => {
    const head = { kind: "prepare", attempt: attempt(name), participants: [1, 2], allowance };
    const command = { ...head, ticket, txn: txn(keys) };
    if (ticket !== undefined) return send(command, tell(name));
    // Only a log from before an upgrade has such a prepare.
    machine.apply(++replica.appliedIndex, 1, encodeEnvelope({ timeMs: 0, command }), true);
  };
  /** Lets `ms` pass, and returns the responses since the last call. */
  const run = async (ms = 10) => (await scheduler.runFor(ms), told.splice(0));
  const commit = (name) => {
    send({ kind: "settle", attempt: attempt(name), commits: true }, () => {});
    return run();
  };
  const write = (name, keys, waits = true) => send(txn(keys), tell(name), waits);
  return { replica, partition, responses, tell, prepare, write, commit, run };
}

Deno.test("prepares get a key in the order of their tickets, not of their arrival", async () => {
  const { prepare, commit, run } = rig();
  prepare("first", 1, "x");
  prepare("fourth", 3, "y");
  assertEquals(await run(), ["first", "fourth"]);
  await commit("fourth");
  prepare("third", 3, "x");
  prepare("second", 2, "xy");
  prepare("later", 4, "y");
  prepare("other", 5, "z");
  assertEquals(await run(), ["other"]);
  assertEquals(await commit("first"), ["second"]);
  assertEquals(await commit("second"), ["third", "later"]);
});

Deno.test("a prepare never waits for a higher ticket, and learns a ticket that may wait", async () => {
  const { prepare, responses, commit, run } = rig();
  prepare("high", 5000, "x");
  prepare("before apply", 4, "x");
  assertEquals(await run(), ["before apply busy", "high"]);
  prepare("a tie", 5000, "x");
  assertEquals(await run(), ["a tie busy"]);
  prepare("retry", responses["before apply"].ticket, "x");
  assertEquals(await run(), []);
  assertEquals(await commit("high"), ["retry"]);
});

Deno.test("a prepare with a ticket never waits for a holder without one", async () => {
  const { prepare, run } = rig();
  prepare("old", undefined, "x");
  prepare("new", 5, "x");
  assertEquals(await run(), ["new busy"]);
});

Deno.test("reads and writes go before waiting prepares", async () => {
  const { partition, tell, prepare, write, commit, run } = rig();
  prepare("holder", 1, "x");
  await run();
  prepare("next", 2, "x");
  write("write", "x");
  write("impatient", "x", false);
  partition.reads.read("x", 1e6, tell("read"));
  partition.reads.readMany({ keys: ["x"], ranges: [] }, 1e6, tell("multi-get"));
  partition.reads.readMany({ keys: ["x"], ranges: [], failsFast: true }, 1e6, tell("group"));
  assertEquals(await run(), ["impatient busy", "group busy"]);
  assertEquals(await commit("holder"), ["read", "multi-get", "write", "next"]);
});

Deno.test("a waiting write reserves its free keys against a later prepare", async () => {
  const { prepare, write, commit, run } = rig();
  prepare("holder", 1, "x");
  await run();
  write("write", "xy");
  prepare("next", 1000, "y");
  assertEquals(await run(), []);
  assertEquals(await commit("holder"), ["write", "next"]);
});

Deno.test("neither a backlog of prepares nor a lagging clock delays a waiting write", async () => {
  const { prepare, write, commit, run } = rig();
  prepare("x1", 1000, "x");
  prepare("y1", 1001, "y");
  prepare("x2", 1002, "x");
  prepare("y2", 1003, "y");
  prepare("unrelated", 2000, "u");
  await run();
  write("write", "xyz");
  prepare("lagging", 5, "z");
  assertEquals(await commit("x1"), ["lagging busy"]);
  assertEquals(await commit("y1"), ["write", "x2", "y2"]);
});

largeTest(
  "waiters are bounded in time and number, and prepares cannot crowd out writes",
  async () => {
    const { prepare, write, run } = rig();
    prepare("holder", 1, "x");
    await run();
    for (let i = 0; i < LOCK_QUEUE_WAITERS_MAX; i++) prepare(`p${i}`, 2, "x");
    prepare("excess", 2, "x");
    write("write", "x");
    assertEquals(await run(), ["excess busy"]);
    assertEquals(await run(300), ["write busy"]);
    const rest = await run(400);
    assert(rest.length === LOCK_QUEUE_WAITERS_MAX && rest.every((one) => one.endsWith(" busy")));
  },
);

Deno.test("a deposed leader sends its waiters to the next leader", async () => {
  const { replica, partition, prepare, write, run } = rig();
  prepare("holder", 1, "x");
  await run();
  prepare("next", 2, "x");
  write("write", "x");
  replica.isLeader = false;
  partition.onLeadership();
  assertEquals(await run(), ["write not-leader", "next not-leader"]);
});

Deno.test("a multi-get that meets a lock unpins the pages that it read", async () => {
  const { partition, tell, prepare, run } = rig();
  prepare("holder", 1, "x");
  await run();
  let released = 0;
  partition.store.readMany = () => ({
    records: [undefined],
    ranges: [],
    release: () => released++,
  });
  partition.reads.readMany(
    { keys: ["x"], ranges: [], inPlace: true, failsFast: true },
    1e6,
    tell("read"),
  );
  assertEquals([await run(), released], [["read busy"], 1]);
});

/** Creates a queue alone. A request is served once none of its keys is in `locked`. */
function createQueue() {
  const clock = new VirtualClock();
  const applied = [];
  const store = { timeMs: 2000, transactions: { prepared: () => applied } };
  const queue = new TxnLockQueue(clock, store);
  const locked = new Set();
  const events = [];
  const commandOf = (ticket, keys, attempt = attemptId(1)) => (
    { ticket, attempt, txn: txn([...keys].map((key) => put(key))) }
  );
  /** The request claims `claimed`, and finds out about the rest of `keys` when it runs. */
  const requestOf = (name, keys, claimed = keys) => ({
    accesses: [...claimed].map(writing),
    sizeBytes: 1,
    deadlineMs: 1e6,
    attempt() {
      const met = [...keys].filter((key) => locked.has(key));
      return met.length > 0 ? busy(met) : void events.push(name);
    },
    reject: ({ ticket = "" }) => events.push(`${name} rejected ${ticket}`.trim()),
  });
  const hold = (command, timeMs = store.timeMs) => {
    applied.push({ envelope: { timeMs, command } });
    for (const { key } of command.txn.then) locked.add(key);
  };
  const submit = (name, ticket, keys, attempt?) =>
    queue.submitPrepare(commandOf(ticket, keys, attempt), requestOf(name, keys));
  const wait = (name, keys, claimed?, rest = {}) => {
    const request = { ...requestOf(name, keys, claimed), ...rest };
    queue.waitForLocks(request.attempt(), request);
  };
  const told = async () => (await flush(), events.splice(0));
  const unlock = (key) => (locked.delete(key), queue.wakeSoon(), told());
  return { clock, queue, locked, commandOf, hold, submit, wait, told, unlock };
}

Deno.test("equal tickets are ordered by node, boot and number", async () => {
  const rows = [
    [attemptId(5, "b", 5), true],
    [attemptId(6, "b", 5), true],
    [attemptId(4, "b", 5), false],
    [attemptId(4, "b", 6), true],
    [attemptId(6, "b", 4), false],
    [attemptId(4, "c", 4), true],
    [attemptId(6, "a", 6), false],
  ];
  for (const [attempt, waits] of rows) {
    const { commandOf, hold, submit, told } = createQueue();
    hold(commandOf(7, "x", attemptId(5, "b", 5)));
    submit("p", 7, "x", attempt);
    assertEquals(await told(), waits ? [] : ["p rejected 8"]);
  }
});

Deno.test("a prepare yields to a later holder of any size only while that may still wait", async () => {
  const large = ["x", ...repeat(100, (i) => `k${i}`)];
  const rows = [
    ["x", 800, true],
    ["x", 799, false],
    [large, 800, true],
    [large.slice(1), 800, false],
  ];
  for (const [keys, timeMs, yields] of rows) {
    const { locked, commandOf, hold, submit, told } = createQueue();
    locked.add("x");
    hold(commandOf(9, keys), timeMs);
    submit("p", 1, "x");
    assertEquals(await told(), yields ? ["p rejected 10"] : []);
  }
});

Deno.test("a proposed prepare holds its keys and its ticket until its proposal completes", async () => {
  for (const claims of [undefined, new Claims([writing("x")])]) {
    const { queue, locked, commandOf, submit, told } = createQueue();
    const leave = queue.enter(commandOf(5, "x"), claims);
    submit("earlier", 4, "x");
    submit("later", 6, "x");
    assertEquals(await told(), ["earlier rejected 6"]);
    leave();
    assertEquals(await told(), ["later"]);
    locked.add("x");
    submit("after", 4, "x");
    assertEquals(await told(), []);
  }
});

Deno.test("a prepare overtakes a waiting one with a later ticket", async () => {
  const { locked, submit, told } = createQueue();
  locked.add("x");
  submit("later", 5, "xy");
  await told();
  submit("earlier", 4, "y");
  assertEquals(await told(), ["earlier"]);
});

Deno.test("a waiter that times out frees its keys for those behind it", async () => {
  const { clock, queue, locked, commandOf, submit, wait, told } = createQueue();
  locked.add("x");
  wait("write", "xy", "xy", { deadlineMs: 100 });
  submit("p", 1, "y");
  const isReserved = (
    key,
  ) => [queue.isReserved(commandOf(1, key)), queue.hasPlainWaiter([reading(key)])];
  assertEquals([isReserved("y"), isReserved("z")], [[true, true], [false, false]]);
  assertEquals([await told(), clock.pendingMs], [[], [50, PREPARE_WAIT_MS_MAX]]);
  await clock.advance(50);
  assertEquals([await told(), clock.pendingMs], [["write rejected", "p"], []]);
});

Deno.test("a waiting read claims a newly met key, behind that key's holder", async () => {
  const { clock, queue, locked, commandOf, hold, submit, wait, told, unlock } = createQueue();
  let rejection;
  locked.add("x");
  wait("read", "xy", "", { reject: (given) => rejection = given });
  hold(commandOf(9, "y"), 2000);
  assertEquals(queue.hasPlainWaiter([reading("y")]), false);
  await unlock("x");
  assertEquals(queue.hasPlainWaiter([reading("y")]), true);
  submit("earlier", 9, "x");
  assertEquals(await told(), ["earlier rejected 10"]);
  await clock.advance(250);
  assertEquals(rejection, busy(["y"]));
  locked.add("z");
  wait("other", "z");
  assertEquals(queue.hasPlainWaiter([reading("x"), reading("y")]), false);
});

Deno.test("waiters are bounded in bytes, and those that are served make room", async () => {
  const { locked, wait, told, unlock } = createQueue();
  for (let round = 0; round < 2; round++) {
    locked.add("x");
    wait("large", "x", "x", { sizeBytes: LOCK_QUEUE_SIZE_BYTES_MAX });
    wait("small", "x");
    assertEquals([await told(), await unlock("x")], [["small rejected"], ["large"]]);
  }
});

Deno.test("a conflict without keys is not queued", async () => {
  const { wait, told } = createQueue();
  wait("write", "x", "x", { attempt: () => busy([]) });
  assertEquals(await told(), ["write rejected"]);
});

Deno.test("a waiter that is rejected while the queue wakes is not served", async () => {
  const { clock, queue, locked, wait, unlock } = createQueue();
  locked.add("x");
  const attempt = () => locked.has("x") ? busy(["x"]) : queue.rejectAll(NOT_LEADER);
  wait("first", "x", "x", { attempt, reject() {} });
  wait("second", "x");
  assertEquals([await unlock("x"), clock.pendingMs], [["second rejected"], []]);
});
