// Tests of the faults, calls and checks that let a short run find and name a bug.

import { assert, assertEquals } from "@std/assert";
import {
  focusOnAnomaly,
  hasNamedAnomaly,
  summarizeAnomalies,
} from "../../chaos/check/anomalies.ts";
import { type CheckResult, checkRun } from "../../chaos/check/check.ts";
import { checkFailover } from "../../chaos/check/coverage_checks.ts";
import { findNemeses } from "../../chaos/nemeses/mod.ts";
import { CheckThread } from "../../chaos/check/check_thread.ts";
import { untilViolation } from "../../chaos/check/online_check.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import type { Fault, System, SystemNode } from "../../chaos/types.ts";
import { findWorkload } from "../../chaos/workloads/mod.ts";
import { txnOutput } from "../../chaos/workloads/txn_calls.ts";
import type { RecordedCall } from "../../chaos/workloads/types.ts";

const SETTINGS = { keys: 2, promisesApplied: false, hasIdempotency: false };

function start(workload: string) {
  return findWorkload(workload)
    .start({ ...SETTINGS, nodes: () => [], random: seededRandom(1), now: () => 0 });
}

/** Returns what a nemesis does to a system that n1 leads, from the injection to the heal. */
async function listSteps(nemesis: string): Promise<string[]> {
  const steps: string[] = [];
  const nodes = ["n1", "n2", "n3"].map((name) => ({ name }));
  const system = {
    nodes,
    leader: () => nodes[0],
    kill: ({ name }: SystemNode) => steps.push(`kill ${name}`),
    pause: ({ name }: SystemNode) => steps.push(`pause ${name}`),
    resume: ({ name }: SystemNode) => steps.push(`resume ${name}`),
    restart: ({ name }: SystemNode) => steps.push(`start ${name}`),
    links: {
      counters: () => ({}),
      set: (_: unknown, cut: unknown) => steps.push(cut ? "cut" : "heal"),
    },
    machines: {
      counters: () => ({}),
      steer: ({ name }: SystemNode, { wallOffsetMs = 0 }) => steps.push(`${name} ${wallOffsetMs}`),
    },
  } as unknown as System;
  const fault = await findNemeses([nemesis])[0]!
    .inject({ system, random: seededRandom(1), stopped: () => false });
  steps.push(`await a successor of ${fault!.deposed!.node.name}`);
  await fault!.heal();
  return steps;
}

Deno.test("restart-failover lets the deposed leader meet nodes that have just restarted", async () => {
  assertEquals(await listSteps("restart-failover"), [
    ...["cut", "kill n2", "kill n3", "start n2", "start n3", "await a successor of n1"],
    ...["kill n2", "kill n3", "heal", "start n2", "start n3"],
  ]);
});

Deno.test("pause-failover resumes the deposed leader while it is still cut off", async () => {
  assertEquals(
    await listSteps("pause-failover"),
    ["pause n1", "cut", "await a successor of n1", "resume n1", "heal"],
  );
});

Deno.test("clock-rewind moves the leader's clock only after it is cut off", async () => {
  assertEquals(
    await listSteps("clock-rewind"),
    ["cut", "n1 -60000", "await a successor of n1", "heal", "n1 0"],
  );
});

Deno.test("a system that has had two leaders must fail over, and a fixed primary need not", () => {
  const check = (failover: boolean, ...leaders: string[]) =>
    checkFailover([{ failover } as Fault], leaders, false).map(({ passed }) => passed);
  assertEquals(
    [check(false, "n1", "n1"), check(false, "n1", "n2"), check(true, "n1", "n2")],
    [[], [false], [true]],
  );
});

Deno.test("an odd register is only read while a write to it is in flight", () => {
  const run = start("register");
  const drawWrites = () =>
    Array.from({ length: 100 }, () => run.next(0))
      .filter(({ kind, input }) => kind === "write" && (input as { key: string }).key === "r1");
  const writes = drawWrites();
  assertEquals(writes.length, 1);
  run.saw!(writes[0]!, { type: "ok", output: { status: 201 } });
  assertEquals(drawWrites().length, 1);
});

Deno.test("the key that was written last before a fault is only read from then on", () => {
  const run = start("register");
  const drawWrites = () =>
    Array.from({ length: 50 }, () => run.next(0)).filter(({ kind }) => kind === "write")
      .map(({ input }) => input.key);
  const listKeys = (calls) => calls.map(({ input }) => input.key);
  const last = drawWrites().at(-1);
  run.setAside();
  assert(!drawWrites().includes(last));
  assert(listKeys(run.finalWrites()).includes(last));
});

Deno.test("a second grant of the lock that nobody releases ends a run at once", async () => {
  const run = start("register+mutex");
  const { input } = Array.from({ length: 500 }, () => run.next(0))
    .find(({ input }) => (input as { lock?: string }).lock === "mutex-lasting")!;
  const calls = [0, 9000].map((fromMs, token) => ({
    ...{ workload: "mutex", kind: "hold", input, call: 2 * token, return: 2 * token + 1 },
    outcome: { type: "ok", output: { token, writes: [], fromMs, untilMs: fromMs + 60_000 } },
  })) as unknown as RecordedCall[];
  const glimpse = () => ({ evidence: { calls, faults: [], elections: [] }, settings: SETTINGS });
  let isFound = false;
  const thread = new CheckThread();
  const found = untilViolation(
    "register+mutex",
    run,
    glimpse,
    () => isFound = true,
    () => isFound,
    thread,
  );
  assert(await found.finally(() => thread.close()));
});

/** Returns the headline for successful transactions, given as their inputs and response results. */
async function nameTransactions(...steps: [input: object, results: object[]][]): Promise<string> {
  const calls = steps.map(([fields, results], i) => {
    const input = { f: "txn", group: "txn0", ...fields } as const;
    const output = txnOutput(input, { body: { succeeded: true, results } } as never);
    return {
      process: i,
      kind: "txn",
      call: 2 * i,
      return: 2 * i + 1,
      input,
      outcome: { type: "ok", output },
    };
  }) as unknown as RecordedCall[];
  const result = await checkRun(start("txn"), { calls, faults: [], elections: [] }, false);
  return summarizeAnomalies(result, calls, [])!.headline.split(":")[0]!;
}

Deno.test("a response to another request and a false condition get their own names", async () => {
  const put = (key: string, more = {}): [object, object[]] => [
    { ...more, then: [{ kind: "put", key, value: 1 }] },
    [{ op: "put", created: true }],
  ];
  const get = (named: string): [object, object[]] => [
    { then: [{ kind: "get", key: "b" }] },
    [{ op: "get", revision: 1, record: { key: named, value: 7 } }],
  ];
  assertEquals(await nameTransactions(put("a"), get("a")), "Misdirected read");
  assertEquals(await nameTransactions(put("a"), get("/keys/b")), "Value never written");
  const condition = { if: [{ target: "value", key: "a", operator: "=", value: 0 }] };
  assertEquals(await nameTransactions(put("a"), put("b", condition)), "Ignored condition");
});

Deno.test("a dependency cycle heads a report only if no workload names the cause", () => {
  const result = (anomaly: string, isVague: boolean): CheckResult => ({
    ...{ verdict: undefined, operations: [], workload: anomaly },
    violations: [{ anomaly, isVague, message: "", calls: [] }],
  });
  const [cycle, named] = [result("stale read", true), result("write skew", false)];
  assertEquals([hasNamedAnomaly(cycle, []), hasNamedAnomaly(named, [])], [false, true]);
  assertEquals(focusOnAnomaly({ ...cycle, others: [named] }, []).workload, "write skew");
});
