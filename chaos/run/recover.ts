// Third phase of a run: checks that the system serves again after the last heal, and performs the
// final reads.

import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { classify } from "../check/anomalies.ts";
import { checkPartCounts, describeOutages, measureOutages } from "../check/coverage_checks.ts";
import { describeRefusals, findPortClash, probeService } from "../check/recovery.ts";
import { toOperations } from "../workloads/operations.ts";
import type { Violation, Waivers } from "../workloads/types.ts";
import type { Driven } from "./drive.ts";
import { leadInTurn } from "./leader_rotation.ts";
import { type Prepared, READY_TIMEOUT_MS } from "./prepare.ts";

export interface Recovered {
  /** True if the final reads completed. */
  readonly isComplete: boolean;
  /** The ways in which the system failed to recover. */
  readonly violations: readonly Violation[];
  readonly waived: Waivers;
}

/** Least time for the recovery check, and for each step of collecting evidence of a violation. */
const PROBE_TIMEOUT_MS = 5000;
/** Share of time without a success to which an extension of the run reduces its outages. */
const OUTAGE_SHARE = 0.5;
/** Limits of the search for outdated reads, which are repeated on every node after a pause. */
const CONFIRM = { callsMax: 50_000, readsMax: 60, pauseMs: 500 };
const FINAL_READS = "the final reads succeed";
const FINAL_READS_TIMEOUT_MS = 30_000;
/** Time allowed for nodes to converge after the last fault, as in Maelstrom. */
const SETTLE_TIMEOUT_MS = 10_000;
const SETTLE_PAUSE_MS = 200;

export async function recover(prepared: Prepared, { isViolated }: Driven): Promise<Recovered> {
  const { log, options, system, run, coldData, readReplicas } = prepared;
  log.phase = isViolated ? "final reads" : "healing";
  const waived: Record<string, number> = {
    "recovery of a node with damaged files": await retireDamagedNodes(prepared),
  };
  if (isViolated) {
    await collectEvidence(prepared);
    return { isComplete: false, violations: [], waived };
  }
  const violations = await checkEveryNodeServes(prepared);
  if (violations.length > 0 || log.interrupted()) return { isComplete: false, violations, waived };
  await system.ready(Math.max(READY_TIMEOUT_MS, options.recoveryMs ?? 0));
  await runWithoutFaults(prepared);
  await readUntilSettled(prepared);
  await confirmOutdatedReads(prepared);
  if (options.leadsInTurn) {
    waived["final reads under a node that never led"] = await readUnderEachLeader(prepared);
  }
  await coldData?.finish();
  await readReplicas?.finish();
  await run.finish?.();
  return { isComplete: !log.interrupted(), violations, waived };
}

/** Returns the nodes whose files a nemesis has damaged, and which may therefore refuse to run. */
export function listDamagedNodes({ log, system, nemeses }: Prepared): string[] {
  if (!system.abilities.has("unknown-files")) return [];
  const damaging = nemeses.filter(({ needs }) => needs.includes("files")).map(({ name }) => name);
  return log.faults.filter(({ kind }) => damaging.includes(kind)).flatMap(({ targets }) => targets);
}

/** Removes the nodes that do not serve after damage to their files, and returns their number. */
async function retireDamagedNodes(prepared: Prepared): Promise<number> {
  const { log, system, doAllServe } = prepared;
  const names = listDamagedNodes(prepared);
  const damaged = system.nodes.filter(({ name }) => names.includes(name));
  const refusals = await probeService(damaged, Infinity, PROBE_TIMEOUT_MS, log.interrupted);
  for (const node of damaged) {
    const refuses = refusals.some((refusal) => refusal.node === node.name);
    if (refuses && (doAllServe || await system.leader() !== node)) await system.retire?.(node);
  }
  return refusals.length;
}

/** Returns a violation for each node that does not serve soon after the last heal. */
async function checkEveryNodeServes(
  { log, options, system, traits, doAllServe }: Prepared,
): Promise<Violation[]> {
  if (system.features.has("messages")) return [];
  const { nodes } = system;
  const limitMs = Math.max(traits.recoveryTimeoutMs, options.recoveryMs ?? 0);
  const healedMs = Math.max(log.originMs, ...log.faults.map(({ untilMs }) => untilMs));
  const timeoutMs = Math.max(PROBE_TIMEOUT_MS, healedMs + limitMs - performance.now());
  const enough = doAllServe ? nodes.length : 1;
  const refusals = await probeService(nodes, enough, timeoutMs, log.interrupted);
  if (nodes.length - refusals.length >= enough || log.interrupted()) return [];
  const hasExited = ({ node }: { node: string }) => system.ends.some((end) => end.node === node);
  const exited = refusals.filter(hasExited).map(({ node }) => node);
  const clash = findPortClash(nodes.filter(({ name }) => exited.includes(name)));
  if (clash !== undefined) throw new Error(clash);
  return describeRefusals(refusals, performance.now() - healedMs);
}

/**
 * Lets the clients continue without faults, if outages have filled the run or one of several
 * workloads has had too few calls. A user who sets the pace of a single workload gets no extension.
 */
async function runWithoutFaults({ log, options, run, clients }: Prepared): Promise<void> {
  const { maelstrom, schedule, quietMs, faultMs, rate, timeLimitMs } = options;
  const isPaced = !run.parts && schedule !== "sequential" && (quietMs ?? faultMs) !== undefined;
  if (maelstrom !== undefined || isPaced) return;
  const servedByMs = describeOutages(log.calls, log.drivenMs!, rate) === undefined
    ? 0
    : measureOutages(log.calls, log.now(), rate) / OUTAGE_SHARE;
  const endMs = log.now() + timeLimitMs;
  await driveWhile({ log, clients }, () => {
    const lacking = checkPartCounts(log.calls, run.parts ?? [])
      .flatMap(({ passed, workload }) => passed ? [] : workload!);
    run.favour?.(lacking);
    return log.now() < endMs && (log.now() < servedByMs || lacking.length > 0);
  });
}

/** Runs the clients as long as `isNeeded`, which is asked a few times a second, returns true. */
async function driveWhile(
  { log, clients }: Pick<Prepared, "log" | "clients">,
  isNeeded: () => boolean,
): Promise<void> {
  let isOver = !isNeeded();
  if (isOver) return;
  log.phase = "running without faults";
  const timer = setInterval(() => isOver ||= !isNeeded(), SETTLE_PAUSE_MS);
  try {
    await clients.drive(() => isOver || log.interrupted());
  } finally {
    clearInterval(timer);
    log.drivenMs = log.now();
  }
}

/** Performs the final reads, and repeats them for a limited time until the nodes have converged. */
async function readUntilSettled({ log, options, run, clients }: Prepared): Promise<void> {
  log.phase = "final reads";
  log.finalFrom = log.recorder.position;
  const settleByMs = log.now() + SETTLE_TIMEOUT_MS;
  const timeoutMs = Math.max(FINAL_READS_TIMEOUT_MS, options.recoveryMs ?? 0);
  for (;;) {
    await clients.read(run.after(), FINAL_READS, timeoutMs);
    if (run.settled?.() !== false) return;
    await sleep(SETTLE_PAUSE_MS);
    if (log.now() > settleByMs || log.interrupted()) return;
  }
}

/** Repeats the final reads under each other leader. Returns the number of nodes that never led. */
function readUnderEachLeader({ log, system, run, clients }: Prepared): Promise<number> {
  return leadInTurn(system, {
    stopped: log.interrupted,
    read: (first) => {
      const reads = run.after().map((call) => ({ ...call, first }));
      return clients.read(reads, FINAL_READS, FINAL_READS_TIMEOUT_MS);
    },
    onPause: (fault) => log.faults.push(fault),
  });
}

/** Reads after a violation, to tell a lost write from a stale read. A failure changes nothing. */
async function collectEvidence(prepared: Prepared): Promise<void> {
  const { log, system, run, clients } = prepared;
  try {
    await system.ready(PROBE_TIMEOUT_MS);
    log.finalFrom = log.recorder.position;
    await clients.read(run.after(), FINAL_READS, PROBE_TIMEOUT_MS);
    await confirmOutdatedReads(prepared);
  } catch {
    // The violation is named by the evidence so far.
  }
}

/** Repeats the reads that missed a write on every node. The write is lost if all miss it again. */
async function confirmOutdatedReads({ log, run, clients, doAllServe }: Prepared): Promise<void> {
  if (log.calls.length > CONFIRM.callsMax) return;
  const suspects = (run.parts ?? [{ name: undefined, run }]).flatMap(({ name, run }) => {
    if (run.model === undefined) return [];
    const calls = log.calls.filter(({ workload }) => workload === name);
    return classify({ operations: toOperations(calls), workload: name }, calls);
  }).filter(({ anomaly }) => anomaly === "stale read" || anomaly === "lost write");
  const positions = suspects.map(({ calls }) => calls.at(-1)!);
  const reads = clients.repeatEverywhere(positions, CONFIRM.readsMax);
  if (reads.length === 0) return;
  await sleepUnlessAborted(CONFIRM.pauseMs, log.interrupted);
  // If only the leader serves, its reads are the final ones.
  const routed = doAllServe ? reads : reads.map(({ at, ...call }) => ({ ...call, first: at }));
  await clients.read(routed, "the repeated reads succeed", PROBE_TIMEOUT_MS).catch(() => {});
}
