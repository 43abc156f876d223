// Runs one deterministic simulation of a migration between two clusters:
// 1. Boot both clusters, and fill the source.
// 2. Run the commands of a route (`routes/`) as an operator would, while clients write to the
//    source and faults strike. The route checks what each command has done.

import { load } from "../../../../src/cli/lazy_modules.ts";
import { connect } from "../../../../src/client/mod.ts";
import { Scheduler } from "../../world/clock.ts";
import { executeGuarded } from "../../guard.ts";
import { Violation } from "../../checks/invariants.ts";
import { SimNetwork } from "../../world/network.ts";
import { SeededRandom } from "../../world/random.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { waitForCleanup } from "../tiering/leftovers.ts";
import { Trace } from "../../world/trace.ts";
import { Cluster, type ClusterShape } from "./cluster.ts";
import { Machine, Process } from "./machine.ts";
import { Nemesis } from "./nemesis.ts";
import type { RouteName, ToolsOptions } from "./options.ts";
import { backUpAndRestore } from "./routes/backup.ts";
import { moveCaches } from "./routes/caches.ts";
import { saveUndamaged } from "./routes/damage.ts";
import { encodeText, importDocuments } from "./routes/documents.ts";
import { exportAndImport } from "./routes/export.ts";
import { followAndCutOver } from "./routes/follow.ts";
import { recoverSurvivors } from "./routes/recover.ts";
import { importFromRedis } from "./routes/redis.ts";
import { backUpToBucket } from "./routes/repository.ts";
import type { Scene } from "./scene.ts";
import { Shell } from "./shell.ts";
import { sleep, Workload } from "./workload.ts";
import { RELEASED_PROTOCOL } from "../../world/released_protocol.ts";

const ROUTES: Readonly<Record<RouteName, (scene: Scene) => Promise<void>>> = {
  backup: backUpAndRestore,
  caches: moveCaches,
  damage: saveUndamaged,
  documents: importDocuments,
  export: exportAndImport,
  follow: followAndCutOver,
  recover: recoverSurvivors,
  redis: importFromRedis,
  repository: backUpToBucket,
};

const RUN_MS_MAX = 900_000;
/** Revisions of a source that was the target of a migration, with a clock that ran ahead. */
const RAISED_REVISION = 9e12;

/** Runs a schedule of the theme `tools`. The requests of the tools count as its operations. */
export async function runTools(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  // Loading a module takes real time.
  await Promise.all(Object.values(load).map((one) => one()));
  const run = new ToolsRun(schedule, schedule.options.tools!, record);
  const failure = await executeGuarded(run, run.globals);
  return {
    seed: schedule.seed,
    traceHash: run.trace.hash,
    simulatedMs: run.scheduler.nowMs,
    events: run.scheduler.eventCount,
    operations: run.requests,
    unknown: 0,
    elections: run.source.invariants.elections + run.target.invariants.elections,
    coldReads: run.coldReads,
    undecided: false,
    failure,
    lines: run.trace.lines,
    recorder: undefined,
    calls: [],
  };
}

class ToolsRun {
  readonly scheduler = new Scheduler();
  readonly trace: Trace;
  /** Replacements for the globals that the tools use. */
  readonly globals: Readonly<Record<string, unknown>>;
  source: Cluster;
  target: Cluster;
  /** Number of requests that the tools have sent. */
  requests = 0;
  readonly #schedule: SimSchedule;
  readonly #tools: ToolsOptions;
  readonly #random: SeededRandom;
  readonly #network: SimNetwork;
  readonly #machine: Machine;
  readonly #nemesis: Nemesis;
  readonly #nodes: SimNode[] = [];
  #clusterCount = 0;
  #failure: unknown;

  constructor(schedule: SimSchedule, tools: ToolsOptions, record: boolean) {
    const { scheduler } = this;
    const { seed, options } = this.#schedule = schedule;
    this.#tools = tools;
    this.trace = new Trace(record);
    const random = this.#random = new SeededRandom(seed);
    const network = this.#network = new SimNetwork(scheduler, random, {
      delayMsMean: options.networkDelayMsMean,
      splitChance: options.splitChance,
      mergesWrites: options.mergesWrites,
    });
    const nodes = this.#nodes;
    this.#machine = new Machine({ scheduler, network, nodes, random: random.stream("machine") });
    this.globals = this.#machine.globals();
    this.#nemesis = new Nemesis(scheduler, random.stream("nemesis"), schedule, this);
    const protocol = options.isSourceOld ? RELEASED_PROTOCOL : undefined;
    this.source = this.#addCluster({ ...options, prefix: "n" }, protocol && { protocol });
    this.target = this.#addTarget();
    scheduler.afterEvent = () => {
      this.trace.mark(scheduler.nowMs, scheduler.eventCount);
      if (this.#failure !== undefined) throw this.#failure;
      for (const { invariants, checks } of [this.source, this.target]) {
        invariants.check();
        checks.observe();
      }
    };
  }

  #addCluster(shape: Omit<ClusterShape, "config">, config?: Partial<ClusterShape["config"]>) {
    const { scheduler, trace } = this;
    const { syncDelayMsMean, tokens, snapshotLogBytes, compressionThresholdBytes: thresholdBytes } =
      this.#schedule.options;
    const { gathersLeaders, tiering } = this.#schedule.options;
    const memoryMaxBytes = this.#tools.memoryMaxBytes?.[shape.prefix === "n" ? "source" : "target"];
    const host = {
      scheduler,
      trace,
      network: this.#network,
      random: this.#random.stream(`cluster ${this.#clusterCount++}`),
      syncDelayMsMean,
      readDelayMsMean: tiering?.readDelayMsMean,
      tokens,
      onEnd: ({ name }: SimNode, reason: string) =>
        this.fail("no node ends itself", `${name}: ${reason}`),
    };
    const cluster = new Cluster(host, {
      ...shape,
      tiering: this.#tools.route === "damage" ? { ...tiering!, budgetsBytes: [1] } : tiering,
      gathersLeaders,
      config: {
        snapshotLogBytes,
        valueSizeBytesMax: this.#tools.valueSizeBytesMax,
        ...thresholdBytes && { compression: { thresholdBytes, level: 1 } },
        ...memoryMaxBytes && { memoryMaxBytes },
        ...config,
      },
    });
    // A node takes precedence over an earlier one with its name.
    this.#nodes.unshift(...cluster.nodes);
    return cluster;
  }

  #addTarget(): Cluster {
    const { target, lostOutcomeChance } = this.#tools;
    const losesOutcome = () => this.#nemesis.injects(lostOutcomeChance, 0);
    return this.#addCluster({ ...target, prefix: "m", losesOutcome });
  }

  get coldReads(): number {
    return this.#nodes.reduce((sum, { coldReads }) => sum + coldReads, 0);
  }

  fail(invariant: string, message: string): void {
    this.#failure ??= new Violation(invariant, message);
  }

  async execute(): Promise<void> {
    const { latencyFactor } = this.#tools;
    const wire = { delayMs: (ms: number) => ms * Math.sqrt(latencyFactor), breaks: () => false };
    const operator = new Process(this.#machine, "operator", wire);
    let isDone = false;
    operator.schedule(0, () => {
      this.#operate(operator).then(() => isDone = true, (error) => this.#failure ??= error);
    });
    await this.scheduler.runUntil("the migration ends", RUN_MS_MAX, () => isDone);
    this.#nemesis.heal();
    if (this.#schedule.options.tiering) await waitForCleanup(this.scheduler, this.#nodes);
    for (const { checks } of [this.source, this.target]) await checks.conclude();
  }

  async #boot(cluster: Cluster): Promise<void> {
    this.scheduler.schedule(0, () => cluster.nodes.forEach((node) => node.start()));
    while (!cluster.isReady()) await sleep(20);
  }

  async #operate(operator: Process): Promise<void> {
    const { limits = {}, tokens: hasTokens = false } = this.#schedule.options;
    const { route, writeShare: share, interruptChance, evictionMs = 0 } = this.#tools;
    const [machine, nemesis, { source, trace }] = [this.#machine, this.#nemesis, this];
    const random = this.#random.stream("operator");
    await Promise.all([this.#boot(source), this.#boot(this.target)]);
    // The partitions reach their feature level shortly after they get a leader.
    await sleep(500);
    const kv = await connect(source.urls.split(","), { timeoutMs: 2500, attemptTimeoutMs: 600 });
    if (random.chance(0.3)) {
      await kv.admin.raiseRevisions(RAISED_REVISION);
    }
    const workload = new Workload({
      random: this.#random.stream("workload"),
      kv,
      cluster: source,
      network: operator.network,
      hasTokens,
      share,
    });
    if (route !== "documents" && route !== "caches") {
      await workload.fill();
      workload.start();
    }
    machine.write("token", encodeText(random, "root\n"));
    const shell = new Shell({
      machine,
      operator,
      nemesis,
      random: this.#random.stream("shell"),
      trace,
      interruptChance,
      limits,
      commonArgs: hasTokens ? ["--token-file", "token"] : [],
      onRequest: () => {
        this.requests++;
        workload.allow();
      },
    });
    const scene = {
      source,
      target: this.target,
      machine,
      nemesis,
      shell,
      workload,
      random,
      limits,
      hasTokens,
      evictionMs,
      replaceTarget: async () => {
        this.target.lose();
        await this.#boot(scene.target = this.target = this.#addTarget());
        await sleep(500);
      },
    };
    await ROUTES[route](scene);
    // Renewals of the lease and the lock would keep their partitions from becoming idle.
    await kv.close();
  }
}
