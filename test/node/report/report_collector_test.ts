// Tests of the polling of the members' reports, and of what is derived from them.

import { assertEquals } from "@std/assert";
import { CLUSTER_EVENTS_KEPT_MAX } from "../../../src/base/limits.ts";
import { encodeJsonResponse, openRequest } from "../../../src/node/peer/peer_codec.ts";
import { EventLog } from "../../../src/node/report/event_log.ts";
import { REPORT_AGE_MS_MAX, ReportCollector } from "../../../src/node/report/report_collector.ts";
import { drainMicrotasks } from "../../sim/world/clock.ts";
import { A, B, C, changeMap, createMap, createMembers, createTopology } from "../fake_members.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const REPORT = {
  boots: 2,
  uptimeMs: 9,
  replicas: [],
  brokenLinks: [],
  sends: [],
  happenings: [],
  changes: 0,
};

const createEvents = (firstId, length, fields) =>
  Array.from({ length }, (_, i) => ({ id: firstId + i, atMs: firstId + i, ...fields }));

/**
 * Creates the collector of node a. A member responds with the changes to `REPORT` that `reports`
 * has under its ID, which may be a promise, and does not respond without any.
 */
function createCollector(reports = { [B]: {}, [C]: {} }, map = createMap()) {
  const clock = Object.assign(new VirtualClock(), { wallMs: () => 2.5 });
  const eventLog = new EventLog(clock);
  const topology = createTopology(map ?? undefined);
  const down = new Set();
  const requests = [];
  const request = async (to, body, timeoutMs) => {
    const { reader } = openRequest(body);
    requests.push([to[0], reader.f64(), reader.f64(), timeoutMs]);
    const changes = await reports[to];
    if (changes === undefined) return { kind: "not-sent" };
    return { kind: "responded", body: encodeJsonResponse(changes && { ...REPORT, ...changes }) };
  };
  const isUp = (nodeId) => !down.has(nodeId);
  const collector = new ReportCollector({
    clock,
    nodeId: A,
    topology,
    eventLog,
    transport: { request, isUp, isUsable: (nodeId) => nodeId !== A && isUp(nodeId) },
    diskProbe: { isStalled: () => true },
    report: () => ({ ...REPORT, ...reports[A] }),
  });
  /** Ticks at `nowMs`, and returns the names of the members that were asked. */
  const pollAt = async (nowMs) => {
    const before = requests.length;
    clock.nowMs = nowMs;
    collector.tick();
    await drainMicrotasks();
    return requests.slice(before).map(([name]) => name).join("");
  };
  const listKnown = () => [...collector.reports().keys()].map(([name]) => name).join("");
  return { collector, reports, clock, eventLog, topology, down, requests, pollAt, listKnown };
}

Deno.test("a report ages until the next, and is dropped when its member leaves", async () => {
  const { collector, reports, topology, clock, pollAt, listKnown } = createCollector();
  collector.follow(() => {});
  await pollAt(0);
  Object.assign(reports, { [B]: { uptimeMs: 77 }, [C]: undefined });
  await pollAt(1000);
  clock.nowMs = 1500;
  const known = [...collector.reports().values()].map((
    { report, ageMs },
  ) => [report.uptimeMs, ageMs]);
  assertEquals(known, [[9, 0], [77, 500], [9, 1500]]);
  changeMap(topology, { members: createMembers("ab") });
  await pollAt(2000);
  assertEquals(listKnown(), "ab");
});

Deno.test("a response that is not a complete report is ignored", async () => {
  const wrongs = [null, { uptimeMs: "9" }, { replicas: 1 }, { sends: 1 }, { happenings: [null] }];
  for (const wrong of wrongs) {
    const { collector, pollAt, listKnown } = createCollector({ [B]: wrong, [C]: {} });
    collector.follow(() => {});
    await pollAt(0);
    assertEquals(listKnown(), "ac");
  }
});

Deno.test("events are fetched incrementally, merged by time, and dropped at a restart", async () => {
  const { collector, reports, eventLog, pollAt } = createCollector({});
  const pollTimes = async (nowMs, report) => {
    reports[B] = report;
    await pollAt(nowMs);
    return collector.happenings().map(({ atMs }) => atMs);
  };
  eventLog.note("started", A);
  collector.follow(() => {});
  assertEquals(await pollTimes(0, { happenings: createEvents(1, 2), changes: 6 }), [1, 2, 2.5]);
  assertEquals(await pollTimes(1000, { happenings: createEvents(2, 2) }), [1, 2, 2.5, 3]);
  assertEquals(await pollTimes(2000, { boots: 3, happenings: createEvents(4, 1) }), [2.5, 4]);
});

Deno.test("only a member's latest events are kept", async () => {
  const happenings = createEvents(1, CLUSTER_EVENTS_KEPT_MAX + 1);
  happenings[0].atMs = Number.MAX_SAFE_INTEGER;
  const { collector, pollAt } = createCollector({ [B]: { happenings } });
  collector.follow(() => {});
  await pollAt(0);
  assertEquals(collector.happenings(), happenings.slice(1));
});

Deno.test("a peer gets the events after its position, or all of them after a restart", () => {
  const { collector, eventLog } = createCollector();
  for (const kind of ["started", "disk-low", "dead"]) eventLog.note(kind, A);
  const kindsFor = (boots) => collector.reportFor(boots, 1).happenings.map(({ kind }) => kind);
  assertEquals([kindsFor(2), kindsFor(1)], [["disk-low"], ["started", "disk-low"]]);
});

Deno.test("the recent tolerance ignores old reports and unreachable members", async () => {
  const { collector, clock, down, pollAt } = createCollector();
  collector.follow(() => {});
  await pollAt(0);
  down.add(C);
  const silentAt = (nowMs) => {
    clock.nowMs = nowMs;
    return collector.recentTolerance().view().silent;
  };
  assertEquals([silentAt(REPORT_AGE_MS_MAX), silentAt(REPORT_AGE_MS_MAX + 1)], [["c"], ["b", "c"]]);
  assertEquals(createCollector({}, null).collector.recentTolerance(), undefined);
});

Deno.test("leaders' sizes come from recent reports of leaders that state them", async () => {
  const replicas = [
    { partition: 1, role: "leader", dataBytes: 50 },
    { partition: 2, role: "voter", dataBytes: 60 },
    { partition: 3, role: "leader" },
  ];
  const { collector, clock, pollAt } = createCollector({ [B]: { replicas } });
  collector.follow(() => {});
  await pollAt(0);
  clock.nowMs = REPORT_AGE_MS_MAX;
  assertEquals([...collector.listLeaderSizes()], [[1, 50]]);
  clock.nowMs++;
  assertEquals([...collector.listLeaderSizes()], []);
});

Deno.test("a silent member has no room", async () => {
  const replicas = [{ partition: 1, keys: 2, dataBytes: 900 }];
  const reports = {
    [A]: { diskRoomBytes: 10_000, replicas },
    [B]: { diskRoomBytes: 10_000, memoryRoomBytes: 31, tiering: { state: "on" } },
  };
  const capacity = await createCollector(reports, createMap(["abc", "a"])).collector
    .fetchCapacity();
  const lacks = [B, C].map((id) => capacity.findRoom(id, new Set()).findLack(1, "tolerable"));
  assertEquals(lacks.map((lack) => lack?.missingBytes), [1, 900]);
});
