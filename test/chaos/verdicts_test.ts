// Tests of how a run gets its verdict: coverage checks, the workloads' own checkers, and their
// combination.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { checkCoverage } from "../../chaos/check/coverage_checks.ts";
import { checkRun, checkRunInWorker } from "../../chaos/check/check.ts";
import { decideVerdict } from "../../chaos/check/verdict.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import type { Fault } from "../../chaos/types.ts";
import { findMiscounts } from "../../chaos/workloads/counter.ts";
import { findWorkload } from "../../chaos/workloads/mod.ts";
import { toHistory } from "../../chaos/workloads/module/calls.ts";
import { checkQueue } from "../../chaos/workloads/queue.ts";
import { checkPage } from "../../chaos/workloads/scan.ts";
import type {
  Outcome,
  RecordedCall,
  RecordedRun,
  WorkloadRun,
} from "../../chaos/workloads/types.ts";
import { largeTest } from "../support/scale.ts";

function runOf(workload: string): WorkloadRun {
  return findWorkload(workload).start({
    keys: 2,
    nodes: () => [],
    random: seededRandom(1),
    promisesApplied: true,
    hasIdempotency: true,
    now: () => 0,
  });
}

/** Builds sequential calls, taking `atMs` and `doneMs` from `times`. */
function callsOf(
  steps: readonly (readonly [kind: string, input: unknown, outcome: Outcome])[],
  times: readonly (readonly [atMs: number, doneMs: number])[] = [],
): RecordedCall[] {
  return steps.map(([kind, input, outcome], i) => ({
    process: 0,
    client: 0,
    node: "n1",
    kind,
    input: input as RecordedCall["input"],
    call: 2 * i,
    return: 2 * i + 1,
    atMs: times[i]?.[0] ?? i,
    doneMs: times[i]?.[1] ?? i + 0.5,
    outcome,
    attempts: 1,
  }));
}

async function verdictOf(
  run: WorkloadRun,
  evidence: RecordedRun,
  promisesApplied: boolean,
): Promise<string | undefined> {
  return (await checkRun(run, evidence, promisesApplied)).verdict?.verdict;
}

const ok = (output: unknown, more: object = {}): Outcome =>
  ({ type: "ok", output, ...more }) as Outcome;

const KILL: Fault = {
  kind: "kill",
  targets: ["n1"],
  atMs: 10,
  untilMs: 20,
  bit: false,
  detail: "",
};

Deno.test("a run with too few successes or no effective fault is inconclusive", async () => {
  const calls = callsOf([["read", { f: "get", key: "a" }, ok({ status: 404 })]]);
  const coverage = {
    calls,
    kinds: ["read", "write"],
    faults: [KILL],
    nemeses: ["kill"],
    elections: 1,
    snapshotsSent: 0,
    expect: ["leader-change", "snapshot-sent"] as const,
  };
  const gates = checkCoverage(coverage);
  assertEquals(gates.map(({ passed }) => passed), [false, false, false, false, false]);
  const judgement = await checkRun(runOf("register"), { calls, faults: [], elections: [] }, false);
  assertEquals(judgement.verdict?.verdict, "linearizable");
  const outcome = decideVerdict(judgement, gates, false, undefined);
  assertEquals(outcome.valid, "unknown");
  assertStringIncludes(outcome.reason, "coverage check failed");
});

Deno.test("an interrupted run reports the interruption, not errors during shutdown", async () => {
  const calls = callsOf([["read", { f: "get", key: "a" }, ok({ status: 404 })]]);
  const judgement = await checkRun(runOf("register"), { calls, faults: [], elections: [] }, false);
  assertEquals(decideVerdict(judgement, [], true, "broken pipe"), {
    valid: "unknown",
    reason: "the run was interrupted",
  });
});

Deno.test("a violation takes precedence over interruptions and errors", async () => {
  const calls = callsOf([
    ["write", { f: "put", key: "a", value: 1 }, ok({ status: 201, revision: 3 })],
    ["read", { f: "get", key: "a" }, ok({ status: 404 })],
  ]);
  const judgement = await checkRun(runOf("register"), { calls, faults: [], elections: [] }, false);
  assertEquals(decideVerdict(judgement, [], true, "the disk was full").valid, false);
});

Deno.test("applied indexes that contradict real time are a violation only if the system guarantees them", async () => {
  const calls = callsOf([
    ["write", { f: "put", key: "a", value: 1 }, ok({ status: 201 }, { applied: 9 })],
    ["write", { f: "put", key: "a", value: 2 }, ok({ status: 200 }, { applied: 8 })],
  ]);
  assertEquals(
    await verdictOf(runOf("register"), { calls, faults: [], elections: [] }, false),
    "linearizable",
  );
  assertEquals(
    await verdictOf(runOf("register"), { calls, faults: [], elections: [] }, true),
    "illegal",
  );
});

Deno.test("append: a duplicated element is a violation", async () => {
  const calls = callsOf([
    ["append", { f: "append", key: "a", value: "1 " }, ok(null)],
    ["get", { f: "get", key: "a" }, ok("1 1 ")],
  ]);
  assertEquals(
    await verdictOf(runOf("append"), { calls, faults: [], elections: [] }, false),
    "illegal",
  );
});

Deno.test("bank: a read with the wrong total is reported", () => {
  const results = [90, 120, 100, 100, 100].map((value, i) => ({
    found: true,
    value,
    revision: i + 1,
  }));
  const calls = callsOf([
    ["read", { f: "txn", group: "bank0", then: [] }, ok({ succeeded: true, results })],
  ]);
  const violations = runOf("bank").violations!({ calls, faults: [], elections: [] });
  assertEquals(violations.map(({ message }) => message), [
    "the accounts of bank0 sum to 510 instead of 500",
  ]);
});

Deno.test("ttl: early expiry is a violation, and late expiry is one if there was no recent fault", () => {
  const lease = [
    "lease",
    { f: "put", key: "t", value: 1, ttl: 1000 },
    ok({ status: 201 }),
  ] as const;
  const gone = ["read", { f: "get", key: "t" }, ok({ status: 404 })] as const;
  const there = ["read", { f: "get", key: "t" }, ok({ status: 200, value: 1 })] as const;
  const violations = (
    step: typeof gone | typeof there,
    atMs: number,
    faults: readonly Fault[] = [],
    electedMs: readonly number[] = [],
  ) =>
    runOf("ttl").violations!({
      calls: callsOf([lease, step], [[2100, 2110], [2000 + atMs, 2005 + atMs]]),
      faults,
      elections: electedMs.map((atMs, i) => ({ atMs, partition: `${i}`, term: 2, leader: "n1" })),
    }).length;
  assertEquals(violations(gone, 980), 1);
  assertEquals(violations(gone, 1060), 0, "35 ms early is within the guarantee");
  const clock = (kind: string, ...targets: string[]): Fault => ({
    ...KILL,
    kind,
    targets,
    atMs: 20,
    untilMs: 80,
  });
  assertEquals(violations(gone, 980, [clock("clock-jump", "n1")]), 1);
  assertEquals(violations(gone, 980, [clock("clock-drift", "n1")]), 0);
  assertEquals(violations(gone, 980, [clock("clock-drift", "n1")], [60]), 0);
  // The election may have happened during the drift, or happened in only one of two partitions.
  assertEquals(violations(gone, 980, [clock("clock-drift", "n1")], [90]), 0);
  assertEquals(violations(gone, 980, [clock("clock-drift", "n1")], [1500, 60]), 0);
  assertEquals(violations(gone, 980, [clock("clock-drift", "n1")], [1500, 1600]), 1);
  assertEquals(violations(gone, 500, [clock("clock-jump", "n1"), clock("clock-strobe", "n2")]), 0);
  // Time lost by a leader that was elected with delayed votes is recovered at the next election.
  const stall: Fault = { ...KILL, kind: "stall", atMs: 20, untilMs: 80 };
  assertEquals(violations(gone, 980, [stall], [60]), 1);
  assertEquals(violations(gone, 980, [stall], [60, 2600]), 1);
  const twice = (beforeMs: number) =>
    runOf("ttl").violations!({
      calls: callsOf([lease, gone], [[2100, 2110], [2980, 2985]]),
      faults: [stall],
      elections: [beforeMs, 2600].map((atMs, i) => ({
        atMs,
        partition: "1",
        term: 2 + i,
        leader: "n1",
      })),
    }).length;
  assertEquals([twice(10), twice(60), twice(2090)], [1, 0, 0]);
  assertEquals(violations(there, 1050), 0);
  assertEquals(violations(there, 2500), 1);
  assertEquals(violations(there, 2500, [{ ...KILL, atMs: 2500, untilMs: 2900 }]), 0);
});

Deno.test("ttl: under faults, expiry is late once an acknowledged write shows that time has advanced", () => {
  const put = (key: string, more: object = {}) => ({ f: "put", key, value: 1, ...more });
  const violations = (writtenMs: number, kind = "kill") =>
    runOf("ttl").violations!({
      calls: callsOf(
        [
          ["lease", put("t1", { ttl: 1000 }), ok({ status: 201 })],
          ["lease", put("t2", { ttl: 1000 }), ok({ status: 201 })],
          ["read", { f: "get", key: "t1" }, ok({ status: 200, value: 1 })],
        ],
        [[0, 10], [writtenMs, writtenMs + 5], [4100, 4110]],
      ),
      faults: [{ ...KILL, kind, atMs: 500, untilMs: 3500 }],
      elections: [],
    }).map(({ message }) => message);
  assertEquals(violations(4010), [
    "t1 had a TTL of 1000 ms but still existed 3090 ms after its deadline, " +
    "although a write sent 3000 ms after the deadline had been acknowledged",
  ]);
  assertEquals(violations(900), []);
  assertEquals(violations(4010, "clock-jump"), []);
});

Deno.test("ttl: a system whose leaders renew all TTLs is judged from its last election", () => {
  const violations = (electedMs: number, isRenewedByElections: boolean) =>
    findWorkload("ttl").start({
      ...{ keys: 1, nodes: () => [], random: () => 0, now: () => 0 },
      ...{ promisesApplied: false, hasIdempotency: false },
      leases: { ttlMs: [1000], lateMs: 500, isRenewedByElections },
    }).violations!({
      calls: callsOf(
        [
          ["lease", { f: "put", key: "t", value: 1, ttl: 1000 }, ok({ status: 201 })],
          ["read", { f: "get", key: "t" }, ok({ status: 200, value: 1 })],
        ],
        [[0, 10], [5000, 5010]],
      ),
      faults: [],
      elections: [{ atMs: electedMs, partition: "1", term: 2, leader: "n1" }],
    }).length;
  assertEquals(
    [violations(4000, true), violations(3000, true), violations(4000, false)],
    [0, 1, 1],
  );
});

Deno.test("ttl: a read of a later writer's value is not checked against the original TTL", () => {
  const put = (value: number, more: object) => ({ f: "put", key: "t1", value, ...more });
  const read = (value: number): RecordedCall[] => {
    const calls = callsOf(
      [
        ["lease", put(1, { ttl: 1500 }), ok({ status: 201, revision: 1 })],
        ["take", put(2, { ifNoneMatch: "*" }), ok({ status: 201, revision: 2 })],
        ["read", { f: "get", key: "t1" }, ok({ status: 200, revision: value, value })],
      ],
      [[0, 10], [2901, 2929], [2900, 2930]],
    );
    // The last two calls overlap.
    return [calls[0]!, calls[1]!, { ...calls[2]!, call: calls[1]!.call - 0.5 }];
  };
  const violationsOf = (value: number) =>
    runOf("ttl").violations!({ calls: read(value), faults: [], elections: [] });
  assertEquals(violationsOf(2), []);
  assertEquals(violationsOf(1).length, 1);
});

Deno.test("lock: without applied indexes, guarded writes are ordered by real time", () => {
  const hold = (token: number, sentMs: number) => {
    const output = {
      lock: "lock0",
      token,
      writes: [[0, token, sentMs, sentMs + 5]],
      fromMs: sentMs - 1,
      untilMs: sentMs + 10,
    };
    return ["hold", { f: "hold", lock: "lock0", ttlMs: 1000 }, ok(output)] as const;
  };
  const violationsOf = (...steps: ReturnType<typeof hold>[]) =>
    runOf("lock").conclude!({ calls: callsOf(steps), faults: [], elections: [] }).violations;
  // The client that called first acquired the lock last.
  assertEquals(violationsOf(hold(9, 200), hold(5, 20)), []);
  assertEquals(violationsOf(hold(9, 20), hold(5, 200)).length, 1);
});

Deno.test("scan: a page is expanded into a read of every key in its range", async () => {
  const run = runOf("scan");
  const page = (behind: string | null, keys: readonly string[], cursor: string | null) =>
    [
      "page",
      { f: "scan", reverse: false, behind, cursor: null },
      ok({
        keys: keys.map((key) => ({ key, value: 1, revision: 5 })),
        cursor,
        positions: { 1: 5 },
      }),
    ] as const;
  const put = (key: string) =>
    [
      "put",
      { f: "put", key, value: 1 },
      ok({ status: 201, revision: 5 }, { partition: "1", applied: 5 }),
    ] as const;
  const whole = callsOf([put("scan-3"), page(null, ["scan-3"], null)]);
  const reads = run.operations!(whole).filter(({ input }) => (input as { f: string }).f === "get");
  // The workload scans four times the configured two keys.
  assertEquals(reads.length, 8);
  assert(reads.every(({ applied, partition }) => partition === undefined || applied === 5));
  assertEquals(
    await verdictOf(run, { calls: whole, faults: [], elections: [] }, false),
    "linearizable",
  );
  // This key exists throughout the scan, but no page returns it.
  const missed = callsOf(
    [put("scan-3"), page(null, ["scan-1", "scan-2"], "c"), page("scan-2", [], null)]
      .concat([put("scan-1"), put("scan-2")]),
  );
  assertEquals(
    await verdictOf(run, { calls: missed, faults: [], elections: [] }, false),
    "illegal",
  );
});

Deno.test("scan: a page with misordered or foreign keys is a violation", () => {
  const input = { f: "scan", reverse: false, behind: "scan-2", cursor: null } as const;
  const output = (...keys: string[]) => ({
    keys: keys.map((key) => ({ key, value: 1, revision: 1 })),
    cursor: null,
    positions: {},
  });
  assertEquals(checkPage(input, output("scan-3", "scan-4")), undefined);
  assert(checkPage(input, output("scan-2")) !== undefined);
  assert(checkPage(input, output("scan-4", "scan-3")) !== undefined);
  assert(checkPage(input, output("other")) !== undefined);
  assertEquals(
    checkPage({ ...input, reverse: true, behind: null }, output("scan-4", "scan-3")),
    undefined,
  );
});

largeTest(
  "the checker finds the same counterexample in a worker, and worker errors are reported",
  async () => {
    const calls = callsOf([
      ["write", { f: "put", key: "a", value: 1 }, ok({ status: 201, revision: 3 })],
      ["read", { f: "get", key: "a" }, ok({ status: 404 })],
    ]);
    const evidence = { calls, faults: [], elections: [] };
    const here = await checkRun(runOf("register"), evidence, false);
    const there = await checkRunInWorker(
      runOf("register"),
      evidence,
      false,
      "register",
      () => false,
    );
    const { counterexample } = there.verdict!;
    assertEquals(counterexample, here.verdict!.counterexample);
    const failed = await checkRunInWorker(
      runOf("register"),
      evidence,
      false,
      "no such",
      () => false,
    );
    assertStringIncludes(failed.problem ?? "", "the checker's worker failed");
  },
);

Deno.test("predicate: two purchases of the last ticket are a violation", async () => {
  const check = (found: number[], final: number[]) => {
    const calls = callsOf([
      ["buy", { f: "buy", group: "shop0", value: 1 }, ok([])],
      ["buy", { f: "buy", group: "shop0", value: 2 }, ok([1])],
      ["buy", { f: "buy", group: "shop0", value: 3 }, ok(found)],
      ["read", { f: "read", group: "shop0" }, ok(final)],
    ]);
    return checkRun(runOf("predicate"), { calls, faults: [], elections: [] }, false);
  };
  const [legal, illegal] = [await check([1, 2], [1, 2]), await check([1], [1, 2, 3])];
  assertEquals([legal.verdict?.verdict, legal.violations], ["linearizable", []]);
  assertEquals([illegal.verdict?.verdict, illegal.violations[0]?.anomaly], ["illegal", "phantom"]);
});

Deno.test("list-append: a read that misses a completed append is a violation", async () => {
  const append = [["append", "{list0}l0", 1]];
  const read = [["r", "{list0}l0", null]];
  const saw = (list: number[]) => ok([["r", "{list0}l0", list]]);
  const input = (value: unknown) => ({ f: "txn", group: "list0", value });
  const checked = (last: number[]) => {
    const calls = callsOf([
      ["append", input(append), ok(append)],
      ["read", input(read), saw([1])],
      ["read", input(read), { type: "info", error: "no answer in time" }],
      ["read", input(read), saw(last)],
    ]);
    return checkRun(runOf("list-append"), { calls, faults: [], elections: [] }, false);
  };
  assertEquals((await checked([1])).violations, []);
  const { violations, verdict } = await checked([]);
  assertEquals(verdict?.verdict, "linearizable");
  assertEquals(violations.length, 1);
  assertStringIncludes(violations[0]!.message, "G-single-item-realtime: ");
  assertStringIncludes(violations[0]!.message, "missed the 1 that T2 appended");
  assertEquals(violations[0]!.calls, [6, 0]);
});

/** Builds a call of a separate client that spans the given history positions. */
function spanning(
  [call, returned]: readonly [number, number],
  input: unknown,
  outcome: Outcome,
): RecordedCall {
  const [recorded] = callsOf([["txn", input, outcome]]);
  return { ...recorded!, process: call, client: call, call, return: returned };
}

const absentThenPut = (absent: string, key: string, value: number) => ({
  f: "txn",
  group: "g",
  if: [{ target: "exists", key: absent, exists: false }],
  then: [{ kind: "put", key, value }],
  else: [{ kind: "get", key: absent }],
});

Deno.test("txn: write skew is reported as a G2-item cycle", async () => {
  const done = ok({ succeeded: true, results: [{ created: true }] });
  const calls = [
    spanning([0, 10], absentThenPut("x", "y", 1), done),
    spanning([1, 11], absentThenPut("y", "x", 2), done),
    spanning([12, 13], { f: "get", key: "x", group: "g" }, ok({ status: 200, value: 2 })),
    spanning([14, 15], { f: "get", key: "y", group: "g" }, ok({ status: 200, value: 1 })),
  ];
  const evidence = { calls, faults: [], elections: [] };
  const { violations } = await checkRun(runOf("txn"), evidence, false);
  assertStringIncludes(violations[0]!.message, "G2-item");
  assertEquals(new Set(violations[0]!.calls), new Set([0, 1]));
  // In a serial order, the second transaction sees the first and takes its `else` branch.
  const legal = calls.with(
    1,
    spanning(
      [1, 11],
      absentThenPut("y", "x", 2),
      ok({
        succeeded: false,
        results: [{ found: true, value: 1, revision: 5 }],
      }),
    ),
  ).toSpliced(2, 1);
  assertEquals((await checkRun(runOf("txn"), { ...evidence, calls: legal }, false)).violations, []);
});

Deno.test("txn: an indeterminate transaction may have executed either branch", async () => {
  const lost: Outcome = { type: "info", error: "no answer" };
  const input = { ...absentThenPut("x", "y", 1), else: [{ kind: "put", key: "y", value: 3 }] };
  for (const [value, valid] of [[1, true], [3, true], [4, false]] as const) {
    const calls = [
      spanning([0, 10], input, lost),
      spanning([11, 12], { f: "get", key: "y", group: "g" }, ok({ status: 200, value })),
    ];
    const { violations } = await checkRun(
      runOf("txn"),
      { calls, faults: [], elections: [] },
      false,
    );
    assertEquals(violations.length === 0, valid, `${value}`);
  }
});

Deno.test("txn: a run without cycles passes even if the linearizability checker times out", async () => {
  const calls = callsOf([["get", { f: "get", key: "a", group: "g" }, ok({ status: 404 })]]);
  const judgement = await checkRun(runOf("txn"), { calls, faults: [], elections: [] }, false);
  const gaveUp = { ...judgement, verdict: { ...judgement.verdict!, verdict: "unknown" as const } };
  assertEquals(decideVerdict(gaveUp, [], false, undefined).valid, true);
  const { holds: _holds, ...alone } = gaveUp;
  assertEquals(decideVerdict(alone, [], false, undefined).valid, "unknown");
});

Deno.test("counter: lost and double-counted increments are violations, indeterminate ones are not", () => {
  const add = (call: number, end: number, by: number, type = "ok") => ({
    kind: "add",
    call,
    return: end,
    input: { f: "add", counter: "c", by },
    outcome: type === "ok" ? { type, output: null } : { type, error: "gone" },
  });
  const read = (call: number, end: number, output: number) => ({
    kind: "read",
    call,
    return: end,
    input: { f: "read", counter: "c" },
    outcome: { type: "ok", output },
  });
  const violations = (...calls: unknown[]) =>
    findMiscounts(toHistory(calls as never), "c").map(({ message }) => message);
  const added = [add(1, 2, 3), add(3, 4, 2, "info"), add(5, 6, 1, "fail")];
  assertEquals(violations(...added, read(7, 8, 3)), []);
  assertEquals(violations(...added, read(7, 8, 5)), []);
  assertEquals(violations(...added, read(7, 8, 2)), [
    "c: the value 2 is outside the possible range 3 to 5",
  ]);
  assertEquals(violations(...added, read(7, 8, 6)), [
    "c: the value 6 is outside the possible range 3 to 5",
  ]);
  assertEquals(violations(...added, read(7, 8, 5), read(9, 10, 3)), ["c decreased from 5 to 3"]);
  const reported = (one: object, output: number) => ({ ...one, outcome: { type: "ok", output } });
  const twins = [reported(add(1, 3, 1), 2), reported(add(2, 4, 1), 2)];
  assertEquals(violations(...twins), ["c: two additions returned the same sum 2"]);
  // Concurrent reads may be linearized in either order.
  assertEquals(violations(...added, read(7, 10, 5), read(8, 9, 3)), []);
});

Deno.test("queue: duplicated, lost and undelivered jobs are violations, unless a take was indeterminate", () => {
  const push = (job: string) => ["push", { queue: "q", job }, ok(null)] as const;
  const take = (job: string | null) => ["take", { queue: "q" }, ok(job)] as const;
  const silent = ["take", { queue: "q" }, { type: "info", error: "no answer in time" }] as const;
  const read = (waiting: string[], taken: string[]) =>
    ["look", { queue: "q" }, ok({ waiting, taken })] as const;
  const violations = (...steps: Parameters<typeof callsOf>[0]) =>
    checkQueue(callsOf(steps), "q").map(({ message }) => message);
  const pushes = [push("a"), push("b"), push("c")];
  assertEquals(violations(...pushes, take("a"), silent, take(null), read(["c"], ["a", "b"])), []);
  assertEquals(violations(...pushes, take("a"), read(["c"], ["a", "b"])), [
    "q: 1 jobs were taken but never delivered, and only 0 takes were indeterminate",
  ]);
  assertEquals(violations(...pushes, take("a"), take("a"), read(["b"], ["a"])), [
    "q: a was delivered twice",
    "q: c is lost",
  ]);
  assertEquals(violations(push("a"), take("a"), read(["a"], [])), [
    "q: a was delivered but is waiting again",
  ]);
  assertEquals(violations(push("a"), take("a"), read(["a"], ["a"])), [
    "q contains a job twice",
    "q: a was delivered but is waiting again",
  ]);
});
