// Third phase of a run: checks that the system has recovered after the last heal. Each step gets the
// same time, `Patience.recoveryMs`:
//
// 1. Every node that served must serve again, and so must every kind of operation.
// 2. Each edge proxy must deliver its outbox.
// 3. The final reads cover every key, including those that were set aside around the faults.
// 4. Every key is written again, through any node that accepts the write.
//
// A node that does not report itself ready may still serve, and may have lost data. It therefore
// skips none of these steps, and its readiness is checked last.

import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { classify } from "../check/anomalies.ts";
import { checkPartCounts, type CoverageCheck, READY_CHECK } from "../check/coverage_checks.ts";
import { describeOutages, measureOutages } from "../check/outages.ts";
import { describeRefusals, findPortClash, probeService, type Refusal } from "../check/recovery.ts";
import { abridgeHistory, findMissingService, listCalled } from "../check/service_history.ts";
import { countWindowCalls, isRefusal, measureSuccessRate } from "../check/success_rate.ts";
import { shortInput } from "../report/format_call.ts";
import { UnservedCallError } from "../workloads/clients.ts";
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
  /** The failed check, if a node is still not ready. */
  readonly unready?: CoverageCheck;
}

/** Least time for the recovery check, and for each step of collecting evidence of a violation. */
const PROBE_TIMEOUT_MS = 5000;
/** Share of time without a success to which an extension of the run reduces its outages. */
const OUTAGE_SHARE = 0.5;
/** Limits of the search for outdated reads, which are repeated on every node after a pause. */
const CONFIRM = { callsMax: 50_000, readsMax: 60, pauseMs: 500 };
/** Minimum time for which a rejected call is retried once other keys are known to be served. */
const LAST_CHANCE_MS = 1000;
const FINAL_READS = "the final reads succeed";
const FINAL_WRITES = "every key is written again";
/** Number of windows of calls in which a slow client must see the success rate come back. */
const WINDOWS_MIN = 4;
const SETTLE_PAUSE_MS = 200;

export async function recover(prepared: Prepared, { isViolated }: Driven): Promise<Recovered> {
  const { log, system, patience } = prepared;
  log.phase = "healing";
  const waived: Record<string, number> = {
    "recovery of a node with damaged files": await retireDamagedNodes(prepared),
    "recovery of nodes that did not serve side by side": prepared.usesKeyApi
      ? system.nodes.length - Math.max(1, prepared.listServing().length)
      : 0,
  };
  if (isViolated) {
    await collectEvidence(prepared);
    return { isComplete: false, violations: [], waived };
  }
  const violations = await checkEveryNodeServes(prepared);
  if (violations.length > 0 || log.interrupted()) return { isComplete: false, violations, waived };
  const before = await explainUnready(prepared, Math.max(READY_TIMEOUT_MS, patience.recoveryMs));
  if (before === undefined) return await checkData(prepared, waived);
  rejectPortClash(prepared, system.nodes.map(({ name }) => name));
  const recovered = await checkData(prepared, waived).catch((cause) => {
    throw new Error(`${before}; ${cause.message}`, { cause });
  });
  if (await explainUnready(prepared, PROBE_TIMEOUT_MS) === undefined) return recovered;
  const unready = { name: READY_CHECK, passed: false, detail: before, isSymptom: true };
  return { ...recovered, unready };
}

/** Waits until every node is ready. Returns the reason if one is not within `timeoutMs`. */
function explainUnready({ system }: Prepared, timeoutMs: number): Promise<string | undefined> {
  return system.ready(timeoutMs).then(() => undefined, (cause: Error) => cause.message);
}

/** Throws if one of the nodes `names` has exited because another process took its port. */
function rejectPortClash({ system: { nodes, ends } }: Prepared, names: readonly string[]): void {
  const clash = findPortClash(
    nodes.filter(({ name }) => names.includes(name) && ends.some(({ node }) => node === name)),
  );
  if (clash !== undefined) throw new Error(clash);
}

/** Waits for the earlier service, and then reads and writes every key. */
async function checkData(prepared: Prepared, waived: Record<string, number>): Promise<Recovered> {
  const { log, options, system, patience, run, coldData, readReplicas, siteClients } = prepared;
  const endEarly = (violations: readonly Violation[]) => ({
    isComplete: false,
    violations,
    waived,
  });
  if (!await awaitService(prepared)) {
    await collectEvidence(prepared);
    return endEarly([]);
  }
  await runWithoutFaults(prepared);
  if (prepared.edges.length > 0) log.phase = "waiting for the edge proxies";
  const delivered = prepared.edges.map((one) => one.deliver(patience.recoveryMs, log.interrupted));
  if ((await Promise.all(delivered)).includes(false)) return endEarly([]);
  try {
    await readUntilSettled(prepared);
  } catch (cause) {
    return endEarly([await proveUnserved(prepared, cause, "unreadable data")]);
  }
  await confirmOutdatedReads(prepared);
  if (options.leadsInTurn) {
    waived["final reads under a node that never led"] = await readUnderEachLeader(prepared);
  }
  await coldData?.finish();
  await readReplicas?.finish(patience.recoveryMs);
  await Promise.all(siteClients.map((one) => one.finish(system.links!, patience.recoveryMs)));
  await Promise.all(prepared.edges.map((one) => one.finish(patience.recoveryMs)));
  await run.finish?.();
  const violations = await writeEveryKey(prepared);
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
  const { log, system, listServing } = prepared;
  const names = listDamagedNodes(prepared);
  const damaged = system.nodes.filter(({ name }) => names.includes(name));
  const refusals = await probeService(damaged, Infinity, PROBE_TIMEOUT_MS, log.interrupted);
  for (const node of damaged) {
    const refuses = refusals.some((refusal) => refusal.node === node.name);
    const isSpare = async () => listServing().length > 0 || await system.leader() !== node;
    if (refuses && await isSpare()) await system.retire?.(node);
  }
  return refusals.length;
}

/** Returns the failures of the nodes that must serve, unless they do so within `timeoutMs`. */
async function findRefusals(
  { log, system, listServing, usesKeyApi }: Prepared,
  timeoutMs: number,
): Promise<Refusal[]> {
  if (!usesKeyApi) return [];
  const serving = listServing();
  const [nodes, enough] = serving.length > 0 ? [serving, serving.length] : [system.nodes, 1];
  const refusals = await probeService(nodes, enough, timeoutMs, log.interrupted);
  return nodes.length - refusals.length >= enough || log.interrupted() ? [] : refusals;
}

/** Returns a violation for each node that must serve, and does not soon after the last heal. */
async function checkEveryNodeServes(prepared: Prepared): Promise<Violation[]> {
  const { log, patience } = prepared;
  const healedMs = Math.max(log.originMs, ...log.faults.map(({ untilMs }) => untilMs));
  const timeoutMs = Math.max(PROBE_TIMEOUT_MS, healedMs + patience.recoveryMs - performance.now());
  const refusals = await findRefusals(prepared, timeoutMs);
  rejectPortClash(prepared, refusals.map(({ node }) => node));
  return describeRefusals(refusals, performance.now() - healedMs);
}

/**
 * Runs the clients until the history shows the service that it showed before the faults. Returns
 * false if the success rate does not come back in time.
 */
async function awaitService(prepared: Prepared): Promise<boolean> {
  const { log, options, system, patience, workload: { kinds }, run } = prepared;
  const { rate } = options;
  const { calls, faults } = log.snapshot();
  if (faults.length === 0) return true;
  const hasRecovered = () => measureSuccessRate(abridgeHistory(calls), faults, rate).hasRecovered;
  const called = listCalled(options, system.nodes);
  const isMissing = () => {
    const missing = findMissingService({
      calls: abridgeHistory(calls),
      faults,
      kinds,
      parts: run.parts ?? [],
      called,
    });
    run.favour?.(missing.flatMap(({ workload }) => workload ?? []));
    return missing.length > 0;
  };
  const windowsMs = WINDOWS_MIN * 1000 * countWindowCalls(rate) / rate;
  const endMs = log.now() + patience.recoveryMs + Math.max(PROBE_TIMEOUT_MS, windowsMs);
  const isNeeded = () =>
    log.now() < endMs && !log.interrupted() && (isMissing() || !hasRecovered());
  // A call that was in flight when the clients stopped may have failed since.
  while (isNeeded()) await driveWhile(prepared, isNeeded);
  return hasRecovered();
}

/**
 * Lets the clients continue without faults, if outages have filled the run or one of several
 * workloads has had too few calls. A user who sets the pace of a single workload gets no extension.
 */
async function runWithoutFaults({ log, options, run, clients }: Prepared): Promise<void> {
  const { maelstrom, schedule, quietMs, faultMs, rate, timeLimitMs } = options;
  const isPaced = !run.parts && schedule !== "sequential" && (quietMs ?? faultMs) !== undefined;
  if (maelstrom !== undefined || isPaced) return;
  const { faults } = log.snapshot();
  const { calledMs, outageMs } = measureOutages(log.calls, log.now(), rate, faults);
  const servedByMs = describeOutages(log.calls, log.drivenMs!, rate, faults) === undefined
    ? 0
    : log.now() + outageMs / OUTAGE_SHARE - calledMs;
  const endMs = log.now() + timeLimitMs;
  await driveWhile({ log, clients }, () => {
    const lacking = checkPartCounts(log.calls, run.parts ?? [])
      .flatMap(({ passed, workload }) => passed ? [] : workload!);
    run.favour?.(lacking);
    return log.now() < endMs && (log.now() < servedByMs || lacking.length > 0);
  });
}

/** Runs the clients while `isNeeded` returns true. It is polled a few times per second. */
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

/** Performs the final reads, and repeats them until the nodes have converged or the time is up. */
async function readUntilSettled({ log, patience, run, clients }: Prepared): Promise<void> {
  log.phase = "final reads";
  log.finalFrom = log.recorder.position;
  let settleByMs: number | undefined;
  for (let round = 0;; round++) {
    // Each round starts at another node, which may have what the last one missed. A workload knows
    // its calls by identity, so they are not copied.
    const reads = (await run.after(log.snapshot())).map((call) =>
      round === 0 ? call : Object.assign(call, { first: (call.first ?? 0) + round })
    );
    await clients.decideAll(reads, FINAL_READS, patience.recoveryMs);
    if (run.settled?.(log.snapshot()) !== false) return;
    settleByMs ??= log.now() + patience.recoveryMs;
    await sleep(SETTLE_PAUSE_MS);
    if (log.now() > settleByMs || log.interrupted()) return;
  }
}

/** Closes the history and rewrites every key. Returns a violation if a key stays unwritable. */
async function writeEveryKey(prepared: Prepared): Promise<Violation[]> {
  const { log, patience, run, clients } = prepared;
  log.phase = "final writes";
  const writes = await run.finalWrites?.(log.snapshot()) ?? [];
  log.recorder.close();
  try {
    await clients.decideAll(writes, FINAL_WRITES, patience.recoveryMs);
    return [];
  } catch (cause) {
    return [await proveUnserved(prepared, cause, "no recovery")];
  }
}

/**
 * Returns the violation behind a failure of the final reads or writes: one call was rejected for
 * longer than a recovery may take, and still is while other keys are served. Otherwise throws
 * `cause`.
 */
async function proveUnserved(
  prepared: Prepared,
  cause: unknown,
  anomaly: string,
): Promise<Violation> {
  const { log, system, patience, clients, listServing } = prepared;
  if (!(cause instanceof UnservedCallError) || system.features.has("messages")) throw cause;
  const { call, failingMs, errors } = cause;
  const isAskedOfFollower = call.at !== undefined &&
    !listServing().includes(system.nodes[call.at]!);
  if (isAskedOfFollower) throw cause;
  if ((await findRefusals(prepared, PROBE_TIMEOUT_MS)).length > 0) throw cause;
  // The call has shared its time with the calls before it.
  const restMs = Math.max(LAST_CHANCE_MS, patience.recoveryMs - failingMs);
  const again = await clients.decide([call], "", restMs).catch((error: unknown) => error);
  if (!(again instanceof UnservedCallError)) throw cause;
  // A standby's rejection proves nothing if the primary's attempt in the same round timed out.
  const lastRound = [...errors, ...again.errors].slice(-system.nodes.length);
  if (![...lastRound, ...errors.slice(-system.nodes.length)].every(isRefusal)) throw cause;
  const lastError = lastRound.at(-1);
  const seconds = Math.round((failingMs + restMs) / 1000);
  return {
    anomaly,
    message: `${shortInput(call.input)} kept failing for ${seconds} s (${lastError}), although ` +
      "the faults had ended and other keys were served",
    calls: log.calls.filter(({ input }) => input === call.input).slice(-1).map(({ call }) => call),
  };
}

/** Repeats the final reads under each other leader. Returns the number of nodes that never led. */
function readUnderEachLeader({ log, system, patience, run, clients }: Prepared): Promise<number> {
  return leadInTurn(system, {
    stopped: log.interrupted,
    read: async (first) => {
      const reads = (await run.after(log.snapshot())).map((call) => ({ ...call, first }));
      return clients.decideAll(reads, FINAL_READS, patience.recoveryMs);
    },
    onPause: (fault) => log.faults.push(fault),
  });
}

/** Reads after a violation, to tell a lost write from a stale read. A failure changes nothing. */
async function collectEvidence(prepared: Prepared): Promise<void> {
  const { log, patience, run, clients } = prepared;
  await explainUnready(prepared, Math.max(PROBE_TIMEOUT_MS, patience.electionMs));
  log.phase = "final reads";
  try {
    log.finalFrom = log.recorder.position;
    await clients.decideAll(await run.after(log.snapshot()), FINAL_READS, PROBE_TIMEOUT_MS);
    await confirmOutdatedReads(prepared);
  } catch {
    // The violation is named by the evidence so far.
  }
}

/** Repeats the reads that missed a write on every node. The write is lost if all miss it again. */
async function confirmOutdatedReads(prepared: Prepared): Promise<void> {
  const { log, system, run, clients, listServing } = prepared;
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
  const routed = listServing().length === system.nodes.length
    ? reads
    : reads.map(({ at, ...call }) => ({ ...call, first: at }));
  await clients.decideAll(routed, "the repeated reads succeed", PROBE_TIMEOUT_MS).catch(() => {});
}
