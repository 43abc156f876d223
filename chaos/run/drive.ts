// Second phase of a run: runs the clients and the nemeses concurrently, until the time limit or the
// first violation. Every fault is healed when the phase ends.

import { seededRandom } from "../base/random.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { createLoadTest } from "../check/coverage_checks.ts";
import { untilViolation } from "../check/online_check.ts";
import {
  abridgeHistory,
  listAnswering,
  listCalled,
  measureImpact,
} from "../check/service_history.ts";
import { runBackgroundLoad } from "../loads/background_load.ts";
import { awaitFailover, type Failover } from "../nemeses/failover.ts";
import { runNemeses } from "../nemeses/mod.ts";
import type { Deposed, System } from "../types.ts";
import type { WorkloadRun } from "../workloads/types.ts";
import type { Prepared } from "./prepare.ts";
import { RunClock } from "./run_clock.ts";
import { bounded } from "./shutdown_timeout.ts";

export interface Driven {
  /** True if online checking found a violation and ended the faults early. */
  readonly isViolated: boolean;
}

const SETUP_TIMEOUT_MS = 20_000;
/** Longest wait before the next fault of a sequential schedule, until every node serves again. */
const REJOIN_TIMEOUT_MS = 4000;
const REJOIN_POLL_MS = 100;
/** Time without faults at the start of a sequential schedule. */
const WARM_UP_MS = 1000;
/** Time before a crash in which a combined run favours transactions. */
const BEFORE_CRASH_MS = 200;

/**
 * Runs the setup calls, and then the workload with its faults.
 *
 * @param onFaults called with the nemeses' task, which ends when every fault is healed
 * @param outlastsViolations true to go on after a violation, without online checking
 */
export async function drive(
  prepared: Prepared,
  onFaults: (healed: Promise<unknown>) => void,
  outlastsViolations = false,
): Promise<Driven> {
  const { log, options, system, nemeses, run, clients, coldData, readReplicas } = prepared;
  const clock = new RunClock(options, nemeses, log.calls, log.now);
  let hasFailed = false;
  /** True once online checking has found a violation. The clients may still run briefly. */
  let areFaultsOver = false;
  let isViolated = false;
  const stopped = () => hasFailed || isViolated || log.interrupted() || clock.isOver;
  const supervise = (task: Promise<unknown> | undefined, name: string) =>
    bounded(task, name, stopped)?.catch((cause) => {
      hasFailed = true;
      throw cause;
    });
  const checkOnline = async () => {
    const { settings, variant } = prepared;
    const partial = () => ({ evidence: log.snapshot(), settings, variant });
    const onViolation = () => areFaultsOver = true;
    isViolated = await untilViolation(
      options.workload,
      run,
      partial,
      onViolation,
      stopped,
      log.checkThread,
    );
  };

  log.phase = "preparing";
  await clients.decide(await run.before ?? [], "the setup calls succeed", SETUP_TIMEOUT_MS);
  // The first copy includes what the setup has written.
  await Promise.all(prepared.edges.map((edge) => edge.start()));
  log.phase = "running";
  clock.start();
  const healed = injectFaults(prepared, clock, () => stopped() || areFaultsOver);
  onFaults(healed);
  const filling = options.expect.includes("snapshot-sent")
    ? runBackgroundLoad(() => system.nodes, seededRandom(options.seed + 3), stopped)
    : undefined;
  const tasks = await Promise.allSettled([
    supervise(filling, "the background load"),
    supervise(coldData?.cycle(stopped), "the load on cold data"),
    supervise(readReplicas?.cycle(stopped), "the load on read replicas"),
    ...prepared.siteClients.map((one) => supervise(one.cycle(stopped), "the clients at a site")),
    ...prepared.edges.map((one) => supervise(one.cycle(stopped), "the load on an edge proxy")),
    supervise(clients.drive(stopped), "the clients"),
    supervise(run.beside?.(stopped), "the workload's background task"),
    supervise(healed, "the final heal"),
    !outlastsViolations && (run.model ?? run.parts ?? run.hasPrefixChecks ?? run.isStateless) &&
    checkOnline(),
  ]);
  log.drivenMs = log.now();
  for (const task of tasks) if (task.status === "rejected") throw task.reason;
  if (options.rate === 0 && !log.interrupted()) {
    throw new Error("no operations were run because of --rate 0");
  }
  return { isViolated };
}

/** Injects and heals faults until `stopped` returns true. */
async function injectFaults(
  prepared: Prepared,
  clock: RunClock,
  stopped: () => boolean,
): Promise<void> {
  const { log, options, system, nemeses, run, clients, readOnly, bypass, patience } = prepared;
  const { traits, workload } = prepared;
  const isSequential = options.schedule === "sequential";
  const meanMs = options.maelstrom?.faultIntervalMs;
  const aimed = clients.createAimedCalls(stopped);
  await runNemeses({
    nemeses,
    system,
    random: seededRandom(options.seed + 2),
    pace: {
      faultMs: options.faultMs,
      quietMs: options.quietMs ?? (meanMs === undefined ? undefined : [meanMs / 2, meanMs * 1.5]),
    },
    isSequential,
    readOnly,
    aimReads: (node, durationMs) => aimed.readFor(node, durationMs),
    clients: run.newKey && {
      hold: (isHeld) => clients.hold(isHeld),
      write: (node, isLarge) => aimed.write(node, isLarge),
    },
    measureImpact: (sinceMs, delayMs) =>
      measureImpact(
        log.recorder.listSince(sinceMs - log.originMs),
        sinceMs - log.originMs,
        log.now(),
        delayMs,
      ),
    electionMs: () => patience.electionMs,
    warmUpMs: isSequential ? WARM_UP_MS : 0,
    awaitRecovery: async (healedAtMs) => {
      await clock.awaitRecovery(healedAtMs - log.originMs, stopped, choosePauseMs(prepared));
      if (!isSequential) return;
      await awaitAllNodes(prepared, healedAtMs - log.originMs, stopped);
      await awaitReplicas(system, stopped);
    },
    awaitFailover: (deposed) => holdUntilFailover(prepared, deposed, stopped),
    beforeStrike: (nemesis) => fillWithTransfers(run, nemesis),
    onTurnEnd: (nemesis) => clock.faultEnded(nemesis),
    // A user's command may be only a client of the real server, as `docker start` is. A built-in
    // system is started directly, and its gateway may send a stopped node's calls to another node,
    // as a client library may.
    listAnswering: (targets, sinceMs) =>
      traits.source === "built-in" || workload.opensClients ? [] : listAnswering(
        log.recorder.listSince(sinceMs - log.originMs),
        targets,
        sinceMs - log.originMs,
      ),
    beforeHeal: (fault, sinceMs) => {
      const { layer } = nemeses.find(({ name }) => name === fault.kind)!;
      if (layer === "links") bypass.inspect(fault, sinceMs - log.originMs, log.now());
    },
    stopped,
    onFault: (fault, place) => {
      log.faults[place] = fault;
      run.setAside?.();
      log.recorder.fault(fault, fault.untilMs === Infinity ? "start" : "heal");
    },
  });
  await aimed.settle();
}

/**
 * Returns the longest wait for a successful call before the next fault. A run that does not wait
 * otherwise does so after a fault that hit a system which was still down, unless it has a set pace.
 */
function choosePauseMs({ log, options, patience }: Prepared): number {
  if (options.recoveryMs !== undefined || options.quietMs || options.maelstrom) {
    return patience.pauseMs;
  }
  const { faults, calls } = log.snapshot();
  const last = faults.findLast(({ untilMs }) => untilMs < Infinity);
  return last === undefined || createLoadTest(faults, calls)(last) ? 0 : patience.recoveryMs;
}

/** Waits until the nodes that served have done so since `sinceMs`, or a fault on one is wasted. */
async function awaitAllNodes(
  { log: { calls }, options, listServing }: Prepared,
  sinceMs: number,
  stopped: () => boolean,
): Promise<void> {
  const called = listCalled(options, listServing(abridgeHistory(calls)));
  const haveServed = () => {
    const waiting = new Set(called);
    for (let i = calls.length - 1; i >= 0 && calls[i]!.atMs >= sinceMs; i--) {
      const { node, outcome } = calls[i]!;
      if (outcome?.type === "ok") waiting.delete(node);
    }
    return waiting.size === 0;
  };
  await sleepUnlessAborted(REJOIN_TIMEOUT_MS, () => stopped() || haveServed());
}

/** Waits until no node is rejoining. A fault on the leader would leave no majority to take over. */
async function awaitReplicas(system: System, stopped: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + REJOIN_TIMEOUT_MS;
  while (!stopped() && performance.now() < deadlineMs) {
    const statuses = await Promise.all(system.nodes.map((node) => system.status(node)));
    if (!statuses.flat().some((status) => status?.isRejoining)) return;
    await sleepUnlessAborted(REJOIN_POLL_MS, stopped);
  }
}

/** Holds a fault on the leader until another node acknowledges a write. */
async function holdUntilFailover(
  { log, options, system, traits, patience, workload }: Prepared,
  { node, afterMs = 0 }: Deposed,
  stopped: () => boolean,
): Promise<Failover | undefined> {
  const { faults } = log;
  const timeoutMs = patience.failoverMs;
  const isAlone = faults.filter(({ untilMs }) => untilMs === Infinity).length === 1;
  if (timeoutMs === 0 || options.maelstrom || system.nodes.length < 3 || !isAlone) return undefined;
  const count = faults.length;
  return await awaitFailover(node.name, log.now() + afterMs, timeoutMs, {
    calls: log.calls,
    now: log.now,
    // Another fault may take away the majority.
    stopped: () => stopped() || faults.length > count,
    // A write shows nothing if it went to another partition, or a library sent it to the old leader.
    stillLeads: () =>
      (traits.isPartitioned || workload.opensClients === true) && log.leader === node.name,
    hasSuccessor: () => (log.leader ?? node.name) !== node.name,
  });
}

/** Favours `bank` just before a crash, which can only tear a transaction that is in flight. */
async function fillWithTransfers(run: WorkloadRun, nemesis: string): Promise<void> {
  const isCrash = /^(kill|restart-|power-cut)/.test(nemesis);
  if (!isCrash || !run.parts?.some(({ name }) => name === "bank")) return;
  run.favour?.(["bank"]);
  await sleep(BEFORE_CRASH_MS);
  run.favour?.([]);
}
