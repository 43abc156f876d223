// Tests of the default series, of fault pacing, and of the detection of bypassed partitions.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { bypassCheck, findCrossing } from "../../chaos/check/bypass.ts";
import { SERVICE_CHECK } from "../../chaos/check/coverage_checks.ts";
import { parseCommand } from "../../chaos/cli/cli_options.ts";
import type { RunOptions } from "../../chaos/options.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import { chooseBySeed } from "../../chaos/run/prepare.ts";
import { Cluster } from "../../chaos/systems/cluster.ts";
import { RunClock } from "../../chaos/run/run_clock.ts";
import { loopbackLayout } from "../../chaos/systems/network_layout.ts";
import {
  parseProgramCommand,
  programCommand,
  programLinks,
} from "../../chaos/systems/program/command.ts";
import { bankWorkload } from "../../chaos/workloads/bank.ts";
import { WORKLOADS } from "../../chaos/workloads/mod.ts";
import type { RecordedCall } from "../../chaos/workloads/types.ts";
import { execute, plan } from "./fake_campaign.ts";

function series(resultOf: (options: RunOptions) => object, ...flags: string[]) {
  return execute(plan("--system", "cmd:./store {port}", "--jobs", "1", ...flags), resultOf);
}

Deno.test("a series runs every supported workload and lists the others", async () => {
  for (const flags of [[], ["--nodes", "1"]]) {
    const { valid, runs, output } = await series(() => ({}), ...flags);
    assertEquals(valid, true);
    const missing = WORKLOADS.filter(({ name }) => !runs[0]!.workload.split("+").includes(name));
    assertEquals(missing.map(({ name }) => name), ["predicate", "mutex", "queue", "api"]);
    assertStringIncludes(output, "unsupported: predicate (needs frontends), queue (needs queues)");
  }
});

Deno.test("a series stops at the first violation and lists what it did not reach", async () => {
  const { valid, runs, output } = await series(
    ({ seed }) => ({ valid: seed !== 1 }),
    "--system",
    "pontoon",
    "--series",
  );
  assertEquals([valid, runs.length], [false, 1]);
  assertStringIncludes(output, "the series stopped: api");
});

Deno.test("a series with several jobs has the same runs, and cancels the rest after a violation", async () => {
  const [alone, together] = [await series(() => ({})), await series(() => ({}), "--jobs", "3")];
  assertEquals([together.valid, together.runs], [true, alone.runs]);
  const { valid, runs } = await series(({ seed }) => ({ valid: seed !== 2 }), "--jobs", "3");
  assertEquals([valid, runs.length], [false, 4]);
});

Deno.test("a series lists the faults that network namespaces lack", async () => {
  const { output } = await series(() => ({}), "--net", "netns");
  assertStringIncludes(output, "does not support them: lag, lost-replies, torn-write");
});

Deno.test("a series is inconclusive if a workload never passes or the proxy is bypassed", async () => {
  const { valid, runs } = await series(({ workload }) => ({
    valid: !workload.includes("ttl") || "unknown",
    passed: workload.split("+").filter((name) => name !== "ttl"),
  }));
  assertEquals([valid, runs.at(-1)!.workload], ["unknown", "ttl"]);
  const bypassed = await series(({ seed }) =>
    seed === 3 ? { valid: "unknown", gates: [bypassCheck("n1 dialled n2")] } : {}
  );
  assertEquals([bypassed.valid, bypassed.runs.length], ["unknown", 3]);
});

Deno.test("a series holds for a system that takes long to restart", async () => {
  const restartMs = 20_000;
  const { valid } = await series(({ nemeses, quietMs: [pauseMs] = [1000] }) =>
    nemeses.includes("kill-all") && restartMs > 2 * pauseMs
      ? {
        valid: "unknown",
        gates: [{ name: SERVICE_CHECK, passed: false }],
        faults: [{ bit: true }],
        elapsedMs: pauseMs + restartMs,
      }
      : {}
  );
  assertEquals(valid, true);
});

Deno.test("one run with a symptom keeps a series from holding, whatever its faults", async () => {
  const elections = [{ leader: "n1" }, { leader: "n2" }];
  const { runs } = await series(() => ({ elections }));
  const crash = { gates: [{ name: "no node exited", passed: false, isSymptom: true }] };
  for (const symptom of [crash, { problem: "the final reads timed out" }]) {
    for (const { seed } of runs) {
      const { valid, output } = await series((run) =>
        run.seed === seed
          ? { valid: "unknown", name: `run-${seed}`, elections, ...symptom }
          : { elections }
      );
      assertEquals(valid, "unknown");
      assertStringIncludes(output, `unknown because of run-${seed}`);
    }
  }
});

Deno.test("a run that observed too little is repeated once, and must then hold", async () => {
  for (const nemesis of ["lag", "power-cut-all"]) {
    for (const [failures, expected] of [[1, true], [Infinity, "unknown"]] as const) {
      let attempts = 0;
      const { valid, runs } = await series(({ nemeses }) =>
        nemeses.includes(nemesis) && attempts++ < failures ? { valid: "unknown" } : {}
      );
      assertEquals([valid, runs.at(-1)!.nemeses.includes(nemesis)], [expected, true]);
    }
  }
});

Deno.test("a series waits longer once it has seen a slow failover", async () => {
  const { runs } = await series(() => ({ faults: [{ failover: true, failoverMs: 18_000 }] }));
  assert(runs.slice(1).every((run) => Math.min(run.failoverMs!, run.recoveryMs!) > 36_000));
});

Deno.test("a series has plain crashes first, then the aimed faults, then those that need luck", async () => {
  const { runs } = await series(() => ({ elections: [{ leader: "n1" }, { leader: "n2" }] }));
  const stages = [
    ["partition-leader", "kill-all", "lag", "stale-failover", "pause-failover"],
    ["power-cut-failover", "torn-write", "restart-voter", "revive-leader", "revive-leader-backlog"],
    ["clock-jump", "flaky", "kill", "partition"],
  ].map((names) => names.map((name) => runs.findIndex(({ nemeses }) => nemeses.includes(name))));
  assert(!stages.flat().includes(-1));
  for (const i of [1, 2]) assert(Math.max(...stages[i - 1]) < Math.min(...stages[i]));
});

Deno.test("a series aims at the elections of an inferred leader, if another node took over", async () => {
  const listAimed = async (failover) => {
    const { runs, output } = await series(() => ({ faults: [{ isInferred: true, failover }] }));
    const names = ["restart-voter", "revive-leader", "slow-new-leader"];
    assert(!runs.some(({ leadsInTurn }) => leadsInTurn));
    assertStringIncludes(output, "(see --leader)");
    return names.filter((name) => runs.some(({ nemeses }) => nemeses.includes(name)));
  };
  assertEquals(await listAimed(true), ["restart-voter", "revive-leader"]);
  assertEquals(await listAimed(false), []);
});

Deno.test("a torn write needs no root, and is omitted with the power cuts", async () => {
  const tears = ({ nemeses }: RunOptions) => nemeses.includes("torn-write");
  assert(!(await series(() => ({}), "--omit", "power-cut")).runs.some(tears));
  const { valid, output } = await series(
    (run) => ({ valid: !tears(run) }),
    ...["--system", "cmd:./rootless {port}"],
  );
  assertEquals(valid, false);
  assertStringIncludes(output, "add --omit power-cut");
});

Deno.test("a series says that it tested no torn write, if two attempts find no append", async () => {
  const { valid, output } = await series(({ nemeses }) =>
    nemeses.includes("torn-write") ? { valid: "unknown", reason: "no lone append" } : {}
  );
  assertEquals(valid, true);
  assertStringIncludes(output, "Torn writes were not tested: no lone append");
});

Deno.test("a series uses clock faults only where they work, and says so", async () => {
  const isClocks = ({ nemeses }: RunOptions) => nemeses.includes("clock-jump");
  const skipped = await series(() => ({}), "--system", "cmd:./go-store {port}");
  assertEquals([skipped.valid, skipped.runs.some(isClocks)], [true, false]);
  assertStringIncludes(skipped.output, "Clock faults were not tested: it is a Go program");
  const broken = await series((run) =>
    isClocks(run)
      ? { valid: "unknown", problem: "n1 exited", reason: "n1 exited", counts: { ok: 0 } }
      : {}
  );
  assertEquals([broken.valid, broken.runs.length], [true, skipped.runs.length + 1]);
  assertStringIncludes(broken.output, "Clock faults were not tested: n1 exited");
  const unseen = await series((run) => ({ valid: !isClocks(run) || "unknown", reason: "no Date" }));
  assertEquals([unseen.valid, unseen.runs.filter(isClocks).length], [true, 2]);
  assertStringIncludes(unseen.output, "Clock faults were not tested: no Date");
  assertEquals((await series((run) => ({ valid: !isClocks(run) }))).valid, false);
  assert(!(await series(() => ({}), "--workload", "ttl")).runs.some(isClocks));
});

Deno.test("a series cuts the power unless it cannot or must not, and says so", async () => {
  const cutsPower = ({ nemeses }: RunOptions) => nemeses.some((one) => one.startsWith("power-cut"));
  for (const flags of [[], ["--nodes", "1"]]) {
    const { valid, output } = await series((run) => ({ valid: !cutsPower(run) }), ...flags);
    assertEquals(valid, false);
    assertStringIncludes(output, "add --omit power-cut");
  }
  assert(!(await series(() => ({}), "--omit", "power-cut")).runs.some(cutsPower));
  const { valid, runs, output } = await series(() => ({}), "--system", "cmd:./rootless {port}");
  assertEquals([valid, runs.some(cutsPower)], [true, false]);
  assertStringIncludes(output, "Power cuts were not tested: they need root");
});

Deno.test("a series aims at elections only if the leader has changed, and says so", async () => {
  const aims = ({ nemeses, leadsInTurn }: RunOptions) =>
    leadsInTurn || nemeses.includes("restart-voter");
  const changing = await series(() => ({ elections: [{ leader: "n1" }, { leader: "n2" }] }));
  assertEquals(changing.runs.filter(aims).length, 3);
  const fixed = await series(() => ({ elections: [{ leader: "n1" }] }));
  assertEquals([fixed.valid, fixed.runs.some(aims)], [true, false]);
  const rootless = await series(
    () => ({ elections: [{ leader: "n1" }, { leader: "n2" }] }),
    ...["--system", "cmd:./rootless {port}"],
  );
  assertEquals(
    [changing, fixed, rootless].map(({ runs }) =>
      runs.some(({ nemeses }) => nemeses.includes("power-cut-voter"))
    ),
    [true, false, false],
  );
  assertStringIncludes(fixed.output, "Faults aimed at elections were not tested");
});

Deno.test("a series waits less for the failover of a fixed primary, except in its last run", async () => {
  for (const [failover, waitMs] of [[true, 20_000], [false, 1500]] as const) {
    const { runs } = await series(() => ({ faults: [{ failover }] }));
    assertEquals([0, 1, -1].map((i) => runs.at(i)!.failoverMs), [20_000, waitMs, 30_000]);
  }
});

Deno.test("a series says that it tests only Pontoon's TTLs under a wrong clock", async () => {
  assertStringIncludes((await series(() => ({}))).output, "TTLs were not tested");
  assert(!(await series(() => ({}), "--system", "pontoon", "--series")).output.includes("TTLs"));
});

Deno.test("pacing flags override the plan of a series", async () => {
  const { runs } = await series(() => ({}), "--fault-duration", "9s", "--fault-interval", "1s..2s");
  for (const { faultMs, quietMs } of runs) {
    assertEquals([faultMs, quietMs], [[9000, 9000], [1000, 2000]]);
  }
});

Deno.test("the wait for a slow recovery extends the run", async () => {
  let nowMs = 0;
  const calls: RecordedCall[] = [];
  const clock = new RunClock({ timeLimitMs: 1000, recoveryMs: 60_000 }, [], calls, () => nowMs);
  clock.start();
  nowMs = 400;
  const recovered = clock.awaitRecovery(300, () => false);
  nowMs = 5400;
  assert(!clock.isOver);
  calls.push({ atMs: 5000, outcome: { type: "ok" } } as RecordedCall);
  await recovered;
  nowMs = 5999;
  assert(!clock.isOver);
  nowMs = 6000;
  assert(clock.isOver);
});

Deno.test("a run that adapts to slow systems lasts until each named nemesis had a turn", () => {
  for (const recoveryMs of [0, 60_000]) {
    let nowMs = 0;
    const options = { timeLimitMs: 1000, recoveryMs, nemeses: ["kill", "all"] };
    const clock = new RunClock(options, [{ name: "kill" }, { name: "pause" }], [], () => nowMs);
    clock.start();
    nowMs = 2000;
    assertEquals(clock.isOver, recoveryMs === 0);
    clock.faultEnded("kill");
    assert(clock.isOver);
  }
});

Deno.test("a value that crosses a complete partition proves a bypass", () => {
  const call = (node: string, atMs: number, input: object, output: object) => ({
    node,
    atMs,
    doneMs: atMs + 1,
    attempts: 1,
    input,
    outcome: { type: "ok", output },
  });
  const calls = [
    call("n1", 10, { f: "put", key: "k", value: 1 }, {}),
    call("n2", 20, { f: "get", key: "k" }, { value: 1 }),
  ] as unknown as RecordedCall[];
  const crosses = (links: string[], fromMs = 0, toMs = 30) =>
    findCrossing(calls, ["n1", "n2", "n3"], [{ links, fromMs, toMs }]) !== undefined;
  const isolated = ["n1>n2", "n2>n1", "n1>n3", "n3>n1"];
  assert(crosses(isolated));
  assert(!crosses(isolated, 15) && !crosses(isolated, 0, 20));
  assert(!crosses(["n1>n2", "n2>n1"]) && !crosses(["n1>n2", "n1>n3"]));
});

Deno.test("a program gets any number of named ports, which peers reach through the proxy", () => {
  const command = "sh {port} {port:raft} {port:gossip} {peers:raft} {named-peers:gossip}";
  const layout = loopbackLayout(["n1", "n2"], "x", { ...programLinks({ command }), proxied: true });
  const [n1, n2] = layout.locations.map((place) =>
    programCommand(parseProgramCommand(command, true), place, layout).args
  );
  assertEquals(new Set([...n1!, ...n2!]).size, 10);
  const targets = [n1![3], n1![4]!.replace("n2=", "")].map((address) =>
    layout.links.find(({ from, listen }) => from === "n1" && listen === address)?.target
  );
  assertEquals(targets, [`127.0.0.1:${n2![1]}`, `127.0.0.1:${n2![2]}`]);
});

Deno.test("bank overdraws accounts only if negative balances are allowed", () => {
  for (const negativeBalances of [false, true]) {
    const run = bankWorkload.start({
      ...{ keys: 1, nodes: () => [], random: seededRandom(1), now: () => 0 },
      ...{ promisesApplied: false, hasIdempotency: false, negativeBalances },
    });
    const results = Array(5).fill({ found: true, value: 3, revision: 1 });
    run.saw!(run.after()[0]!, { type: "ok", output: { succeeded: true, results } });
    const inputs = JSON.stringify(Array.from({ length: 50 }, () => run.next(0).input));
    assertEquals(inputs.includes('"value":-'), negativeBalances);
  }
});

Deno.test("a series loses its clients' replies, and keeps its verdict if it cannot", async () => {
  const losesReplies = ({ nemeses }: RunOptions) => nemeses.includes("clients-lost-replies");
  for (const flags of [[], ["--nodes", "1"], ["--net", "netns"], ["--system", "redis-sentinel"]]) {
    assert((await series(() => ({}), ...flags)).runs.some(losesReplies), `${flags}`);
  }
  const missed = await series((run) => ({
    valid: !losesReplies(run) || "unknown",
    reason: "none",
  }));
  assertEquals(missed.valid, true);
  assertStringIncludes(missed.output, "Faults on client links were not tested: none");
  const remote = await series(() => ({}), "--system", "etcd", "--hosts", "a,b,c");
  assertEquals([remote.valid, remote.runs.some(losesReplies)], [true, false]);
  assertStringIncludes(remote.output, "clients-lost-replies");
});

Deno.test("a series reaches snapshots and transfers in the systems that have them", () => {
  const listSteps = (declarations, ...flags) =>
    parseCommand(flags, () => 1, declarations).runs.map(({ nemeses }) => nemeses.join("+"))
      .filter((step) => /snapshot|transfer|^lag$/.test(step));
  const all = ["lag", "power-cut-snapshot", "transfer+lag"];
  assertEquals(listSteps(undefined, "--series"), all);
  assertEquals(listSteps(undefined, "--system", "etcd"), all);
  assertEquals(listSteps(undefined, "--system", "cmd:./store {port}"), ["lag"]);
  const declared = { faults: [], abilities: ["snapshots", "transfers"] };
  assertEquals(listSteps(declared, "--system", "./mine.ts"), all);
});

Deno.test("seeds choose the snapshot threshold apart from the placement, and a user's flag wins", () => {
  assertEquals(new Set([5, 6, 7, 8].map((seed) => JSON.stringify(chooseBySeed(seed)))).size, 4);
  const listFlags = (snapshotsOften, settings) => {
    const kind = { features: [], abilities: [], snapshots: { flags: ["--snapshot-count=9"] } };
    const layout = { locations: [], links: [] };
    return new Cluster({ kind, layout, snapshotsOften, settings }).snapshots.flags;
  };
  assertEquals(listFlags(true, { other: "1" }), ["--snapshot-count=9"]);
  assertEquals(listFlags(true, { "snapshot-count": "500" }), []);
  assertEquals(listFlags(false), []);
});
