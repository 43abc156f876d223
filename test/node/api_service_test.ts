// Tests of the facade that the frontends call: what it rejects, and where it sends each request.

import { assertEquals, assertThrows } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { ApiService } from "../../src/node/api_service.ts";
import { DISK_FULL, failure, unknownPartition } from "../../src/node/api/errors.ts";
import { NodeMetrics } from "../../src/node/metrics.ts";
import * as READ_KINDS from "../../src/node/routing/read_kinds.ts";
import { decodeEnvelope, RESERVATION_ID_MIN } from "../../src/store/entries/envelope.ts";
import {
  A,
  C,
  CLUSTER_ID,
  createHosted,
  createHosting,
  createMap,
  createMembers,
  createSpies,
  createTopology,
  D,
} from "./fake_members.ts";
import { createVirtualTime } from "./job_harness.ts";
import { createRecord, createWritten, FAILURE, READ_AT } from "./peer/peer_messages.ts";

/** Keys of partition 1, which has a local replica, and of partition 2, which has none. */
const [NEAR, FAR] = ["b", "a"];
const OPTIONS = { forward: "forward", timeoutMs: 1000 };
const LOCAL_READS = { ...OPTIONS, forward: "local-reads" };
const RESERVED = { ...OPTIONS, reservation: { id: RESERVATION_ID_MIN + 7, partitions: [1] } };
const IDEMPOTENCY = {
  kind: "session",
  sessionId: "5".repeat(32),
  sequence: 1,
  acknowledgedThrough: 0,
  fingerprint: new Uint8Array(16),
};
const DELETE = { kind: "delete", key: NEAR };
const WRITTEN = createWritten({ kind: "deleted", revision: 7 });
const FROM_LEADER = { ok: true, ...READ_AT, record: createRecord(NEAR), records: [], count: 0 };
const LOST = failure("timeout", "unknown", "no response");

const createTxn = (then, compares = []) => ({ kind: "txn", compares, then, else: [] });
const createGets = (keys) => keys.map((key) => ({ kind: "get", key }));
const createPut = (sizeBytes) => (
  { kind: "put", key: NEAR, value: new Uint8Array(sizeBytes), contentType: "text/plain" }
);
const nameKind = (kind) => Object.keys(READ_KINDS).find((name) => READ_KINDS[name] === kind);

/** Creates the service of node a. Its router lists requests and responds as `state` says. */
function createApi({ level = NEWEST_LEVEL, hasMap = true, config = {} } = {}) {
  const { scheduler, clock } = createVirtualTime();
  const { calls, spy } = createSpies();
  const state = {
    route: "remote",
    isPaused: false,
    onRead: () => FROM_LEADER,
    onWrite: () => WRITTEN,
  };
  const [reads, writes] = [[], []];
  const local = createHosted(1);
  const found = { ok: true, record: "record", records: ["record"] };
  for (const name of ["readLocal", "itemsLocal", "pageLocal", "readManyLocal", "unchangedLocal"]) {
    local.data[name] = spy(name, found);
  }
  for (const name of ["countRead", "countPage", "countReadMany"]) local.data.load[name] = spy(name);
  const hosted = [createHosted(0), local];
  const hosting = createHosting(hosted);
  const members = createMembers("abcd", { d: { role: "read-replica" } });
  const map = createMap(["abc", "abc", "bc"], { level, members });
  const deps = {
    clock,
    nodeId: A,
    config: { valueSizeBytesMax: 4 * 1024 * 1024, ...config },
    platform: {
      clock,
      random: { float: () => 0.5, bytes: (length) => new Uint8Array(length) },
      process: {},
      http: {},
    },
    wal: {},
    metadata: { record: { nodeId: A, clusterId: CLUSTER_ID, bootNonce: 1 } },
    meters: new NodeMetrics(),
    topology: createTopology(hasMap ? map : undefined),
    transport: { versionOf: () => undefined },
    leaders: { route: () => ({ kind: state.route, http: "b:80" }), leaderOf: () => undefined },
    hosting: Object.assign(hosting, {
      following: hosting.data,
      isPaused: () => state.isPaused,
      pinnedViews: { release: spy("release") },
    }),
    router: {
      read(kind, partition, query, options) {
        reads.push([nameKind(kind), partition, query, options]);
        return Promise.resolve(state.onRead(nameKind(kind), partition));
      },
      write(partition, envelope, isRepeatable) {
        writes.push({ partition, isRepeatable, ...decodeEnvelope(envelope) });
        return Promise.resolve(state.onWrite(partition));
      },
    },
  };
  const api = new ApiService(deps);
  return { api, deps, map, hosted, local, state, reads, writes, calls, spy, scheduler, clock };
}

Deno.test("awaitMap() ends with the map, the timeout or the stop, and leaves no timer", async () => {
  const rows = [
    [({ deps, map }) => deps.topology.offer(map), true, 10],
    [({ api }) => api.announceStop(), false, 10],
    [() => {}, false, 500],
  ];
  for (const [act, hasMap, atMs] of rows) {
    const node = createApi({ hasMap: false });
    const { api, scheduler, clock } = node;
    clock.setTimer(10, () => act(node));
    assertEquals([await scheduler.settle(api.awaitMap(500)), scheduler.nowMs], [hasMap, atMs]);
    const { eventCount } = scheduler;
    await scheduler.runFor(1000);
    assertEquals(scheduler.eventCount, eventCount);
  }
});

Deno.test("a replica's state is offered while it serves, unless it is paused and has a leader", () => {
  const { api, local, state } = createApi();
  local.data.applied = "state";
  const rows = [
    [true, false, "remote", "state"],
    [true, true, "unknown", "state"],
    [true, true, "remote", undefined],
    [false, false, "remote", undefined],
  ];
  for (const [serving, isPaused, route, expected] of rows) {
    local.replica.serving = serving;
    Object.assign(state, { isPaused, route });
    assertEquals(api.applied(1), expected);
  }
});

Deno.test("a write is repeatable only with idempotency, and carries its reservation", async () => {
  const { api, writes } = createApi();
  await api.write(DELETE, undefined, OPTIONS);
  await api.write(DELETE, IDEMPOTENCY, OPTIONS);
  await api.write(DELETE, undefined, RESERVED);
  await api.clear(2, "a", undefined, undefined, OPTIONS);
  assertEquals(
    writes.map((write) => [write.partition, write.isRepeatable, write.idempotency?.sequence]),
    [[1, false, undefined], [1, true, 1], [1, false, undefined], [2, true, 1]],
  );
  assertEquals(writes.map(({ timeMs }) => timeMs), [0, 0, RESERVED.reservation.id, 0]);
  assertEquals(writes[3].command, { kind: "clear", start: "a", end: "" });
});

Deno.test("a range deletion that meets a full idempotency table keeps its deadline", async () => {
  const { api, clock, state } = createApi();
  state.onWrite = () => {
    clock.monotonicMs = () => OPTIONS.timeoutMs;
    return { ok: true, applied: { result: { kind: "idempotency-table-full" } } };
  };
  const { code, outcome } = await api.clear(2, "a", undefined, undefined, OPTIONS);
  assertEquals([code, outcome], ["unavailable", "none"]);
});

Deno.test("a reserved commit with an unknown outcome is resent only with idempotency", async () => {
  for (const [idempotency, count] of [[undefined, 1], [IDEMPOTENCY, 2]]) {
    const { api, state, writes, calls, spy } = createApi();
    state.onWrite = () => LOST;
    api.coordinator.transact = spy("transact", LOST);
    assertEquals(await api.write(DELETE, idempotency, RESERVED), LOST);
    assertEquals(
      await api.transact(createTxn([DELETE]), idempotency, RESERVED),
      LOST,
    );
    assertEquals([writes.length, calls.length], [count, count]);
  }
});

Deno.test("a command that a log entry cannot hold is not sent", async () => {
  const { api, writes } = createApi();
  const tooLong = await api.write({ ...DELETE, key: "k".repeat(70_000) }, undefined, OPTIONS);
  assertEquals([tooLong.code, tooLong.outcome], ["conflict", "none"]);
  assertThrows(
    () => api.write({ ...createPut(1), value: undefined }, undefined, OPTIONS),
    TypeError,
  );
  assertEquals([writes, api.meters.requestsBegun], [[], 0]);
  assertEquals(await api.write(DELETE, undefined, OPTIONS), WRITTEN);
});

Deno.test("a full disk rejects only the writes to partitions that this node leads", async () => {
  const { api, deps, state } = createApi();
  const rows = [[true, "local", DISK_FULL], [true, "remote", WRITTEN], [false, "local", WRITTEN]];
  for (const [diskFull, route, expected] of rows) {
    deps.wal.isExhausted = diskFull;
    state.route = route;
    assertEquals(await api.write(DELETE, undefined, OPTIONS), expected);
    assertEquals(await api.writeBatch([{ command: DELETE }], OPTIONS), [expected]);
  }
});

Deno.test("abandon() sums the aborted prepares of all other partitions", async () => {
  const { api, deps, state, writes } = createApi({ hasMap: false });
  deps.topology.offer(createMap(Array(5).fill("abc")));
  state.onWrite = (partition) =>
    createWritten({ kind: partition === 4 ? "expired" : "abandoned", count: partition });
  assertEquals(await api.abandon(9, OPTIONS), unknownPartition(9));
  assertEquals(await api.abandon(2, OPTIONS), { ok: true, count: 4 });
  assertEquals(writes.map(({ partition }) => partition), [1, 3, 4]);
  state.onWrite = () => FAILURE;
  assertEquals(await api.abandon(2, OPTIONS), FAILURE);
});

Deno.test("revisions are raised everywhere, given a map", async () => {
  const raise = (options) => createApi(options).api.raiseRevisions(500, OPTIONS);
  assertEquals((await raise({ hasMap: false })).code, "unavailable");
  assertEquals(await raise({}), { ok: true });
});

Deno.test("a command for several partitions has no effect only if all reject it", async () => {
  const { api, state } = createApi();
  const rows = [[FAILURE, "none"], [WRITTEN, "unknown"], [LOST, "unknown"]];
  for (const [second, outcome] of rows) {
    state.onWrite = (partition) => partition === 1 ? FAILURE : second;
    assertEquals((await api.raiseRevisions(500, OPTIONS)).outcome, outcome);
  }
});

/** For each kind of read, how to send it, and the calls that a local replica gets. */
const READS = {
  RECORD: [(api, options) => api.read(NEAR, options), "readLocal,countRead"],
  ITEMS: [
    (api, options, pin) => api.readItems({ key: NEAR, ...pin }, options),
    "itemsLocal,countRead",
  ],
  PAGE: [
    (api, options, pin) => api.scanPage(1, { ...pin }, undefined, options),
    "pageLocal,countPage",
  ],
  READ_MANY: [
    (api, options, pin) => api.readMany(1, { keys: [NEAR], ranges: [], ...pin }, options),
    "readManyLocal,countReadMany",
  ],
  VALIDATE: [(api, options) => api.validateReadSet(1, {}, options), "unchangedLocal"],
};

Deno.test("a local read without a usable replica is forwarded to the leader", async () => {
  for (const [kind, [read]] of Object.entries(READS)) {
    const { api, local, reads } = createApi();
    local.replica.admitted = false;
    assertEquals(await read(api, LOCAL_READS), FROM_LEADER);
    assertEquals(reads.map(([kind, , , options]) => [kind, options]), [[kind, OPTIONS]]);
  }
  const { api, reads } = createApi();
  await api.readStale(FAR, {}, { ...OPTIONS, forward: "never" });
  assertEquals(reads, [["RECORD", 2, FAR, { ...OPTIONS, forward: "never" }]]);
});

Deno.test("a read of a snapshot goes to the leader even in local-reads mode", async () => {
  for (const kind of ["ITEMS", "PAGE", "READ_MANY"]) {
    const { api, calls } = createApi();
    assertEquals(await READS[kind][0](api, LOCAL_READS, { snapshotId: "cut" }), FROM_LEADER);
    assertEquals(calls, []);
  }
});

Deno.test("keys that keep changing are read under locks", async () => {
  const { api, state, calls, spy } = createApi();
  const record = createRecord(NEAR);
  const read = (unchanged, response) => {
    state.onRead = () => ({ ...FROM_LEADER, records: [undefined], unchanged });
    api.coordinator.transact = spy("2pc", response);
    return api.readAtomically([NEAR, FAR], OPTIONS);
  };
  assertEquals([(await read(true)).records, calls], [[undefined, undefined], []]);
  const at = { applied: new Map([[1, 4]]), timeMs: 7, timesMs: undefined };
  const result = { kind: "txn", results: [{ kind: "get", revision: 9, record }] };
  assertEquals(await read(false, { ok: true, result, ...at }), {
    ok: true,
    records: [record],
    ...at,
  });
  assertEquals(calls, [["2pc", createTxn(createGets([NEAR, FAR])), undefined, OPTIONS]]);
  for (const response of [LOST, { ok: true, result: { kind: "txn-too-large" } }]) {
    const { code, outcome } = await read(false, response);
    assertEquals([code, outcome], ["unavailable", "none"]);
  }
});

Deno.test("a backup advances partition time, except on a leader that is low on disk", async () => {
  const rows = [[true, "local", 0], [true, "remote", 1], [false, "local", 1]];
  for (const [diskLow, route, writeCount] of rows) {
    const { api, deps, state, writes } = createApi();
    Object.assign(state, { route, onRead: () => FAILURE, onWrite: () => FAILURE });
    deps.wal.diskLow = diskLow;
    await api.freezePartition(1, OPTIONS);
    assertEquals(writes.length, writeCount);
    const { leaderHttp } = await api.freezePartition(2, OPTIONS);
    assertEquals(leaderHttp, route === "remote" ? "b:80" : undefined);
  }
});

Deno.test("nodes can stop if they are outside the quorum or the members' reports allow it", async () => {
  const { api, deps, map, calls, spy } = createApi({ hasMap: false });
  const ok = { stoppable: true, reason: "ok" };
  const stopBlocker = (nodeIds) => nodeIds.has(A) ? "no majority" : undefined;
  deps.reportCollector = { fetchTolerance: spy("fetch", { stopBlocker, view: () => "view" }) };
  assertEquals(await api.stoppable(), { stoppable: false, reason: "loading its data" });
  deps.metadata.record.clusterId = "";
  assertEquals([await api.stoppable(), await api.tolerance(true)], [ok, undefined]);
  deps.metadata.record.clusterId = CLUSTER_ID;
  deps.topology.offer(map);
  assertEquals([await api.stoppable([D]), calls], [ok, []]);
  assertEquals(await api.stoppable([C, D]), ok);
  assertEquals(await api.stoppable(), { stoppable: false, reason: "no majority" });
  assertEquals(await api.tolerance(false), "view");
  assertEquals(calls.map(([, probesDisks]) => probesDisks), [true, true, false]);
});
