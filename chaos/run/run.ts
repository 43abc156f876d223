// Executes one chaos run:
//
// 1. Start the system and probe its API.
// 2. Run the clients and the nemeses concurrently, until the time limit or the first violation.
// 3. Heal all faults, check that every node serves again, and perform the final reads.
// 4. Stop the system, check the history and write the report.
//
// All processes are stopped on every path. An error in the runner never results in a pass.

import { detectCapabilities, probeApi } from "../systems/api_probe.ts";
import { classify, formatViolation, summarizeAnomalies } from "../check/anomalies.ts";
import { bypassCheck, type CutPeriod, findCrossing } from "../check/bypass.ts";
import { RunClock } from "./run_clock.ts";
import { isModulePath } from "../systems/module/system.ts";
import { COMMAND_PREFIX } from "../systems/program/command.ts";
import { runBackgroundLoad } from "../loads/background_load.ts";
import { ColdData, TIERING_FLAGS } from "../loads/cold_data.ts";
import {
  checkCoverage,
  checkFailover,
  checkSuccessCounts,
  type CoverageCheck,
  describeOutages,
  measureOutages,
  SERVICE_CHECK,
} from "../check/coverage_checks.ts";
import { checkMajorityService, withoutConflicts } from "../check/availability.ts";
import { awaitFailover, FAILOVER_TIMEOUT_MS } from "../nemeses/failover.ts";
import { toOperations } from "../workloads/operations.ts";
import { describeRefusals, findPortClash, probeService } from "../check/recovery.ts";
import { HistoryFile } from "./history_file.ts";
import { startWatchdog } from "./interrupt_watchdog.ts";
import { type CheckResult, checkRunInWorker, isViolation, selectPart } from "../check/check.ts";
import type { PartialCheck } from "../check/check_thread.ts";
import { untilViolation } from "../check/online_check.ts";
import { findMutant, MutatedCheckout } from "../mutants/mutated_checkout.ts";
import {
  brokenInvariants,
  damagesFiles,
  readNodeLogs,
  snapshotsSent,
  unexplainedDamage,
} from "../check/node_logs.ts";
import { findNemeses, partitionBySupport, requiredSetup, runNemeses } from "../nemeses/mod.ts";
import { leadInTurn } from "./leader_rotation.ts";
import { explainUnavailable } from "../systems/unavailable_faults.ts";
import { LeaderObserver } from "../base/leader_observer.ts";
import { DEFAULTS } from "../maelstrom/options.ts";
import { unavailability } from "../maelstrom/availability.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { bounded } from "./shutdown_timeout.ts";
import { formatCommand, runName, type RunOptions } from "../options.ts";
import { decideCombinedVerdict } from "../check/verdict.ts";
import { seededRandom } from "../base/random.ts";
import { ReadReplicaLoad } from "../loads/read_replicas.ts";
import type { RunRecord } from "../check/run_record.ts";
import { writeReport } from "../report/write.ts";
import { createSystem } from "../systems/mod.ts";
import type { Deposed, Fault, Feature, Nemesis, NodeExit, Statistic, System } from "../types.ts";
import { describeEnvironment } from "./versions.ts";
import { Clients } from "../workloads/clients.ts";
import { findWorkload, missingFeatures, type WorkloadVariant } from "../workloads/mod.ts";
import { Recorder } from "../workloads/recorder.ts";
import type {
  RecordedCall,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
} from "../workloads/types.ts";

/** Read-only view of a run in progress. */
export interface RunView {
  readonly name: string;
  readonly options: RunOptions;
  readonly phase: string;
  /** Time since the clients started, or 0 before that. */
  readonly elapsedMs: number;
  readonly counts: Recorder["counts"];
  readonly calls: readonly RecordedCall[];
  readonly faults: readonly Fault[];
  readonly leader: string | undefined;
  readonly term: number;
  readonly elections: number;
}

export interface RunHooks {
  /** Report directory. Its existing contents are deleted. */
  readonly out: string;
  /** Ends the run early. Faults are still healed, processes stopped and the report written. */
  readonly signal?: AbortSignal;
  /** Called once, before the system is started. */
  readonly onStart?: (view: RunView) => void;
  /**
   * Called with the detected features of the system, before the clients start. It may return the
   * workload and rate to use instead.
   */
  readonly onOffers?: (offers: readonly Feature[]) => Pick<RunOptions, "workload" | "rate"> | void;
  /** True if an earlier run has probed the optional features. */
  readonly isProbed?: boolean;
}

const HEAL_TIMEOUT_MS = 40_000;
/** Time within which every node must serve after the last heal, unless `recoveryMs` is longer. */
const RECOVERY_TIMEOUT_MS = 20_000;
/** Least time for the recovery check, and for each step of collecting evidence of a violation. */
const PROBE_TIMEOUT_MS = 5000;
/** Time in which the nodes that serve at all have done so, before the first fault. */
const BASELINE_TIMEOUT_MS = 1000;
/** Longest wait before the next fault of a sequential schedule, until every node serves again. */
const REJOIN_TIMEOUT_MS = 4000;
/** Time without faults at the start of a sequential schedule. */
const WARM_UP_MS = 1000;
/** Time before a crash in which a combined run favours transactions. */
const BEFORE_CRASH_MS = 200;
/** Share of time without a success to which an extension of the run reduces its outages. */
const OUTAGE_SHARE = 0.5;
/** Limits of the search for outdated reads, which are repeated on every node after a pause. */
const CONFIRM = { callsMax: 50_000, readsMax: 60, pauseMs: 500 };
/** Features that are probed in every run, because the workloads adapt to the result. */
const BASIC_FEATURES: readonly Feature[] = ["kv", "conditions", "txn", "steps"];
/** Time for which an interrupted run waits for its calls in flight and its heals. */
const INTERRUPT_GRACE_MS = 700;
/** Longest history that an interrupted run still checks, because it must end within 3 s. */
const INTERRUPTED_CALLS_MAX = 20_000;
const BEFORE_TIMEOUT_MS = 20_000;
const AFTER_TIMEOUT_MS = 30_000;
/** Time allowed for nodes to converge after the last fault, as in Maelstrom. */
const SETTLE_TIMEOUT_MS = 10_000;
const SETTLE_PAUSE_MS = 200;
/**
 * The lowest snapshot threshold that a node accepts, so that lagging nodes soon need a snapshot.
 */
const SNAPSHOT_FLAGS = ["--snapshot-log-bytes", "1048576"];

class Run implements RunView {
  readonly name: string;
  options: RunOptions;
  readonly faults: Fault[] = [];
  phase = "starting the system";
  readonly #out: string;
  readonly #signal: AbortSignal | undefined;
  readonly #onOffers: RunHooks["onOffers"];
  readonly #history: HistoryFile;
  readonly #recorder: Recorder;
  #workload: WorkloadDefinition;
  #variant: WorkloadVariant;
  #isProbed: boolean;
  readonly #nemeses: readonly Nemesis[];
  readonly #startedAt = new Date().toISOString();
  #originMs = performance.now();
  #observer: LeaderObserver | undefined;
  #run: WorkloadRun | undefined;
  #coldData: ColdData | undefined;
  #readReplicas: ReadReplicaLoad | undefined;
  #versions: Readonly<Record<string, string>> = {};
  #nodes: readonly string[] = [];
  #ends: readonly NodeExit[] = [];
  #stats: readonly Statistic[] = [];
  #filesOf: NonNullable<System["files"]> = () => ({});
  #promisesApplied = false;
  #endedMs = 0;
  /** True if online checking found a violation and ended the run early. */
  #isViolated = false;
  /** True once online checking has found a violation. The clients may still be running. */
  #areFaultsOver = false;
  #isComplete = false;
  /** Time at which the clients stopped, before the final reads. */
  #drivenMs: number | undefined;
  #finalFrom = Infinity;
  /** Whether every node served before the first fault. In some systems only the leader does. */
  #doAllServe = true;
  #notRecovered: readonly Violation[] = [];
  /** Periods in which proxied links were cut. */
  readonly #cuts: CutPeriod[] = [];
  /** Description of a connection between nodes that avoids the link proxy. */
  #bypass: string | undefined;
  #bypassSearch: Promise<void> | undefined;
  /** Number of node exits that feature detection provoked, which do not count against the run. */
  #probeExits = 0;
  /** The nemeses' task. */
  #faultsHealed: Promise<unknown> | undefined;
  /** Names of the nodes whose files were damaged, and which may therefore refuse to run. */
  readonly #damaged = new Set<string>();
  /** Checks that were waived at the end of the run. */
  readonly #waived: Record<string, number> = {};

  constructor(options: RunOptions, hooks: RunHooks) {
    this.options = options;
    this.name = runName(options);
    this.#out = hooks.out;
    this.#signal = hooks.signal;
    this.#onOffers = hooks.onOffers;
    this.#isProbed = hooks.isProbed ?? false;
    this.#history = new HistoryFile(`${hooks.out}/history.ndjson`);
    this.#recorder = new Recorder(() => this.#now(), (line) => this.#history.write(line));
    this.#variant = { consistency: options.consistency };
    this.#workload = findWorkload(options.workload, this.#variant);
    this.#nemeses = findNemeses(options.nemeses, options.faults);
  }

  get elapsedMs(): number {
    return this.#run === undefined ? 0 : this.#now();
  }

  get counts(): Recorder["counts"] {
    return this.#recorder.counts;
  }

  get calls(): readonly RecordedCall[] {
    return this.#recorder.calls;
  }

  get leader(): string | undefined {
    return this.#observer?.leader?.name;
  }

  get term(): number {
    return this.#observer?.term ?? 0;
  }

  get elections(): number {
    return this.#observer?.elections.length ?? 0;
  }

  #now(): number {
    return performance.now() - this.#originMs;
  }

  readonly #interrupted = (): boolean => this.#signal?.aborted === true;

  async go(): Promise<RunRecord> {
    let problem: string | undefined;
    const tree = this.#mutantTree();
    try {
      const system = await this.#system(tree);
      try {
        await this.#unlessInterrupted(this.#drive(system));
      } finally {
        this.#recorder.close();
        this.phase = "stopping the system";
        this.#endedMs = this.#now();
        this.#ends = system.ends.slice(this.#probeExits)
          .filter(({ node }) => !this.#damaged.has(node));
        this.#stats = system.figures?.(this.#recorder.calls.length) ?? [];
        this.#filesOf = (context) => system.files?.(context) ?? {};
        await system.stop();
      }
    } catch (cause) {
      problem = cause instanceof Error ? cause.message : String(cause);
    } finally {
      this.#history.close();
      tree?.remove();
    }
    this.phase = "checking";
    const lastWords = `chaos: the history is too long for a report in time: ${this.#history.path}`;
    using _watchdog = this.calls.length > INTERRUPTED_CALLS_MAX
      ? await startWatchdog(lastWords, this.#interrupted)
      : undefined;
    const record = await this.#conclude(problem);
    this.phase = "writing the report";
    writeReport(record, this.#out);
    return record;
  }

  /**
   * Waits for `task`, but abandons it soon after an interruption. Stopping the system ends every
   * fault, except a user's own.
   */
  async #unlessInterrupted(task: Promise<void>): Promise<void> {
    let isOver = false;
    const abandon = async () => {
      await sleepUnlessAborted(Infinity, () => isOver || this.#interrupted());
      await sleepUnlessAborted(INTERRUPT_GRACE_MS, () => isOver);
      if (this.options.faults !== undefined) await this.#faultsHealed;
    };
    await Promise.race([task, abandon()]).finally(() => isOver = true);
  }

  /** Creates a checkout of Pontoon with the requested mutant applied, if there is one. */
  #mutantTree(): MutatedCheckout | undefined {
    const { mutant } = this.options;
    if (mutant === undefined) return undefined;
    const tree = MutatedCheckout.create();
    tree.switchTo(findMutant(mutant));
    return tree;
  }

  #system(tree: MutatedCheckout | undefined): Promise<System> {
    const { proxy, faulty, spares, mayCutPower } = requiredSetup(this.#nemeses);
    const { nemeses, faults, readReplicas = 0 } = this.options;
    const named = findNemeses(nemeses.filter((name) => name !== "all"), faults);
    return createSystem({
      name: this.options.system,
      nodes: this.options.nodes,
      seed: this.options.seed,
      dir: `${this.#out}/nodes`,
      net: this.options.net === "netns" ? "netns" : proxy || readReplicas > 0 ? "proxy" : "none",
      faulty,
      spares,
      readReplicas,
      redis: this.#workload.needs.includes("frontends"),
      program: this.options,
      consistency: this.options.consistency,
      settings: this.options.settings,
      signal: this.#signal,
      mayCutPower,
      mayDamage: named.some(({ needs }) => needs.includes("files")),
      mayKill: named.some(({ needs }) => needs.includes("processes")),
      ...(this.options.maelstrom === undefined ? {} : { maelstrom: this.options.maelstrom }),
      ...(tree === undefined ? {} : { root: `${tree.folder}/` }),
      flags: [
        ...["--partitions", String(this.options.partitions ?? this.#workload.partitions ?? 1)],
        ...(this.options.expect.includes("snapshot-sent") ? SNAPSHOT_FLAGS : []),
        ...(this.options.tiering ? TIERING_FLAGS : []),
      ],
    });
  }

  /** Returns the nemeses to run. `all` skips unsupported nemeses, but naming one is an error. */
  #supportedNemeses(system: System): readonly Nemesis[] {
    const { can, cannot } = partitionBySupport(this.#nemeses, system.abilities);
    const missing = cannot.find(({ name }) => this.options.nemeses.includes(name));
    if (missing !== undefined) throw explainUnavailable(missing, system);
    return can;
  }

  async #drive(system: System): Promise<void> {
    const { options } = this;
    this.#variant = { ...this.#variant, isNative: system.features.has("steps") };
    this.#workload = findWorkload(options.workload, this.#variant);
    const lacking = missingFeatures(this.#workload, [...system.features]);
    if (lacking.length > 0) {
      throw new Error(
        `${system.name} lacks ${
          lacking.join(", ")
        }, which the workload ${options.workload} requires`,
      );
    }
    const { mutant } = options;
    this.#versions = {
      ...await system.versions(),
      ...await describeEnvironment(),
      ...(mutant === undefined ? {} : { mutant }),
    };
    await this.#workload.load?.();
    await system.start();
    if (this.#interrupted()) return;
    const nemeses = this.#supportedNemeses(system);
    this.phase = "probing the API";
    const speaksHttp = !system.features.has("messages");
    if (this.#onOffers !== undefined) {
      await probeApi(system, ["kv"], `${options.seed}-kv`);
      const offers = await detectCapabilities(system, String(options.seed));
      const chosen = this.#onOffers(this.#variant.isNative ? [...offers, "steps"] : offers);
      if (chosen) {
        this.options = { ...options, workload: chosen.workload, rate: chosen.rate };
        this.#workload = findWorkload(chosen.workload, this.#variant);
        this.#isProbed = true;
      }
      this.#probeExits = system.ends.length;
      await system.ready(HEAL_TIMEOUT_MS);
    }
    const needs = this.#workload.needs
      .filter((need) => !this.#isProbed || BASIC_FEATURES.includes(need));
    const { tellsNew, repeats } = speaksHttp
      ? await probeApi(system, needs, String(options.seed))
      : { tellsNew: true, repeats: false };
    if (speaksHttp && !system.name.startsWith("pontoon")) {
      const { nodes } = system;
      const refusals = await probeService(
        nodes,
        nodes.length,
        BASELINE_TIMEOUT_MS,
        this.#interrupted,
      );
      this.#doAllServe = refusals.length === 0 || nodes.length - refusals.length > 1;
    }
    if (options.tiering) {
      this.phase = "writing cold data";
      this.#coldData = new ColdData(() => system.nodes, seededRandom(options.seed + 4));
      await this.#coldData.fill(() => this.#signal?.aborted === true);
    }
    if (options.readReplicas) {
      this.#readReplicas = new ReadReplicaLoad(system, seededRandom(options.seed + 5));
    }
    this.#nodes = system.nodes.map(({ name }) => name);
    this.#promisesApplied = system.features.has("applied");
    const random = seededRandom(options.seed);
    this.#originMs = performance.now();
    const settings = {
      keys: options.keys,
      promisesApplied: this.#promisesApplied,
      hasIdempotency: repeats && system.features.has("idempotency"),
      hasSdk: system.features.has("frontends"),
      leases: system.leases,
      tellsNew,
      negativeBalances: options.negativeBalances,
      maelstrom: options.maelstrom ?? DEFAULTS,
    };
    const run = this.#workload.start({
      ...settings,
      nodes: () => system.nodes,
      random,
      now: () => this.#now(),
    });
    this.#run = run;
    this.#observer = new LeaderObserver(system, () => this.#now());
    let watching = true;
    const watched = this.#observer.watch(() => !watching);
    try {
      await this.#runWorkload(system, run, settings, nemeses);
    } finally {
      watching = false;
      await run.close?.();
      await watched;
      await this.#bypassSearch;
    }
  }

  /** Runs the setup calls, the workload with its faults, and the final reads. */
  async #runWorkload(
    system: System,
    run: WorkloadRun,
    settings: PartialCheck["settings"],
    nemeses: readonly Nemesis[],
  ): Promise<void> {
    const { options } = this;
    let failed = false;
    const clock = new RunClock(options, nemeses, this.calls, () => this.#now());
    const stopped = () => failed || this.#isViolated || this.#interrupted() || clock.isOver;
    let clientsStopped = stopped;
    const faultsStopped = () => stopped() || this.#areFaultsOver;
    const isSequential = options.schedule === "sequential";
    const readOnly = new Set<string>();
    const clients = new Clients(
      {
        nodes: () => system.nodes,
        concurrency: options.concurrency,
        rate: options.rate,
        habit: options.clients,
        random: seededRandom(options.seed + 1),
        runId: `chaos-${options.seed}-${Date.now()}`,
        stopped: () => clientsStopped(),
        interrupted: this.#interrupted,
        readOnly,
        leader: () => this.#observer?.leader,
        ...(system.askAs && { askAs: (process) => system.askAs!(process) }),
      },
      run,
      this.#recorder,
    );
    this.phase = "preparing";
    await clients.decide(run.before ?? [], "the setup calls succeed", BEFORE_TIMEOUT_MS);
    this.phase = "running";
    clock.start();
    const meanMs = options.maelstrom?.faultIntervalMs;
    const orStop = <T>(part: Promise<T> | undefined) =>
      part?.catch((cause) => {
        failed = true;
        throw cause;
      });
    const broken = runNemeses({
      nemeses,
      system,
      random: seededRandom(options.seed + 2),
      pace: {
        faultMs: options.faultMs,
        quietMs: options.quietMs ?? (meanMs === undefined ? undefined : [meanMs / 2, meanMs * 1.5]),
      },
      isSequential,
      readOnly,
      aimReads: (node, durationMs) => clients.aimReads(node, durationMs),
      warmUpMs: isSequential ? WARM_UP_MS : 0,
      awaitRecovery: async (healedAtMs) => {
        await clock.awaitRecovery(healedAtMs - this.#originMs, faultsStopped);
        if (isSequential) {
          await this.#awaitAllNodes(system, healedAtMs - this.#originMs, faultsStopped);
        }
      },
      awaitFailover: (deposed) => this.#awaitFailover(system, deposed, faultsStopped),
      beforeStrike: (nemesis) => fillWithTransfers(run, nemesis),
      onTurnEnd: (nemesis) => clock.faultEnded(nemesis),
      beforeHeal: (fault, sinceMs) => this.#checkForBypass(system, fault, sinceMs),
      stopped: faultsStopped,
      onFault: (fault, place) => {
        this.faults[place] = fault;
        const { needs } = nemeses.find(({ name }) => name === fault.kind)!;
        if (needs.includes("files") && system.abilities.has("unknown-files")) {
          for (const node of fault.targets) this.#damaged.add(node);
        }
        this.#recorder.fault(fault, fault.untilMs === Infinity ? "start" : "heal");
      },
    });
    this.#faultsHealed = broken;
    const filling = options.expect.includes("snapshot-sent")
      ? runBackgroundLoad(() => system.nodes, seededRandom(options.seed + 3), stopped)
      : undefined;
    const parts = await Promise.allSettled([
      orStop(bounded(filling, "the background load", stopped)),
      orStop(bounded(this.#coldData?.cycle(stopped), "the load on cold data", stopped)),
      orStop(bounded(this.#readReplicas?.cycle(stopped), "the load on read replicas", stopped)),
      orStop(bounded(clients.drive(), "the clients", stopped)),
      orStop(bounded(run.beside?.(stopped), "the workload's background task", stopped)),
      orStop(bounded(broken, "the final heal", stopped)),
      (run.model ?? run.parts ?? run.hasPrefixChecks ?? run.isStateless) &&
      this.#checkOnline(run, settings, stopped),
    ]);
    this.#drivenMs = this.#now();
    for (const part of parts) if (part.status === "rejected") throw part.reason;
    if (this.#interrupted()) return;
    if (options.rate === 0) throw new Error("no operations were run because of --rate 0");
    if (this.#isViolated) return await this.#collectEvidence(system, run, clients);
    this.phase = "healing";
    const { recoveryMs = 0 } = options;
    await this.#retireDamagedNodes(system);
    await this.#checkRecovery(system);
    if (this.#notRecovered.length > 0 || this.#interrupted()) return;
    await system.ready(Math.max(HEAL_TIMEOUT_MS, recoveryMs));
    const needsMore = this.#planExtension(run);
    if (needsMore()) {
      this.phase = "running without faults";
      clientsStopped = () => this.#interrupted() || !needsMore();
      await clients.drive();
      this.#drivenMs = this.#now();
    }
    this.phase = "final reads";
    this.#finalFrom = this.#recorder.position;
    const settleByMs = this.#now() + SETTLE_TIMEOUT_MS;
    const read = () =>
      clients.read(run.after(), "the final reads succeed", Math.max(AFTER_TIMEOUT_MS, recoveryMs));
    await read();
    while (run.settled?.() === false && !await this.#isOver(settleByMs)) await read();
    await this.#confirmOutdatedReads(run, clients);
    if (options.leadsInTurn) await this.#readUnderEachLeader(system, run, clients);
    await this.#coldData?.finish();
    await this.#readReplicas?.finish();
    this.#isComplete = !this.#interrupted();
    await run.finish?.();
  }

  /**
   * Returns a test of whether the clients must continue without faults, because outages have filled
   * the run or one of several workloads has had too few calls. A user who sets the pace of a single
   * workload gets no extension.
   */
  #planExtension(run: WorkloadRun): () => boolean {
    const { maelstrom, schedule, quietMs, faultMs, rate, timeLimitMs } = this.options;
    const isPaced = !run.parts && schedule !== "sequential" && (quietMs ?? faultMs) !== undefined;
    if (maelstrom !== undefined || isPaced) return () => false;
    const servedByMs = describeOutages(this.calls, this.#drivenMs!, rate) === undefined
      ? 0
      : measureOutages(this.calls, this.#now(), rate) / OUTAGE_SHARE;
    const endMs = this.#now() + timeLimitMs;
    let [isNeeded, nextCheckMs] = [true, 0];
    return () => {
      const nowMs = this.#now();
      if (!isNeeded || nowMs < nextCheckMs) return isNeeded;
      nextCheckMs = nowMs + SETTLE_PAUSE_MS;
      const lacking = this.#checkParts(run).flatMap(({ passed, workload }) =>
        passed ? [] : workload!
      );
      run.favour?.(lacking);
      return isNeeded = nowMs < endMs && (nowMs < servedByMs || lacking.length > 0);
    };
  }

  /** Checks that each workload of a combined run has enough successes. */
  #checkParts({ parts = [] }: WorkloadRun): CoverageCheck[] {
    // The final reads do not count, because they would raise the number that is required.
    const driven = this.calls.filter(({ call }) => call < this.#finalFrom);
    return parts.flatMap(({ name, kinds }) =>
      checkSuccessCounts({ calls: driven.filter(({ workload }) => workload === name), kinds }, name)
    );
  }

  /** Waits until every node has served since `sinceMs`. A fault on a node that is out is wasted. */
  async #awaitAllNodes(system: System, sinceMs: number, stopped: () => boolean): Promise<void> {
    const { clients, concurrency } = this.options;
    if (!this.#doAllServe || clients === "follow" || concurrency < system.nodes.length) return;
    const haveServed = () => {
      const waiting = new Set(system.nodes.map(({ name }) => name));
      for (let i = this.calls.length - 1; i >= 0 && this.calls[i]!.atMs >= sinceMs; i--) {
        const { node, outcome } = this.calls[i]!;
        if (outcome?.type === "ok") waiting.delete(node);
      }
      return waiting.size === 0;
    };
    await sleepUnlessAborted(REJOIN_TIMEOUT_MS, () => stopped() || haveServed());
  }

  /** Holds a fault on the leader until another node acknowledges a write. */
  async #awaitFailover(system: System, { node, afterMs = 0 }: Deposed, stopped: () => boolean) {
    const { faultMs, failoverMs = faultMs ? 0 : FAILOVER_TIMEOUT_MS, maelstrom } = this.options;
    const isAlone = this.faults.filter(({ untilMs }) => untilMs === Infinity).length === 1;
    if (failoverMs === 0 || maelstrom || system.nodes.length < 3 || !isAlone) return undefined;
    // A system that has shown no failover gets less time, because its primary may be fixed.
    const outcomes = this.faults.flatMap(({ failover }) => failover ?? []);
    const timeoutMs = outcomes.at(-1) === false ? failoverMs / 3 : failoverMs;
    const count = this.faults.length;
    return await awaitFailover(node.name, this.#now() + afterMs, timeoutMs, {
      calls: this.calls,
      now: () => this.#now(),
      // Another fault may take away the majority.
      stopped: () => stopped() || this.faults.length > count,
      // A write to another partition shows nothing.
      stillLeads: () => system.name.startsWith("pontoon") && this.leader === node.name,
    });
  }

  /** Repeats the final reads under each other leader. */
  async #readUnderEachLeader(system: System, run: WorkloadRun, clients: Clients): Promise<void> {
    this.#waived["final reads under a node that never led"] = await leadInTurn(system, {
      stopped: this.#interrupted,
      read: (first) => {
        const reads = run.after().map((call) => ({ ...call, first }));
        return clients.read(reads, "the final reads succeed", AFTER_TIMEOUT_MS);
      },
      onPause: (fault) => this.faults.push(fault),
    });
  }

  /** Removes the nodes that do not serve after damage to their files, which is no violation. */
  async #retireDamagedNodes(system: System): Promise<void> {
    const damaged = system.nodes.filter(({ name }) => this.#damaged.has(name));
    const refusals = await probeService(damaged, Infinity, PROBE_TIMEOUT_MS, this.#interrupted);
    for (const node of damaged) {
      const refuses = refusals.some((refusal) => refusal.node === node.name);
      if (refuses && (this.#doAllServe || await system.leader() !== node)) {
        await system.retire?.(node);
      }
    }
    this.#waived["recovery of a node with damaged files"] = refusals.length;
  }

  /** Records a violation for each node that does not serve soon after the last heal. */
  async #checkRecovery(system: System): Promise<void> {
    if (system.features.has("messages")) return;
    const { nodes, name } = system;
    const limitMs = Math.max(
      name.startsWith("pontoon") ? HEAL_TIMEOUT_MS : RECOVERY_TIMEOUT_MS,
      this.options.recoveryMs ?? 0,
    );
    const healedMs = Math.max(this.#originMs, ...this.faults.map(({ untilMs }) => untilMs));
    const timeoutMs = Math.max(PROBE_TIMEOUT_MS, healedMs + limitMs - performance.now());
    const enough = this.#doAllServe ? nodes.length : 1;
    const refusals = await probeService(nodes, enough, timeoutMs, this.#interrupted);
    if (nodes.length - refusals.length >= enough || this.#interrupted()) return;
    const hasExited = ({ node }: { node: string }) => system.ends.some((end) => end.node === node);
    const exited = refusals.filter(hasExited).map(({ node }) => node);
    const clash = findPortClash(nodes.filter(({ name }) => exited.includes(name)));
    if (clash !== undefined) throw new Error(clash);
    this.#notRecovered = describeRefusals(refusals, performance.now() - healedMs);
  }

  /** Reads after a violation, to tell a lost write from a stale read. A failure changes nothing. */
  async #collectEvidence(system: System, run: WorkloadRun, clients: Clients): Promise<void> {
    this.phase = "final reads";
    try {
      await this.#retireDamagedNodes(system);
      await system.ready(PROBE_TIMEOUT_MS);
      this.#finalFrom = this.#recorder.position;
      await clients.read(run.after(), "the final reads succeed", PROBE_TIMEOUT_MS);
      await this.#confirmOutdatedReads(run, clients);
    } catch {
      // The violation is named by the evidence so far.
    }
  }

  /** Repeats the reads that missed a write on every node. The write is lost if all miss it again. */
  async #confirmOutdatedReads(run: WorkloadRun, clients: Clients): Promise<void> {
    if (this.calls.length > CONFIRM.callsMax) return;
    const suspects = (run.parts ?? [{ name: undefined, run }]).flatMap(({ name, run }) => {
      if (run.model === undefined) return [];
      const calls = this.calls.filter(({ workload }) => workload === name);
      return classify({ operations: toOperations(calls), workload: name }, calls);
    }).filter(({ anomaly }) => anomaly === "stale read" || anomaly === "lost write");
    const positions = suspects.map(({ calls }) => calls.at(-1)!);
    const reads = clients.repeatEverywhere(positions, CONFIRM.readsMax);
    if (reads.length === 0) return;
    await sleepUnlessAborted(CONFIRM.pauseMs, this.#interrupted);
    // If only the leader serves, its reads are the final ones.
    const routed = this.#doAllServe
      ? reads
      : reads.map(({ at, ...call }) => ({ ...call, first: at }));
    await clients.read(routed, "the repeated reads succeed", PROBE_TIMEOUT_MS).catch(() => {});
  }

  /** Collects evidence that a user's system avoids the proxy, at the end of a link fault. */
  #checkForBypass(system: System, fault: Fault, sinceMs: number): void {
    const isProgram = system.name.startsWith(COMMAND_PREFIX);
    const { layer } = this.#nemeses.find(({ name }) => name === fault.kind)!;
    if (system.links?.net !== "proxy" || layer !== "links" || fault.kind === "clients") return;
    // A module's client may do its own routing, so its calls prove nothing about the links.
    if (isProgram && fault.kind.startsWith("partition")) {
      this.#cuts.push({
        links: fault.targets,
        fromMs: sinceMs - this.#originMs,
        toMs: this.#now(),
      });
    }
    if (!isProgram && !isModulePath(system.name)) return;
    // Reading the socket table can take seconds, so it must not delay the heal.
    this.#bypassSearch ??= system.findBypass?.().then((found) => {
      this.#bypass ??= found;
      this.#bypassSearch = undefined;
    });
  }

  /** Runs online checking, which ends the run at the first violation. */
  async #checkOnline(
    run: WorkloadRun,
    settings: PartialCheck["settings"],
    stopped: () => boolean,
  ): Promise<void> {
    const partial = () => ({ evidence: this.#evidence(), settings, variant: this.#variant });
    const { workload } = this.options;
    const onViolation = () => this.#areFaultsOver = true;
    this.#isViolated = await untilViolation(workload, run, partial, onViolation, stopped);
  }

  /** Returns the calls, faults and elections recorded so far. */
  #evidence(): RecordedRun {
    return {
      calls: this.#recorder.calls,
      faults: this.faults.map((fault) => ({
        ...fault,
        atMs: fault.atMs - this.#originMs,
        untilMs: fault.untilMs - this.#originMs,
      })),
      elections: this.#observer?.allElections ?? [],
      isComplete: this.#isComplete,
      finalFrom: this.#finalFrom,
    };
  }

  /** Pauses briefly. Returns true if `endMs` has passed or the run was interrupted. */
  async #isOver(endMs: number): Promise<boolean> {
    await sleep(SETTLE_PAUSE_MS);
    return this.#now() > endMs || this.#signal?.aborted === true;
  }

  /** Applies `--availability` to the calls before the final reads. */
  #checkAvailability(faults: readonly Fault[]): { violations: Violation[]; exempt: number } {
    const { maelstrom, availability = maelstrom?.availability, system } = this.options;
    if (availability === undefined) return { violations: [], exempt: 0 };
    const calls = maelstrom
      ? this.calls
      : withoutConflicts(this.calls.filter(({ call }) => call < this.#finalFrom));
    return system.startsWith("pontoon")
      ? checkMajorityService(calls, this.#nodes, faults, availability)
      : { violations: unavailability(calls, availability), exempt: 0 };
  }

  async #conclude(problem: string | undefined): Promise<RunRecord> {
    const evidence = this.#evidence();
    const { calls } = evidence;
    const bypass = this.#bypass ?? findCrossing(calls, this.#nodes, this.#cuts);
    const isBypassed = ({ kind }: Fault) => bypass !== undefined && kind.startsWith("partition");
    const faults = evidence.faults.map((fault) => ({
      ...fault,
      bit: fault.bit && !isBypassed(fault),
      untilMs: Math.min(fault.untilMs, this.#endedMs),
    }));
    const elections = this.#observer?.elections ?? [];
    const logs = readNodeLogs(`${this.#out}/nodes`);
    const sent = snapshotsSent(logs);
    const run = this.#run ?? this.#workload.start({
      keys: this.options.keys,
      nodes: () => [],
      random: seededRandom(this.options.seed),
      promisesApplied: false,
      hasIdempotency: false,
      now: () => 0,
    });
    const isTooLong = this.#interrupted() && calls.length > INTERRUPTED_CALLS_MAX;
    const checked = await checkRunInWorker(
      run,
      { ...evidence, faults, ...isTooLong && { calls: [] } },
      this.#promisesApplied,
      this.options.workload,
      () => this.#signal?.aborted === true,
    );
    const interrupted = this.#signal?.aborted === true;
    // An aborted run may have corrupted files without recording the fault.
    const isCut = interrupted || problem !== undefined;
    const damage = isCut && this.options.nemeses.some(damagesFiles)
      ? []
      : unexplainedDamage(logs, faults);
    const service = this.#checkAvailability(faults);
    const violations = [
      ...damage,
      ...brokenInvariants(logs),
      ...this.#coldData?.violations ?? [],
      ...this.#readReplicas?.violations ?? [],
      ...this.#notRecovered,
      ...service.violations,
    ];
    const whole = { ...checked, violations: [...checked.violations, ...violations] };
    if (this.#isViolated && !interrupted && ![whole, ...whole.others ?? []].some(isViolation)) {
      problem ??= "online checking reported a violation that the complete history does not show";
    }
    const gates = checkCoverage({
      calls,
      kinds: this.#workload.kinds,
      faults,
      ends: this.#ends,
      nemeses: this.options.nemeses,
      elections: elections.length,
      snapshotsSent: sent,
      expect: this.options.expect,
    });
    if (this.#coldData !== undefined) gates.push(this.#coldData.coverageCheck);
    if (this.#readReplicas !== undefined) gates.push(this.#readReplicas.coverageCheck);
    if (bypass !== undefined) gates.unshift(bypassCheck(bypass));
    const outages = describeOutages(calls, this.#drivenMs ?? this.#endedMs, this.options.rate);
    if (outages !== undefined) gates.push({ name: SERVICE_CHECK, passed: false, detail: outages });
    const failovers = faults.flatMap(({ failover }) => failover ?? []);
    const { system } = this.options;
    const mustFailOver = /^(pontoon|etcd)/.test(system) && !isModulePath(system);
    gates.push(...checkFailover(faults, elections.map(({ leader }) => leader), mustFailOver));
    const own = { ...evidence, faults };
    const waivers = [
      ...run.parts?.map((part) => part.run.waived?.(selectPart(own, part))) ?? [run.waived?.(own)],
      {
        "failover during a fault on the leader": failovers.filter((one) => !one).length,
        "recovery of nodes that never served": this.#doAllServe ? 0 : this.#nodes.length - 1,
        "availability around a fault or in a minority": service.exempt,
        ...this.#waived,
      },
    ].flatMap((one) => Object.entries(one ?? {})).filter(([, count]) => count > 0);
    gates.push(...this.#checkParts(run));
    const { judgement, ...outcome } = decideCombinedVerdict(
      whole,
      calls,
      gates,
      interrupted,
      problem,
    );
    const anomalies = summarizeAnomalies(judgement, calls, faults);
    const wrongMs = violationTimeMs(judgement, calls);
    return {
      name: this.name,
      options: this.options,
      command: formatCommand(this.options),
      startedAt: this.#startedAt,
      elapsedMs: this.#endedMs,
      versions: this.#versions,
      nodes: this.#nodes,
      calls,
      counts: this.counts,
      faults,
      elections,
      spans: this.#observer?.spans ?? [],
      snapshotsSent: sent,
      gates,
      judgement,
      figures: [...judgement.conclusion?.figures ?? [], ...this.#stats],
      ...waivers.length > 0 && { waived: Object.fromEntries(waivers) },
      files: {
        ...run.files?.(),
        ...this.#filesOf({
          title: `${this.name}: ${outcome.reason}`,
          faults: this.faults,
          wrongMs: wrongMs === undefined ? undefined : wrongMs + this.#originMs,
        }),
      },
      interrupted,
      ...(problem === undefined ? {} : { problem }),
      ...outcome,
      ...(anomalies && { reason: formatViolation(anomalies, judgement) }),
    };
  }
}

/** Favours `bank` just before a crash, which can only tear a transaction that is in flight. */
async function fillWithTransfers(run: WorkloadRun, nemesis: string): Promise<void> {
  if (
    !/^(kill|restart-|power-cut)/.test(nemesis) || !run.parts?.some(({ name }) => name === "bank")
  ) return;
  run.favour?.(["bank"]);
  await sleep(BEFORE_CRASH_MS);
  run.favour?.([]);
}

/** Returns the time at which clients observed the violation, if there is one. */
function violationTimeMs(
  { verdict, operations, violations }: CheckResult,
  calls: readonly RecordedCall[],
): number | undefined {
  const { counterexample } = verdict ?? {};
  const places = counterexample === undefined
    ? violations[0]?.calls ?? []
    : [operations[counterexample.blocked]?.call];
  const last = calls.findLast(({ call }) => places.includes(call));
  return last?.doneMs ?? last?.atMs;
}

/** Replaces `dir` with an empty directory. */
function resetDirectory(dir: string): void {
  try {
    Deno.removeSync(dir, { recursive: true });
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
  }
  Deno.mkdirSync(dir, { recursive: true });
}

/** Executes one run and writes its report to `hooks.out`. */
export async function run(options: RunOptions, hooks: RunHooks): Promise<RunRecord> {
  resetDirectory(hooks.out);
  const one = new Run(options, hooks);
  hooks.onStart?.(one);
  return await one.go();
}
