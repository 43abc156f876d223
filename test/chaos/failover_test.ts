// Tests that a run observes a failover and a recovery, and names anomalies by their evidence.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { focusOnAnomaly, summarizeAnomalies } from "../../chaos/check/anomalies.ts";
import { checkMajorityService } from "../../chaos/check/availability.ts";
import { checkRun } from "../../chaos/check/check.ts";
import { awaitFailover } from "../../chaos/nemeses/failover.ts";
import { runNemeses } from "../../chaos/nemeses/schedule.ts";
import { findLeader } from "../../chaos/nemeses/targets.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import { describeRefusals, probeService } from "../../chaos/check/recovery.ts";
import { until } from "../../chaos/base/sleep.ts";
import type { Fault, Nemesis, System, SystemNode } from "../../chaos/types.ts";
import { Clients } from "../../chaos/workloads/clients.ts";
import { findWorkload } from "../../chaos/workloads/mod.ts";
import { Recorder } from "../../chaos/workloads/recorder.ts";
import type { Outcome, RecordedCall } from "../../chaos/workloads/types.ts";

const NAMES = ["n1", "n2", "n3"];
const NODES = NAMES.map((name) => ({ name }) as SystemNode);

/** Builds sequential calls, 100 ms apart. A call without an output fails. */
function callsOf(...steps: [node: string, kind: string, input: object, output?: object][]) {
  return steps.map(([node, kind, input, output], i) => ({
    ...{ process: i, node, kind, input, call: 2 * i, return: 2 * i + 1, attempts: 1 },
    ...{ atMs: 100 * i, doneMs: 100 * i + 1 },
    outcome: output === undefined ? { type: "fail", error: "503" } : { type: "ok", output },
  })) as RecordedCall[];
}

function start(workload: string) {
  return findWorkload(workload).start({
    ...{ keys: 1, nodes: () => NODES, random: seededRandom(1), now: () => 0 },
    ...{ promisesApplied: false, hasIdempotency: false },
  });
}

Deno.test("a client leaves a slow call open and continues as a new process", async () => {
  const recorder = new Recorder(() => 0, () => {});
  const stuck = Promise.withResolvers<Outcome>();
  const stopped = () => recorder.calls.length >= 2;
  const driven = new Clients(
    {
      ...{ nodes: () => NODES, concurrency: 1, rate: 1000, habit: "move", random: seededRandom(1) },
      ...{ runId: "", interrupted: () => false, leader: () => undefined },
    },
    { next: () => ({ kind: "write", input: {}, perform: () => stuck.promise }), after: () => [] },
    recorder,
  ).drive(stopped);
  await until("a second call starts", 20_000, stopped);
  stuck.resolve({ type: "ok", output: null });
  await driven;
  const [first, second] = recorder.calls;
  assert(first!.process !== second!.process && first!.node !== second!.node);
  assertEquals(recorder.counts.ok, 2);
});

Deno.test("only a write that another node acknowledges during the fault is a failover", async () => {
  const put = { f: "put" };
  const calls = callsOf(
    ["n2", "write", put, {}],
    ["n1", "write", put, {}],
    ["n2", "read", { f: "get" }, {}],
    ["n2", "cas", put, { status: 412 }],
    ["n2", "write", put],
    ["n3", "write", put, {}],
  );
  const observe = (some: RecordedCall[], isStopped: boolean) =>
    awaitFailover("n1", 50, 0, {
      ...{ calls: some, now: () => 1000, stopped: () => isStopped, stillLeads: () => false },
    });
  assertEquals((await observe(calls.slice(0, -1), false))?.isObserved, false);
  assertEquals(await observe(calls, true), { isObserved: true, hasStalled: true, tookMs: 451 });
});

Deno.test("a successor that has been elected in time is waited for", async () => {
  for (const isElected of [true, false]) {
    const calls: RecordedCall[] = [];
    // The first wait is over at once.
    const failover = awaitFailover("n1", 0, 60_000, {
      ...{ calls, now: () => 60_000, stopped: () => calls.length > 0 },
      ...{ stillLeads: () => false, hasSuccessor: () => isElected },
    });
    setTimeout(() => calls.push(...callsOf(["n2", "write", { f: "put" }, {}])));
    assertEquals((await failover)?.isObserved, isElected);
    await until("the write is acknowledged", 20_000, () => calls.length > 0);
  }
});

Deno.test("without a reported leader, the nodes are taken in turn until writes stall", async () => {
  const nemesis: Nemesis = {
    ...{ name: "depose", summary: "", needs: [], layer: "nodes" },
    pace: { quietMs: [0, 0], faultMs: [0, 0] },
    async inject(arena) {
      const deposed = await findLeader(arena);
      const verify = () => ({ bit: true, detail: "" });
      return { targets: [deposed.node.name], detail: "", deposed, verify, heal() {} };
    },
  };
  let isOver = false;
  const faults = await runNemeses({
    nemeses: [nemesis],
    system: { nodes: NODES, leader: () => Promise.resolve(undefined) } as unknown as System,
    random: seededRandom(1),
    isSequential: true,
    awaitFailover: ({ node }) =>
      Promise.resolve({ isObserved: true, hasStalled: node.name === "n2" }),
    onTurnEnd: () => isOver = true,
    stopped: () => isOver,
  });
  assertEquals(faults.map(({ targets, failover }) => [...targets, failover]), [
    ["n1", true],
    ["n2", true],
  ]);
  assertStringIncludes(faults[0]!.detail, "taken in turn");
});

Deno.test("a node that serves reads but no writes has not recovered", async () => {
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    ({ method, url }) =>
      Response.json({}, { status: method === "PUT" && url.endsWith("n2") ? 503 : 200 }),
  );
  const nodes = NAMES.map((name) =>
    ({ name, http: `127.0.0.1:${server.addr.port}` }) as SystemNode
  );
  const violations = describeRefusals(await probeService(nodes, 3, 0, () => false), 20_000);
  assertEquals(violations.map(({ message }) => message), [
    "n2 served no write (503), although there had been no fault for 20 s",
  ]);
});

Deno.test("a node must serve if it reaches a majority through one other node", () => {
  const calls = callsOf(["n1", "read", {}], ["n2", "read", {}, {}]);
  const violations = (atMs: number, ...targets: string[]) => {
    const fault = { kind: "partition", targets, atMs, untilMs: 9000 } as unknown as Fault;
    return checkMajorityService(calls, NAMES, [fault], 1).violations.length;
  };
  assertEquals(violations(-9000, "n1>n2", "n2>n1"), 1);
  assertEquals(violations(-9000, "n1>n2", "n3>n1"), 0);
  assertEquals(violations(-100, "n1>n2", "n2>n1"), 0);
});

Deno.test("the headline is the proven loss, and the counterexample shows its calls", async () => {
  const put = (key: string) => ["n1", "write", { f: "put", key, value: 1 }, {}] as const;
  const miss = (node: string, key: string) =>
    [node, "read", { f: "get", key }, { status: 404 }] as const;
  const calls = callsOf(
    [...put("a")],
    [...miss("n2", "a")],
    [...put("b")],
    [...miss("n2", "b")],
    [...miss("n3", "b")],
  );
  const checked = await checkRun(start("register"), { calls, faults: [], elections: [] }, false);
  const judgement = focusOnAnomaly({ ...checked, finalFrom: 6 }, calls);
  const { headline, calls: cited } = summarizeAnomalies(judgement, calls, [])!;
  assertStringIncludes(headline, "Lost write: put b=1");
  assertEquals(
    judgement.verdict!.counterexample!.operations.map((id) => judgement.operations[id]!.call),
    cited,
  );
  const unproven = summarizeAnomalies({ ...checked, finalFrom: Infinity }, calls, [])!;
  assertEquals(Object.keys(unproven.counts), ["stale read"]);
});

Deno.test("one wrong clock does not excuse an early expiry, and two are a waived check", () => {
  const calls = callsOf(
    ["n3", "lease", { f: "put", key: "t1", value: 1, ttl: 1000 }, { status: 201 }],
    ["n3", "read", { f: "get", key: "t1" }, { status: 404 }],
  );
  const elections = [-50, 50].map((atMs, term) => ({ atMs, partition: "1", term, leader: "n3" }));
  const check = (...targets: string[]) => {
    const faults = [{ kind: "clock-jump", targets, atMs: -900, untilMs: 900 } as unknown as Fault];
    const [run, evidence] = [start("ttl"), { calls, faults, elections }];
    return [
      run.violations!(evidence).map(({ anomaly }) => anomaly),
      Object.values(run.waived!(evidence)),
    ];
  };
  assertEquals([check("n3"), check("n2", "n3")], [[["early expiry"], []], [[], [1]]]);
});

Deno.test("clients send only reads to a node that a nemesis has marked", async () => {
  const recorder = new Recorder(() => 0, () => {});
  const call = (kind: string) => ({
    ...{ kind, input: {} },
    perform: () => Promise.resolve<Outcome>({ type: "ok", output: null }),
  });
  await new Clients(
    {
      ...{ nodes: () => NODES, concurrency: 3, rate: 1e6, habit: "move", random: seededRandom(1) },
      ...{ runId: "", interrupted: () => false, leader: () => undefined },
      readOnly: new Set(["n2"]),
    },
    { next: () => call("write"), read: () => call("read"), after: () => [] },
    recorder,
  ).drive(() => recorder.calls.length >= 40);
  const seen = new Set(recorder.calls.map(({ node, kind }) => `${node} ${kind}`));
  assertEquals([...seen].sort(), ["n1 write", "n2 read", "n3 write"]);
});
