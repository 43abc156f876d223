// Tests of the evidence that a run needs in order to hold, as a table of observations.

import { assertEquals, assertMatch } from "@std/assert";
import { judgeRun } from "../../chaos/check/judge.ts";

const OK = { type: "ok", output: {} };
const REFUSED = { type: "fail", error: "503 overloaded" };
const TIMED_OUT = { type: "info", error: "request timed out" };
const CONFLICT = { type: "fail", error: "503 conflict: deadlock" };

/** Builds 100 calls a second until `endS`. `outcomeAt` gets the second and number of each. */
function history(endS, outcomeAt = () => OK) {
  const calls = Array.from({ length: 100 * endS }, (_, i) => ({
    ...{ process: i, client: 0, node: "n1", kind: "write", input: {}, attempts: 1 },
    ...{ call: 2 * i, return: 2 * i + 1, atMs: 10 * i, doneMs: 10 * i + 5 },
    outcome: outcomeAt(i / 100, i),
  }));
  return { calls, drivenMs: 1000 * endS, finalFrom: 2 * calls.length };
}

function fault(fromS, toS, more = {}) {
  const times = { atMs: 1000 * fromS, untilMs: 1000 * toS };
  return { kind: "kill", targets: ["n1"], bit: true, detail: "", ...times, ...more };
}

const exit = (atS, reason) => ({ node: "n1", atMs: 1000 * atS, code: 1, reason });
/** After the fault from 2 to 3 s, one call in `count` succeeds. */
const degraded = (count, failure) => (s, i) => s < 2 || i % count === 0 ? OK : failure;

/** Spreads the calls over three nodes and two kinds. Those that `fails` selects fail after 2 s. */
function spread(fails, failure = REFUSED, endS = 9) {
  const { calls, ...rest } = history(endS);
  const vary = (call, i) => ({ ...call, node: `n${1 + i % 3}`, kind: i % 7 ? "read" : "write" });
  const fail = (call) => call.atMs >= 2000 && fails(call) ? { ...call, outcome: failure } : call;
  const nodes = ["n1", "n2", "n3"];
  return {
    ...rest,
    nodes,
    called: nodes,
    kinds: ["read", "write"],
    calls: calls.map(vary).map(fail),
  };
}

/** Only a primary accepts writes: n1 before the fault, and n2 after it. */
const FAILOVER = spread(({ node, kind }) => kind === "write" && node !== "n2");
FAILOVER.calls = FAILOVER.calls.map((call) =>
  call.atMs < 2000 && call.kind === "write" && call.node !== "n1"
    ? { ...call, outcome: REFUSED }
    : call
);
/** The primary hands over from n1 to n2 before the fault. */
const HANDOVER = spread(() => false, REFUSED, 30);
HANDOVER.calls = HANDOVER.calls.map((call) =>
  call.node === (call.atMs < 1000 ? "n1" : "n2") ? call : { ...call, outcome: REFUSED }
);
const RARELY_CALLED = spread(({ node }) => node === "n3");
RARELY_CALLED.calls = RARELY_CALLED.calls.filter(({ node }, i) => node !== "n3" || i % 10 === 0);
/** Assigns keys to the calls. n3 rejects calls that match `refuses`, and all after the fault. */
function dyingNode(findKey, refuses) {
  const { calls, ...rest } = spread(({ node }) => node === "n3", REFUSED, 30);
  const keyed = calls.map((call, i) => ({ ...call, input: { key: findKey(i) } }));
  const refuse = (call) =>
    call.node === "n3" && refuses(call) ? { ...call, outcome: REFUSED } : call;
  return { ...rest, calls: keyed.map(refuse) };
}
const isDuring = ({ atMs }, ...periods) => periods.some(([from, to]) => from <= atMs && atMs < to);
const SETUP = { ...history(1).calls[0], kind: "open" };

const SOUND = {
  options: { system: "cmd:./store", rate: 100, nemeses: ["kill"], expect: [] },
  ...history(6),
  ...{
    nodes: ["n1"],
    called: ["n1"],
    kinds: ["write"],
    parts: [],
    faults: [fault(2, 3)],
    elections: [],
  },
  ...{ exits: [], logs: new Map(), violations: [], gates: [], waived: [] },
  ...{ isComplete: true, wasViolatedOnline: false, interrupted: false },
  checked: { violations: [], operations: [], conclusion: { violations: [], holds: "correct" } },
};
const FULL_DISK = [fault(2, 3), fault(2, 3, { kind: "full-disk" })];
const spike = (after, outcome) => ({
  faults: [
    fault(2, 3),
    fault(2, 3, {
      kind: "load-spike",
      goodput: { before: 100, during: 20, after, factor: 15, afterMs: 30_000, outcome },
    }),
  ],
});
const LOST = { anomaly: "lost write", message: "x is gone", calls: [] };

const TABLE = [
  ["a sound run", {}, true],
  ["a run without faults", { faults: [], options: { ...SOUND.options, nemeses: [] } }, true],
  ["incomplete final reads", { isComplete: false }, "unknown", /final reads completed/],
  ["an error of the runner", { problem: "no port" }, "unknown", /no port/],
  ["an interruption", { interrupted: true, problem: "broken pipe" }, "unknown", /interrupted/],
  ["a violation beside an error", { violations: [LOST], problem: "no port" }, false, /^Lost write/],
  ["a violation that only online checking saw", { wasViolatedOnline: true }, "unknown", /online/],
  [
    "lasting refusals beside a lost host",
    { ...history(30, degraded(20, REFUSED)), interrupted: true, hostLoss: "b is lost" },
    "unknown",
    /^b is lost$/,
  ],
  [
    "a wrong history beside a lost host",
    { checked: { ...SOUND.checked, violations: [LOST] }, interrupted: true, hostLoss: "b is lost" },
    false,
    /^Lost write/,
  ],
  ["a panic", { exits: [exit(4, "panic")] }, "unknown", /exited unexpectedly.*panic/],
  [
    "a panic in a run that saw little",
    { exits: [exit(4, "panic")], kinds: ["x"] },
    "unknown",
    /panic/,
  ],
  ["an exit on a full disk", { faults: FULL_DISK, exits: [exit(2.5, "ENOSPC")] }, true],
  [
    "an exit before a full disk",
    { faults: FULL_DISK, exits: [exit(1, "panic")] },
    "unknown",
    /panic/,
  ],
  ["a fault without effect", { faults: [fault(2, 3, { bit: false })] }, "unknown", /took effect/],
  ["a bypassed proxy", { bypass: "n1 dialled n2" }, "unknown", /n1 dialled n2/],
  ["lasting refusals", history(30, degraded(20, REFUSED)), false, /^No recovery: 100 %.* 5 %/],
  ["refusals that were watched briefly", history(9, degraded(20, REFUSED)), "unknown", /rate came/],
  ["lasting timeouts", history(30, degraded(20, TIMED_OUT)), "unknown", /success rate/],
  ["a halved success rate", history(30, degraded(2, REFUSED)), "unknown", /success rate/],
  ["conflicts after the fault", history(9, degraded(2, CONFLICT)), true],
  ["a slow recovery", history(60, (s) => s < 2 || s > 25 ? OK : REFUSED), true],
  ["a primary that alone serves", history(6, (_, i) => i % 3 === 0 ? OK : REFUSED), true],
  ["three nodes that serve again", spread(() => false), true],
  [
    "writes that are all rolled back after the fault",
    spread(({ kind }) => kind === "write", CONFLICT),
    "unknown",
    /kind write succeeded again after the last heal.*deadlock/,
  ],
  ["a node that gets few calls and stays down", RARELY_CALLED, "unknown", /n3 served again/],
  [
    "one node that only reads after the fault",
    spread(({ node, kind }) => node === "n3" && kind === "write"),
    "unknown",
    /n3 served operations of kind write again/,
  ],
  [
    "a node that has left the cluster",
    { ...spread(({ node, kind }) => node === "n3" && kind === "write"), called: ["n1", "n2"] },
    true,
  ],
  ["a primary that has moved", FAILOVER, true],
  ["a primary that moved before the fault", HANDOVER, true],
  [
    "a node that refuses every call for the whole recovery time",
    spread(({ node }) => node === "n3", REFUSED, 30),
    false,
    /^No recovery: n3 served no call/,
  ],
  [
    "a node that starts slowly, and stays dead after the fault",
    dyingNode((i) => i >> 4, (call) => isDuring(call, [0, 800])),
    false,
    /^No recovery: n3 served no call/,
  ],
  [
    "a node that has short outages, and stays dead after the fault",
    dyingNode((i) => i, (call) => isDuring(call, [300, 400], [900, 1000])),
    false,
    /^No recovery: n3 served no call/,
  ],
  [
    "a shard's owner that gets only foreign keys after the fault",
    dyingNode((i) => i < 200 ? i % 5 : 0, ({ input }) => input.key === 0),
    "unknown",
    /success rate/,
  ],
  [
    "a node whose calls all time out",
    spread(({ node }) => node === "n3", TIMED_OUT, 30),
    "unknown",
    /success rate|n3 served again/,
  ],
  ["a setup call that is not repeated", { calls: [SETUP, ...SOUND.calls] }, true],
  ["no call after the last heal", history(3), "unknown", /success rate/],
  [
    "service only before and after the faults",
    {
      ...history(20, (s) => s < 2 || s > 8 ? OK : REFUSED),
      faults: [fault(2, 3), fault(4, 5), fault(6, 7)],
    },
    "unknown",
    /between the faults \(1 of 3/,
  ],
  [
    "one fault that hits a recovering system",
    {
      ...history(20, (s) => s < 2 || s > 5.5 ? OK : REFUSED),
      faults: [fault(2, 3), fault(4, 5), fault(6, 7)],
    },
    true,
  ],
  ["a spike that ends", spike(100, "recovered"), true],
  ["a collapse after a spike", spike(3, "recovered without load"), false, /^Metastable failure/],
  ["a dip after a spike", spike(60, "recovered without load"), "unknown", /goodput came back/],
  ["a machine that stays slow after a spike", spike(3, "not recovered"), "unknown", /goodput/],
  [
    "lasting refusals after a starved node",
    { ...history(30, degraded(20, REFUSED)), faults: [fault(2, 3, { kind: "cpu-starve" })] },
    false,
    /^Metastable failure/,
  ],
  ["service only after the fault", history(9, (s) => s > 4 ? OK : REFUSED), "unknown", /between/],
];

for (const [name, change, valid, reason = /^correct$/] of TABLE) {
  Deno.test(`the verdict is ${valid} for ${name}`, () => {
    const verdict = judgeRun({ ...SOUND, ...change });
    assertEquals(verdict.valid, valid, verdict.reason);
    assertMatch(verdict.reason, reason);
  });
}
