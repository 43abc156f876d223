// Shrinks a failing schedule with delta debugging. It removes faults, operations, nodes, partitions
// and time while the same invariant still fails. Each candidate is tested with a full run.

import { isDeepStrictEqual } from "node:util";
import { type Fault, restrictToNodes } from "../faults/faults.ts";
import { affectsReadReplica } from "../workloads/read_replicas.ts";
import { runSchedule } from "../run.ts";
import type { SimOptions, SimSchedule, WorkloadMix } from "../schedule.ts";
import { FOREVER_MS } from "../world/sim_node.ts";
import type { GeneralOptions } from "../themes/general/theme.ts";

/**
 * Number of seeds tried per candidate. A smaller schedule draws different delays, so a relevant
 * fault can miss its window under a single seed.
 */
const SEEDS_TRIED = 3;
const SEED_STRIDE = 1_000_003;

/** Returns the schedule with its `i`th alternative seed, which is its own for 0. */
export function reseed(schedule: SimSchedule, i: number): SimSchedule {
  return { ...schedule, seed: schedule.seed + i * SEED_STRIDE };
}

export interface ShrinkOptions {
  /** Maximum number of runs. */
  readonly runsMax: number;
  /** Returns true when the time budget is exhausted. */
  readonly stopped: () => boolean;
  /** Runs a schedule and returns the violated invariant, if any. Defaults to a full simulation. */
  readonly run?: (schedule: SimSchedule) => Promise<string | undefined>;
  /** Callback for each smaller schedule that still fails. */
  readonly onProgress?: (schedule: SimSchedule, runs: number) => void;
}

/**
 * Returns the smallest schedule found that violates `invariant`, which may be `schedule` itself.
 */
export async function shrink(
  schedule: SimSchedule,
  invariant: string,
  options: ShrinkOptions,
): Promise<SimSchedule> {
  const shrinker = new Shrinker(schedule, invariant, options);
  await shrinker.run();
  return shrinker.best;
}

class Shrinker {
  best: SimSchedule;
  readonly #invariant: string;
  readonly #options: ShrinkOptions;
  #runs = 0;

  constructor(schedule: SimSchedule, invariant: string, options: ShrinkOptions) {
    this.best = schedule;
    this.#invariant = invariant;
    this.#options = options;
  }

  get #exhausted(): boolean {
    return this.#runs >= this.#options.runsMax || this.#options.stopped();
  }

  async run(): Promise<void> {
    for (let before = ""; before !== JSON.stringify(this.best) && !this.#exhausted;) {
      before = JSON.stringify(this.best);
      await this.#cutTime();
      await this.#dropFaults();
      if (this.best.options.general) await this.#simplifyGeneral();
      else {
        await this.#dropNodes();
        await this.#simplify();
      }
      await this.#shortenFaults();
    }
  }

  /** Adopts `candidate` and returns true if it violates the same invariant. */
  async #try(candidate: SimSchedule): Promise<boolean> {
    for (let i = 0; i < SEEDS_TRIED && !this.#exhausted; i++) {
      const salted = reseed(candidate, i);
      this.#runs++;
      if (await this.#run(salted) !== this.#invariant) continue;
      this.best = salted;
      this.#options.onProgress?.(salted, this.#runs);
      return true;
    }
    return false;
  }

  async #run(schedule: SimSchedule): Promise<string | undefined> {
    if (this.#options.run !== undefined) return await this.#options.run(schedule);
    return (await runSchedule(schedule)).failure?.invariant;
  }

  #with(options: Partial<SimOptions>): Promise<boolean> {
    return this.#try({ ...this.best, options: { ...this.best.options, ...options } });
  }

  async #cutTime(): Promise<void> {
    if (this.best.options.aftermath) await this.#with({ aftermath: undefined });
    for (let factor = 0.25; factor < 1 && !this.#exhausted;) {
      const { options, faults } = this.best;
      const safetyMs = Math.ceil(options.safetyMs * factor);
      const kept = faults.filter(({ atMs }) => atMs < safetyMs);
      const shorter = { ...this.best, options: { ...options, safetyMs }, faults: kept };
      if (safetyMs < 100 || !await this.#try(shorter)) factor += 0.25;
    }
  }

  /** Removes ever smaller runs of faults (delta debugging, Zeller and Hildebrandt 2002). */
  async #dropFaults(): Promise<void> {
    let size = Math.ceil(this.best.faults.length / 2);
    while (size >= 1 && this.best.faults.length > 0 && !this.#exhausted) {
      let dropped = false;
      for (let start = 0; start < this.best.faults.length && !this.#exhausted;) {
        const { faults } = this.best;
        const rest = [...faults.slice(0, start), ...faults.slice(start + size)];
        if (await this.#try({ ...this.best, faults: rest })) dropped = true;
        else start += size;
      }
      if (size === 1 && !dropped) return;
      if (size > 1) size = Math.ceil(size / 2);
    }
  }

  async #dropNodes(): Promise<void> {
    while (this.best.options.nodes > 3 && !this.#exhausted) {
      const { options, faults } = this.best;
      const nodes = options.nodes - 1;
      const spares = Math.max(0, options.spares - 1);
      const kept = faults.map((fault) => restrictToNodes(fault, nodes)).filter((fault) =>
        fault !== null
      );
      const lostNode = options.lostNode < nodes ? options.lostNode : -1;
      const fewer = { ...options, nodes, spares, lostNode };
      if (!await this.#try({ ...this.best, options: fewer, faults: kept })) return;
    }
  }

  async #simplify(): Promise<void> {
    const { options } = this.best;
    if (options.readReplicas) {
      const faults = this.best.faults.filter((fault) => !affectsReadReplica(fault, options));
      await this.#try({ ...this.best, options: { ...options, readReplicas: 0 }, faults });
    }
    if (options.partitions > 1) await this.#with({ partitions: 1 });
    if (options.spares > 0) await this.#with({ spares: 0, nodes: options.nodes - options.spares });
    if (options.lostNode >= 0) await this.#with({ lostNode: -1 });
    if (options.splitChance > 0) await this.#with({ splitChance: 0 });
    await this.#dropReaders();
    await this.#fewer("keys", 1);
    await this.#fewer("clients", 1);
    for (const kind of Object.keys(options.mix) as (keyof WorkloadMix)[]) {
      const { mix } = this.best.options;
      if ((mix[kind] ?? 0) > 0) await this.#with({ mix: { ...mix, [kind]: 0 } });
    }
    let operationsMax = options.operationsMax ?? 256;
    while (operationsMax > 0 && !this.#exhausted) {
      const fewer = operationsMax >> 1;
      if (!await this.#with({ operationsMax: fewer })) break;
      operationsMax = fewer;
    }
  }

  /** Drops the workloads of the theme `general`, and the differences between its machines. */
  async #simplifyGeneral(): Promise<void> {
    const change = (changes: Partial<GeneralOptions>) =>
      this.#with({ general: { ...this.best.options.general!, ...changes } });
    const { general, partitions, splitChance, tiering } = this.best.options;
    for (const name of general!.workloads) {
      const workloads = this.best.options.general!.workloads.filter((other) => other !== name);
      if (workloads.length > 0) await change({ workloads });
    }
    const machines = general!.machines.map(() => ({ hasRedis: true, volume: {} }));
    if (!isDeepStrictEqual(machines, general!.machines)) await change({ machines });
    if (tiering) await this.#with({ tiering: undefined });
    if (partitions > 1) await this.#with({ partitions: partitions >> 1 });
    if (splitChance > 0) await this.#with({ splitChance: 0 });
  }

  async #dropReaders(): Promise<void> {
    for (const kind of ["scanners", "staleReaders", "watchers"] as const) {
      const { readers } = this.best.options;
      if (readers !== undefined && readers[kind] > 0) {
        await this.#with({ readers: { ...readers, [kind]: 0 } });
      }
    }
  }

  async #fewer(name: "keys" | "clients", least: number): Promise<void> {
    while (this.best.options[name] > least && !this.#exhausted) {
      const fewer = Math.max(least, this.best.options[name] >> 1);
      if (!await this.#with({ [name]: fewer })) return;
    }
  }

  /** Repeatedly halves the duration of each fault. */
  async #shortenFaults(): Promise<void> {
    for (let i = 0; i < this.best.faults.length && !this.#exhausted; i++) {
      for (let again = true; again && !this.#exhausted;) {
        const fault = this.best.faults[i];
        const shorter = halveDuration(fault, this.best.options.safetyMs);
        if (shorter === undefined) break;
        again = await this.#try({ ...this.best, faults: this.best.faults.with(i, shorter) });
      }
    }
  }
}

const SHORT_MS = 20;

function halveDuration(fault: Fault, safetyMs: number): Fault | undefined {
  if ("durationMs" in fault && fault.durationMs > SHORT_MS) {
    // A permanent fault first becomes one that ends with the safety phase.
    return {
      ...fault,
      durationMs: fault.durationMs < FOREVER_MS ? fault.durationMs >> 1 : safetyMs,
    };
  }
  if ("downMs" in fault && fault.downMs !== undefined && fault.downMs > SHORT_MS) {
    return { ...fault, downMs: fault.downMs >> 1 };
  }
  return undefined;
}
