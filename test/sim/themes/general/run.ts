// Runs a schedule of the theme `general`:
// 1. Boot the founders, and connect the clients that last for the whole run. Before that, probe
//    the costs, or at several sites (`sites.ts`) wait for the leaders to be near a majority.
// 2. Inject the faults. Bursts of requests run around each fault, and occasionally in between.
// 3. Heal the network and restart the machines that are left. Permanent faults stay, and more
//    bursts run while they are in effect.
// 4. Require that the repaired cluster serves the lasting clients. Then apply the checks of every
//    cluster (`checks/cluster_checks.ts`) and of the workloads, and probe the costs again.
// 5. In some seeds, destroy most of the remaining machines, and recover the rest (`disaster.ts`).

import { META_PARTITION } from "../../../../src/base/ids.ts";
import { load } from "../../../../src/cli/lazy_modules.ts";
import { findLeaderPlacement, type ReplicaRef } from "../../../../src/partition/mod.ts";
import { isHealthy } from "../../checks/ground_truth.ts";
import { findNewestMap } from "../../checks/healing.ts";
import { LeaseCheck } from "../../checks/leases.ts";
import { MemberCheck } from "../../checks/members.ts";
import { CostProbe } from "../../costs/probe.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import type { Fault } from "../../faults/faults.ts";
import { executeGuarded, type Failure } from "../../guard.ts";
import { Violation } from "../../checks/invariants.ts";
import { FAILOVER_MS } from "../../faults/outages.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import { FOREVER_MS, type SimNode } from "../../world/sim_node.ts";
import type { BurstWorkload } from "../../workloads/burst.ts";
import type { LastingWorkload } from "../../workloads/lasting/lasting.ts";
import { LASTING_WORKLOADS, WORKLOADS } from "../../workloads/table.ts";
import { Disaster } from "./disaster.ts";
import { hasDistantLeader } from "./sites.ts";
import { Stage, WAIT_MS_MAX } from "./stage.ts";

const BOOT_MS_MAX = 15_000;
const GATHER_MS_MAX = 30_000;
/** Time in which the last bursts end. */
const DRAIN_MS_MAX = 90_000;
/** Longest time by which a fault follows the bursts that it is meant to interrupt. */
const INTERRUPT_MS_MAX = 60;

/** Time in which a cluster reacts to a loss, in addition to `--dead-after`. */
const REACTION_MS = 2000;
const REACTION_POLL_MS = 10;
/** Time after the healing at which a fault excuses little but the errors of lost groups. */
const AFTERMATH_DELAY_MS = 3000;
const WATCH_POLL_MS = 100;
/** Probability that the lasting clients of one kind get an item during some bursts. */
const ITEM_CHANCE = 0.25;
const DISASTER_CHANCE = 0.3;
/** Probabilities that a workload has a burst just before a fault, or just after it. */
const BURST_CHANCES = [0.2, 0.5, 1];

export async function runGeneral(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const stage = new Stage(schedule, record);
  const play = new Play(stage, schedule);
  const failure = await executeGuarded(play, stage.globals) ?? await endInDisaster(stage);
  return {
    seed: schedule.seed,
    traceHash: stage.trace.hash,
    simulatedMs: stage.scheduler.nowMs,
    events: stage.scheduler.eventCount,
    operations: play.burstCount,
    unknown: 0,
    elections: stage.invariants.elections,
    coldReads: stage.nodes.reduce((sum, { coldReads }) => sum + coldReads, 0),
    undecided: false,
    failure,
    lines: stage.trace.lines,
    recorder: stage.recorder,
    calls: [],
  };
}

async function endInDisaster(stage: Stage): Promise<Failure | undefined> {
  const random = stage.random.stream("disaster");
  if (!random.chance(DISASTER_CHANCE)) return undefined;
  // Loading a module takes real time.
  await Promise.all(Object.values(load).map((one) => one()));
  const disaster = new Disaster(stage, random);
  return await executeGuarded(disaster, disaster.globals);
}

class Play {
  burstCount = 0;
  readonly #stage: Stage;
  readonly #schedule: SimSchedule;
  readonly #workloads: readonly BurstWorkload[];
  #lasting: readonly LastingWorkload[] = [];
  /** Number of running tasks. */
  #busy = 0;
  #isLulled = false;
  #isHealed = false;

  constructor(stage: Stage, schedule: SimSchedule) {
    this.#stage = stage;
    this.#schedule = schedule;
    this.#workloads = schedule.options.general!.workloads.map((name) => new WORKLOADS[name](stage));
  }

  fail(invariant: string, message: string): void {
    this.#stage.fail(invariant, message);
  }

  async execute(): Promise<void> {
    const { checks, clocks, excuses, injector, random, scheduler } = this.#stage;
    await this.#boot();
    const measureAffectedMs = (partition: number) =>
      excuses.outages.measureAffectedMs(checks.prober.findTag(partition));
    this.#watch(
      new MemberCheck(this.#stage.nodes),
      new LeaseCheck(checks.truth, measureAffectedMs),
    );
    excuses.isUnderLoad = this.#stage.hasClients = true;
    const lasted = this.#startLasting();
    clocks?.start();
    this.#spawn(() => this.#trickle(random.stream("trickle")));
    await scheduler.settle(this.#direct(), FOREVER_MS);
    this.#isHealed = true;
    clocks?.stop();
    injector.heal(undefined);
    excuses.isUnderLoad = false;
    this.#spawn(() => this.#runAftermath(random.stream("aftermath")));
    await this.#drain();
    for (const workload of this.#workloads) this.#spawn(async () => await workload.release?.());
    await this.#drain();
    await checks.awaitRepair();
    for (const workload of this.#lasting) this.#spawn(() => workload.conclude());
    this.#spawn(() => lasted);
    await this.#drain();
    this.#stage.hasClients = false;
    await checks.conclude();
    for (const workload of this.#workloads) this.#spawn(async () => await workload.conclude?.());
    await this.#drain();
    // The probe's budgets are those of one room.
    checks.truth.cluster.network.geography.clear();
    const costs = new CostProbe(checks, random.stream("healed costs"));
    await costs.checkRequests();
    await costs.checkIdleness();
    const hasNoTimer = () => this.#stage.clientTimers.size === 0;
    await scheduler.runUntil("the closed clients have no timer left", DRAIN_MS_MAX, hasNoTimer);
  }

  /** Starts the lasting clients, and resolves when they have ended. */
  async #startLasting(): Promise<void> {
    this.#lasting = (this.#schedule.options.general!.lasting ?? [])
      .map(([name, clientCount]) => new LASTING_WORKLOADS[name](this.#stage, clientCount));
    await Promise.all(this.#lasting.map((workload) => this.#report(workload.run())));
  }

  async #boot(): Promise<void> {
    const { checks, excuses, nodes, partitions, random, scheduler } = this.#stage;
    const { nodes: count, spares } = this.#schedule.options;
    for (const started of [nodes.slice(0, count - spares), nodes.slice(count)]) {
      for (const node of started) node.start();
      const isReady = ({ process }: SimNode) => process?.running?.node.api.ready().ready === true;
      await scheduler.runUntil("all nodes are ready", BOOT_MS_MAX, () => started.every(isReady));
    }
    for (const partition of partitions) checks.prober.findTag(partition);
    if (this.#schedule.options.general!.sites) await this.#awaitNearLeaders();
    else await new CostProbe(checks, random.stream("fresh costs")).checkRequests();
    excuses.clear();
  }

  /** Requires that gathered leaders leave the nodes that are far from a majority. */
  async #awaitNearLeaders(): Promise<void> {
    const { checks, nodes, scheduler } = this.#stage;
    if (findLeaderPlacement(findNewestMap(nodes)) !== "gathered") return;
    const { geography } = checks.truth.cluster.network;
    const areNear = () => !hasDistantLeader(geography, nodes);
    await scheduler.runUntil("the leaders are near a majority", GATHER_MS_MAX, areNear);
  }

  async #drain(): Promise<void> {
    const { clocks, invariants, scheduler } = this.#stage;
    const isIdle = () => this.#busy === 0 && !clocks?.busy;
    await scheduler.runUntil("the requests have finished", DRAIN_MS_MAX, isIdle);
    invariants.check();
  }

  #spawn(task: () => Promise<void>): void {
    this.#busy++;
    this.#report(task()).finally(() => this.#busy--);
  }

  /** Fails the run if `work` fails. */
  #report(work: Promise<void>): Promise<void> {
    return work.catch((error) => {
      if (error instanceof Violation) this.fail(error.invariant, error.detail);
      else this.fail("answers make sense", `${error?.stack ?? error}`);
    });
  }

  /** Checks the members and the leases for as long as the run lasts. */
  #watch(members: MemberCheck, leases: LeaseCheck): void {
    const problems = {
      "no member is expelled": members.findExpelled(),
      "there is one cluster": members.findSecondCluster(),
      "the map survives a restart": members.findForgottenMap(this.#stage.scheduler.nowMs),
      "no deadline is late": this.#stage.hasClients ? leases.find() : undefined,
    };
    for (const [check, problem] of Object.entries(problems)) {
      if (problem !== undefined) this.fail(check, problem);
    }
    this.#stage.scheduler.schedule(WATCH_POLL_MS, () => this.#watch(members, leases));
  }

  /** Starts bursts at random times, and queries the cluster's fault tolerance. */
  async #trickle(random: SeededRandom): Promise<void> {
    const { checks, env, pickNode } = this.#stage;
    const { burstIntervalMs } = this.#schedule.options.general!;
    const stepMs = 250;
    for (this.#burst(random, this.#workloads); !this.#isHealed; await env.sleep(stepMs)) {
      if (random.chance(stepMs / burstIntervalMs)) {
        this.#burst(random, [random.pick(this.#workloads)]);
      }
      const node = random.chance(0.1) ? pickNode() : undefined;
      if (node !== undefined) this.#spawn(() => checks.checkReport(node));
    }
  }

  /** Injects the events in order. An event that waits delays all later events. */
  async #direct(): Promise<void> {
    const { env: { sleep }, random } = this.#stage;
    const { faults, options } = this.#schedule;
    let playedMs = 0;
    for (const [atMs, event] of Map.groupBy(faults, ({ atMs }) => atMs)) {
      await sleep(Math.max(0, atMs - playedMs));
      playedMs = atMs;
      const awaits = event.find(({ awaits }) => awaits)?.awaits;
      if (awaits === "idleness") await this.#lull(random.stream(`lull ${atMs}`));
      else if (awaits !== undefined) await this.#awaitReaction(awaits);
      // Each event has a separate random stream, so that its bursts stay if the shrinker drops
      // another.
      this.#spawn(() => this.#strike(event, random.stream(`event ${atMs}`)));
    }
    await sleep(Math.max(0, options.safetyMs - playedMs));
  }

  /** Sends a last burst of each workload, and then none for so long that partitions are idle. */
  async #lull(random: SeededRandom): Promise<void> {
    this.#burst(random, this.#workloads);
    this.#isLulled = true;
    await this.#stage.env.sleep(WAIT_MS_MAX);
    this.#stage.scheduler.schedule(FAILOVER_MS, () => this.#isLulled = false);
  }

  async #awaitReaction(reaction: "move" | "repair"): Promise<void> {
    const { env: { sleep }, scheduler } = this.#stage;
    const endMs = scheduler.nowMs + this.#schedule.options.general!.paceMs + REACTION_MS;
    while (scheduler.nowMs < endMs && !this.#isReacting(reaction)) await sleep(REACTION_POLL_MS);
  }

  /** Returns whether a data replica is being moved. A repair moves it off a faulty machine. */
  #isReacting(reaction: "move" | "repair"): boolean {
    const { nodes } = this.#stage;
    const running = nodes.filter(isHealthy).map(({ process }) => process!.running!.node);
    const isFaulty = (ref: ReplicaRef) => running.every(({ nodeId }) => nodeId !== ref.nodeId);
    return running.some(({ topology }) =>
      topology.map.partitions.some(({ partition, move }) =>
        partition !== META_PARTITION && move !== undefined &&
        (reaction === "move" || move.removing.some(isFaulty))
      )
    );
  }

  /** Runs each workload again, now that only the permanent faults are left. */
  async #runAftermath(random: SeededRandom): Promise<void> {
    for (let left = this.#schedule.options.general!.aftermathBursts; left > 0; left--) {
      await this.#stage.env.sleep(AFTERMATH_DELAY_MS);
      this.#burst(random, this.#workloads);
    }
  }

  /** Injects the faults of one event, in the middle of some bursts. */
  async #strike(faults: readonly Fault[], random: SeededRandom): Promise<void> {
    const { env: { sleep }, injector, scheduler } = this.#stage;

    const victims = faults.flatMap((fault) =>
      "node" in fault ? [injector.resolve(fault.node)] : []
    );
    const led = replicasOf(victims).filter(({ replica }) => replica.isLeader)
      .map(({ partition }) => partition).filter((partition) => partition !== META_PARTITION);
    const burst = (chance: number) =>
      this.#burst(random, this.#workloads.filter(() => random.chance(chance)), victims, led);
    burst(random.pick(BURST_CHANCES));
    const { interruptMsMax = INTERRUPT_MS_MAX } = this.#schedule.options.general!;
    await sleep(interruptMsMax * random.float());
    while (injector.machines.isFounderAsking) await sleep(REACTION_POLL_MS);
    for (const fault of faults) injector.inject(fault);
    burst(random.pick(BURST_CHANCES));
    // The end of a fault is an event too.
    const fault = random.pick(faults);
    const lastsMs = "downMs" in fault ? fault.downMs : "durationMs" in fault && fault.durationMs;
    if (!lastsMs) return;
    scheduler.schedule(lastsMs + random.between(0, FAILOVER_MS), () => {
      if (!this.#isHealed) burst(random.pick(BURST_CHANCES) / 2);
    });
  }

  /** Starts a burst of each workload. Bursts prefer the nodes that a fault strikes, and their partitions. */
  #burst(
    random: SeededRandom,
    workloads: readonly BurstWorkload[],
    victims: SimNode[] = [],
    led: number[] = [],
  ): void {
    if (this.#isLulled) return;
    const { partitions, pickNode } = this.#stage;
    const running = victims.filter(({ process }) => process !== undefined);
    const lasting = this.#lasting.filter(() => random.chance(ITEM_CHANCE));
    for (const workload of [...workloads, ...lasting]) {
      const node = running.length > 0 && random.chance(0.4) ? random.pick(running) : pickNode();
      const partition = random.pick(led.length > 0 && random.chance(0.6) ? led : partitions);
      if (node === undefined) return;
      this.burstCount++;
      this.#spawn(() => workload.burst({ node, partition, isLate: this.#isHealed }));
    }
  }
}
