// Tests how `ReportCollector` polls peers for reports while a dashboard is open, including restarts and
// stale reports.

import { assert, assertEquals } from "@std/assert";
import { encodeJsonResponse, openRequest } from "../../src/node/peer/peer_codec.ts";
import { EventLog } from "../../src/node/report/event_log.ts";
import type { NodeReport } from "../../src/node/report/node_report.ts";
import { ReportCollector } from "../../src/node/report/report_collector.ts";
import type { CallResult } from "../../src/transport/mod.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

function reportOf(boots: number, more: Partial<NodeReport> = {}): NodeReport {
  const lists = { happenings: [], replicas: [], sends: [] };
  return { boots, uptimeMs: 5, changes: 0, ...lists, ...more } as Partial<NodeReport> as NodeReport;
}

function rig() {
  const clock = new VirtualClock();
  const requested: { to: string; boots: number; change: number }[] = [];
  const state = {
    up: new Set(["b", "c"]),
    members: ["a", "b", "c"],
    response: (_: string): NodeReport | Record<string, unknown> => reportOf(1),
  };
  const overview = new ReportCollector({
    clock,
    eventLog: new EventLog(clock),
    nodeId: "a",
    topology: {
      get map() {
        return { members: state.members.map((nodeId) => ({ nodeId })) };
      },
    },
    transport: {
      isUp: (nodeId) => state.up.has(nodeId),
      request: (to, body) => {
        const { reader } = openRequest(body);
        requested.push({ to, boots: reader.f64(), change: reader.f64() });
        const result: CallResult = {
          kind: "responded",
          body: encodeJsonResponse(state.response(to)),
        };
        return Promise.resolve(result);
      },
    },
    report: () => reportOf(3),
  });
  const pass = async (ms: number) => {
    for (let i = 0; i < ms / 50; i++) {
      clock.advanceSync(50);
      overview.tick();
      await Promise.resolve().then(() => {}).then(() => {});
    }
  };
  return { clock, overview, asked: requested, state, pass };
}

Deno.test("Overview polls each reachable member once per second, and only while it has subscribers", async () => {
  const { overview, asked, pass } = rig();
  await pass(5000);
  assertEquals(asked.length, 0);
  const stop = overview.follow(() => {});
  await pass(5000);
  const count = asked.length;
  assert(count >= 8 && count <= 12, String(count));
  assertEquals([...overview.reports().keys()].sort(), ["a", "b", "c"]);
  stop();
  await pass(5000);
  assertEquals(asked.length, count);
  assertEquals([...overview.reports().keys()], ["a"]);
});

Deno.test("Overview notifies subscribers of each change and coalesces the resulting polls", async () => {
  const { overview, asked, pass } = rig();
  let reported = 0;
  const stops = [overview.follow(() => reported++), overview.follow(() => reported++)];
  await pass(100);
  assertEquals(reported, 4, "the first report of each of the two members");
  reported = 0;
  const before = asked.length;
  for (let i = 0; i < 10; i++) overview.changed();
  assertEquals(reported, 20);
  await pass(300);
  assertEquals(asked.length - before, 2, "one poll for each of the two members");
  for (const stop of stops) stop();
  overview.changed();
  assertEquals(reported, 20);
});

Deno.test("Overview reads a peer's events incrementally and starts over after the peer restarts", async () => {
  const { overview, asked, state, pass } = rig();
  state.members = ["a", "b"];
  const event = {
    id: 1,
    change: 4,
    atMs: 10,
    kind: "started",
    nodeId: "b",
    count: 1,
    partitions: [],
  } as const;
  state.response = () => reportOf(1, { changes: 4, happenings: [event] });
  overview.follow(() => {});
  await pass(1500);
  assertEquals(asked.slice(0, 2), [
    { to: "b", boots: 0, change: 0 },
    { to: "b", boots: 1, change: 4 },
  ]);
  assertEquals(overview.happenings(), [event]);
  const reborn = { ...event, atMs: 20 };
  state.response = () => reportOf(2, { changes: 1, happenings: [reborn] });
  await pass(1500);
  assertEquals(overview.happenings(), [reborn]);
});

Deno.test("Overview ages reports, drops those of removed members and ignores error responses", async () => {
  const { overview, state, pass } = rig();
  overview.follow(() => {});
  await pass(1200);
  state.up.delete("b");
  state.members = ["a", "b"];
  await pass(3000);
  const reports = overview.reports();
  assertEquals([...reports.keys()], ["a", "b"]);
  assert(reports.get("b")!.ageMs >= 2000);
  assertEquals(reports.get("a")!.ageMs, 0);
  state.members = ["a", "b", "c"];
  state.response = () => ({ ok: false, code: "internal" });
  await pass(1500);
  assertEquals([...overview.reports().keys()], ["a", "b"]);
});
