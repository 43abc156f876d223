// Runs a schedule of the theme `general`:
// 1. Boot the founders.
// 2. Inject the faults. Bursts of requests run around each fault, and now and then in between.
// 3. Heal the network and restart the machines that are left. Permanent faults stay.
// 4. Apply the five checks (`../../checks/cluster_checks.ts`), and those of the workloads.

import { META_PARTITION } from "../../../../src/base/ids.ts";
import { preloadInterpreter } from "../../../../src/redis/lua/scripts.ts";
import { MemberCheck } from "../../checks/members.ts";
import { replicasOf } from "../../cluster_state.ts";
import type { Fault } from "../../faults.ts";
import { executeGuarded } from "../../guard.ts";
import { Violation } from "../../invariants.ts";
import type { SeededRandom } from "../../random.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import type { SimNode } from "../../sim_node.ts";
import type { BurstWorkload } from "../../workloads/burst.ts";
import { WORKLOADS } from "../../workloads/table.ts";
import { Stage } from "./stage.ts";

const BOOT_MS_MAX = 15_000;
/** Time in which the last bursts end. */
const DRAIN_MS_MAX = 90_000;
/** Longest time by which a fault follows the bursts that it is meant to interrupt. */
const INTERRUPT_MS_MAX = 60;
const MOVE_POLL_MS = 20;
const MEMBER_POLL_MS = 100;
/** Maximum number of bursts before a fault, and after it. */
const BURSTS_MAX = 3;

export async function runGeneral(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  await preloadInterpreter();
  const stage = new Stage(schedule, record);
  const play = new Play(stage, schedule);
  const failure = await executeGuarded(play, stage.globals);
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

class Play {
  burstCount = 0;
  readonly #stage: Stage;
  readonly #schedule: SimSchedule;
  readonly #workloads: readonly BurstWorkload[];
  /** Number of running tasks. */
  #busy = 0;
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
    const { faults, options } = this.#schedule;
    await this.#boot();
    this.#watchMembers(new MemberCheck(this.#stage.nodes));
    excuses.isUnderLoad = true;
    clocks?.start();
    this.#spawn(() => this.#trickle(random.stream("trickle")));
    // Each event has a stream of its own, so that its bursts stay if the shrinker drops another.
    for (const [atMs, event] of Map.groupBy(faults, ({ atMs }) => atMs)) {
      const own = random.stream(`event ${atMs}`);
      scheduler.schedule(atMs, () => this.#spawn(() => this.#strike(event, own)));
    }
    await scheduler.runFor(options.safetyMs);
    this.#isHealed = true;
    clocks?.stop();
    injector.heal(undefined);
    await this.#drain();
    excuses.isUnderLoad = false;
    for (const workload of this.#workloads) this.#spawn(async () => await workload.release?.());
    await this.#drain();
    await checks.conclude();
    for (const workload of this.#workloads) this.#spawn(async () => await workload.conclude?.());
    await this.#drain();
  }

  async #boot(): Promise<void> {
    const { checks, excuses, nodes, partitions, scheduler } = this.#stage;
    const { nodes: count, spares } = this.#schedule.options;
    for (const started of [nodes.slice(0, count - spares), nodes.slice(count)]) {
      for (const node of started) node.start();
      const isReady = ({ process }: SimNode) => process?.running?.node.api.ready().ready === true;
      await scheduler.runUntil("all nodes are ready", BOOT_MS_MAX, () => started.every(isReady));
    }
    for (const partition of partitions) checks.prober.findTag(partition);
    excuses.clear();
  }

  async #drain(): Promise<void> {
    const { clocks, invariants, scheduler } = this.#stage;
    const isIdle = () => this.#busy === 0 && !clocks?.busy;
    await scheduler.runUntil("the requests have finished", DRAIN_MS_MAX, isIdle);
    invariants.check();
  }

  #spawn(task: () => Promise<void>): void {
    this.#busy++;
    task().catch((error) => {
      if (error instanceof Violation) this.fail(error.invariant, error.detail);
      else this.fail("answers make sense", `${error?.stack ?? error}`);
    }).finally(() => this.#busy--);
  }

  /** Checks the members for as long as the run lasts. */
  #watchMembers(members: MemberCheck): void {
    const expelled = members.findExpelled();
    if (expelled !== undefined) this.fail("no member is expelled", expelled);
    this.#stage.scheduler.schedule(MEMBER_POLL_MS, () => this.#watchMembers(members));
  }

  /** Starts bursts at random times, and asks for the cluster's tolerance. */
  async #trickle(random: SeededRandom): Promise<void> {
    const { checks, env, pickNode } = this.#stage;
    const { burstIntervalMs } = this.#schedule.options.general!;
    const stepMs = 250;
    for (this.#burst(random, BURSTS_MAX); !this.#isHealed; await env.sleep(stepMs)) {
      if (random.chance(stepMs / burstIntervalMs)) this.#burst(random, 1);
      const node = random.chance(0.1) ? pickNode() : undefined;
      if (node !== undefined) this.#spawn(() => checks.checkReport(node));
    }
  }

  /** Injects the faults of one event, in the middle of some bursts. */
  async #strike(faults: readonly Fault[], random: SeededRandom): Promise<void> {
    const { env: { sleep }, injector, nodes, scheduler } = this.#stage;
    const endMs = scheduler.nowMs +
      (faults[0].awaitsMove ? this.#schedule.options.general!.moveWaitMs : 0);
    const isMoving = ({ process }: SimNode) =>
      process?.running?.node.topology.map.partitions.some(({ move }) => move !== undefined);
    while (scheduler.nowMs < endMs && !this.#isHealed && !nodes.some(isMoving)) {
      await sleep(MOVE_POLL_MS);
    }
    if (this.#isHealed) return;
    const victims = faults.flatMap((fault) =>
      "node" in fault ? [injector.resolve(fault.node)] : []
    );
    const led = replicasOf(victims).filter(({ replica }) => replica.isLeader)
      .map(({ partition }) => partition).filter((partition) => partition !== META_PARTITION);
    this.#burst(random, random.int(BURSTS_MAX + 1), victims, led);
    await sleep(random.between(0, INTERRUPT_MS_MAX));
    for (const fault of faults) injector.inject(fault);
    this.#burst(random, random.int(BURSTS_MAX + 1), victims, led);
  }

  /** Starts `count` bursts. They prefer the nodes that a fault strikes, and their partitions. */
  #burst(random: SeededRandom, count: number, victims: SimNode[] = [], led: number[] = []): void {
    const { partitions, pickNode } = this.#stage;
    const running = victims.filter(({ process }) => process !== undefined);
    for (let i = 0; i < count; i++) {
      const node = running.length > 0 && random.chance(0.4) ? random.pick(running) : pickNode();
      const partition = random.pick(led.length > 0 && random.chance(0.6) ? led : partitions);
      const workload = random.pick(this.#workloads);
      if (node === undefined) return;
      this.burstCount++;
      this.#spawn(() => workload.burst({ node, partition }));
    }
  }
}
