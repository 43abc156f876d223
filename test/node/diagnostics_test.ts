// Tests a node's diagnostics for operators: slow requests, elections, warnings, events and hashes.

import { assertEquals } from "@std/assert";
import { stateHashes } from "../../src/node/hosting/state_hashes.ts";
import { recordMapEvents } from "../../src/node/report/map_events.ts";
import { healthWarnings } from "../../src/node/report/readiness.ts";
import { SlowRequests } from "../../src/node/report/slow_requests.ts";
import { createFieldLog, createVirtualTime } from "./job_harness.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

/** Creates the log at time 100, on a node that leads partition 1 and follows partition 2. */
function createSlowLog(slowMs?: number) {
  const clock = new VirtualClock();
  clock.nowMs = 100;
  const { log, lines } = createFieldLog();
  const batch = { appendedMs: 11.26, durableMs: 31.26, committedMs: 41.26, appliedMs: 91.26 };
  const batches = new Map([
    [4, { ...batch, appendedMs: 2 }],
    [5, batch],
    [6, {
      ...batch,
      durableMs: NaN,
    }],
  ]);
  const times = {
    findBatch: (index: number) => batches.get(index),
    longestRoundMs: (fromMs) => fromMs === 10 ? 7.04 : undefined,
  };
  const hosted = [
    { kind: "damaged" },
    { kind: "data", replica: { term: 3, isLeader: true, times } },
    { kind: "data", replica: { term: 4, isLeader: false, times } },
  ];
  const hosting = {
    get: (partition: number) => hosted[partition],
    data: () => ({ data: { store: { revisionOffset: 1000 } } }),
  };
  return { slow: new SlowRequests(clock as never, log, hosting as never, slowMs), clock, lines };
}

Deno.test("a slow request's line has the breakdown that this node knows", () => {
  const known = { ledHere: true, queueMs: 1.3, replicationMs: 30, applyMs: 50, answerMs: 8.7 };
  const rows = [
    [undefined, undefined, {}],
    [0, 1005, { partition: 0, spent: { ledHere: false } }],
    [9, 1005, { partition: 9, spent: { ledHere: false } }],
    [2, 1005, { partition: 2, term: 4, spent: { ledHere: false } }],
    [1, "read", { partition: 1, term: 3, spent: { ledHere: true, readIndexMs: 7 } }],
    [1, undefined, { partition: 1, term: 3, spent: { ledHere: true } }],
    [1, 1004, { partition: 1, term: 3, spent: { ledHere: true } }],
    [1, 1005, { partition: 1, term: 3, spent: { ...known, fsyncMs: 20 } }],
    [1, 1006, { partition: 1, term: 3, spent: known }],
  ] as const;
  for (const [partition, index, fields] of rows) {
    const { slow, lines } = createSlowLog();
    slow.record({ operation: "put", partition, index, startedMs: 10 });
    assertEquals(lines, [{ event: "request.slow", operation: "put", durationMs: 90, ...fields }]);
  }
});

Deno.test("each degradation has its own health warning", () => {
  const warn = (state: object, count = 0, leaderlessMs = 1000) => {
    const hosting = {
      isPaused: () => false,
      all: () => Array.from({ length: count }, (_, partition) => ({ partition })),
      tiering: { valueStore: { stats: () => ({ damagedFiles: 0, ...state }) } },
    };
    const elections = { leaderlessMs: () => leaderlessMs };
    return healthWarnings(state as never, state as never, hosting as never, elections as never);
  };
  const states = [{ diskLow: true }, { isFull: true }, { damagedFiles: 1 }, { diskSlow: true }];
  assertEquals(
    states.map((state) => warn(state).map(({ code }) => code).join()),
    ["disk-full", "memory-full", "value-damaged", "disk-slow"],
  );
  assertEquals(warn({}, 1, 999), []);
  const detail = "no leader of partition 0, 1, 2, 3, 4, 5, 6, 7";
  assertEquals(warn({}, 8), [{ code: "no-leader", detail }]);
  assertEquals(warn({}, 9)[0].detail, `${detail} and 1 more`);
});

Deno.test("changes of members and of data partitions' moves become events", () => {
  const list = (before: object, after: object) => {
    const events: string[] = [];
    const eventLog = { note: (kind: string, nodeId: string) => events.push(`${kind} ${nodeId}`) };
    recordMapEvents(eventLog as never, before as never, after as never);
    return events.join();
  };
  const [a, b] = ["a", "b"].map((nodeId, i) => ({ nodeId, replicaId: i + 1, state: "active" }));
  const withMembers = (...members: object[]) => ({ members, partitions: [] });
  assertEquals(list(withMembers(), withMembers(a)), "");
  assertEquals(list(withMembers(a), withMembers(b)), "joined b,left a");
  assertEquals(list(withMembers(a, b), withMembers(a, { ...b, state: "leaving" })), "leaving b");
  const withMove = (holder: object, beganEpoch?: number, adding = [b]) => {
    const move = beganEpoch === undefined ? undefined : { beganEpoch, adding, removing: [a] };
    const partitions = [0, 1].map((partition) => ({ partition, replicas: [holder], move }));
    return { members: [a], partitions };
  };
  assertEquals(list(withMembers(a), withMove(a, 5)), "");
  assertEquals(list(withMove(a), withMove(a, 5)), "move-began b");
  assertEquals(list(withMove(a), withMove(a, 5, [])), "move-began a");
  assertEquals(list(withMove(a, 5), withMove(a, 5)), "");
  assertEquals(list(withMove(a, 5), withMove(b)), "move-done b");
  assertEquals(list(withMove(a, 5), withMove(a, 6)), "move-cancelled b,move-began b");
});

Deno.test("state hashes skip damaged replicas and wait for the requested index", async () => {
  const { scheduler, clock } = createVirtualTime();
  const meta = { serving: true, appliedIndex: 3 };
  const hosted = [
    { kind: "meta", partition: 0, replica: meta, machine: { stateHash: () => "m" } },
    { kind: "damaged", partition: 1 },
    {
      kind: "data",
      partition: 2,
      replica: { serving: true, appliedIndex: 8 },
      data: { appliedIndex: 108 },
      machine: { stateHashSteps: () => {} },
      tier: { fetchSteps: () => ({ next: () => ({ done: true, value: "d" }) }) },
    },
  ];
  const hosting = { all: () => hosted.toReversed(), get: (partition: number) => hosted[partition] };
  const hash = async (partition?: number, applied = 0) => {
    const query = partition === undefined ? undefined : { partition, applied };
    const sources = { nodeId: "a", clock, hosting } as never;
    const options = { forward: "forward", timeoutMs: 100 } as const;
    const response = await scheduler.settle(stateHashes(sources, query, options));
    return response.ok ? response.partitions.map((one) => one.hash + one.applied) : response.code;
  };
  assertEquals(
    [await hash(), await hash(1), await hash(9)],
    [["m3", "d108"], "conflict", "conflict"],
  );
  assertEquals([await hash(0, 4), scheduler.nowMs], ["unavailable", 100]);
  clock.setTimer(50, () => meta.appliedIndex = 4);
  assertEquals(await hash(0, 4), ["m4"]);
  meta.serving = false;
  assertEquals(await hash(0), "unavailable");
});
