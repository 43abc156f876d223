// Tests of the order in which a partition's leader serves prepares, reads and writes that wait for
// locks.

import { assert, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { LOCK_QUEUE_WAITERS_MAX } from "../../src/base/limits.ts";
import { ClusterClock } from "../../src/transport/cluster_clock.ts";
import { DataPartition } from "../../src/node/hosting/data_partition.ts";
import { PinnedViews } from "../../src/node/hosting/pinned_views.ts";
import { allowLockWait, encodeEnvelope, StoreMachine, txnLimits } from "../../src/store/mod.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/clock.ts";
import { put } from "../store/support.ts";
import { NO_COLD_VALUES } from "./no_cold_values.ts";

/** Returns a leader whose proposals are applied after 1 ms, and the responses that it has sent. */
function rig() {
  const scheduler = new Scheduler();
  const clock = new SimClock(new Incarnation(scheduler, "a"));
  const machine = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL);
  const replica = {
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
  const partition = new DataPartition(
    replica,
    machine,
    clock,
    new ClusterClock(clock, new Map()),
    () => NEWEST_LEVEL,
    () => {},
    views,
    NO_COLD_VALUES,
  );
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
    partition.write(envelope, 1e6, done);
  };
  const attempt = (node) => ({ node, boot: 1, number: 1 });
  const txn = (keys) => {
    const then = [...keys].map((key) => put(key));
    return { kind: "txn", compares: [], then, else: [], limits: txnLimits() };
  };
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
  const prepare = (name, ticket, keys) => {
    const head = { kind: "prepare", attempt: attempt(name), participants: [1, 2], allowance };
    send({ ...head, ticket, txn: txn(keys) }, tell(name));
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
  assertEquals(await run(), ["new busy", "old"]);
});

Deno.test("reads and writes go before waiting prepares", async () => {
  const { partition, tell, prepare, write, commit, run } = rig();
  prepare("holder", 1, "x");
  await run();
  prepare("next", 2, "x");
  write("write", "x");
  write("impatient", "x", false);
  partition.read("x", 1e6, tell("read"));
  partition.readMany({ keys: ["x"], ranges: [] }, 1e6, tell("multi-get"));
  partition.readMany({ keys: ["x"], ranges: [], failsFast: true }, 1e6, tell("group"));
  assertEquals(await run(), ["impatient busy", "group busy"]);
  assertEquals(await commit("holder"), ["read", "multi-get", "write", "next"]);
});

for (const ticket of [1000, undefined]) {
  Deno.test(`a waiting write reserves its free keys against a prepare with ticket ${ticket}`, async () => {
    const { prepare, write, commit, run } = rig();
    prepare("holder", 1, "x");
    await run();
    write("write", "xy");
    prepare("next", ticket, "y");
    assertEquals(await run(), ticket ? [] : ["next busy"]);
    assertEquals(await commit("holder"), ticket ? ["write", "next"] : ["write"]);
  });
}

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

Deno.test("waiters are bounded in time and number, and prepares cannot crowd out writes", async () => {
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
});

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
  partition.readMany(
    { keys: ["x"], ranges: [], inPlace: true, failsFast: true },
    1e6,
    tell("read"),
  );
  assertEquals([await run(), released], [["read busy"], 1]);
});
