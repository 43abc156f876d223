// Injects the faults of both clusters and of the tools' connections, and remembers when they
// struck. Its clock runs only while a tool sends requests, so that no fault is wasted on a wait.

import { type Scheduler, SIMULATION_EPOCH_MS } from "../../world/clock.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimSchedule } from "../../schedule.ts";
import type { Cluster } from "./cluster.ts";
import type { Wire } from "./machine.ts";
import type { ClusterFault, ToolsOptions } from "./options.ts";

/** Time for which the clock runs after a request. */
const TICK_MS = 50;
/** Time in which a cluster recovers from a healed fault. */
const RECOVERY_MS = 3000;
const STALL_MS_MAX = 2500;

export interface Clusters {
  readonly source: Cluster;
  readonly target: Cluster;
}

export class Nemesis {
  /** The behaviour of the tools' connections. */
  readonly wire: Wire;
  readonly #scheduler: Scheduler;
  readonly #random: SeededRandom;
  readonly #clusters: Clusters;
  readonly #safetyMs: number;
  readonly #waiting: ClusterFault[];
  #activeMs = 0;
  #isTicking = false;
  #isHealed = false;
  /** Time until which the faults so far may have an effect. */
  #faultUntilMs = -Infinity;

  constructor(
    scheduler: Scheduler,
    random: SeededRandom,
    { faults, options }: SimSchedule,
    clusters: Clusters,
  ) {
    this.#scheduler = scheduler;
    this.#random = random;
    this.#clusters = clusters;
    this.#safetyMs = options.safetyMs;
    this.#waiting = [...faults];
    const { latencyFactor, stallChance, lossChance } = options.tools as ToolsOptions;
    this.wire = {
      delayMs: (delayMs) =>
        this.injects(stallChance, STALL_MS_MAX)
          ? random.int(STALL_MS_MAX)
          : delayMs * latencyFactor,
      breaks: () => this.injects(lossChance, 0),
    };
  }

  /** Returns true with the given probability until the faults are healed. */
  injects(chance: number, durationMs: number): boolean {
    if (this.#isHealed || this.#activeMs === 0 || !this.#random.chance(chance)) return false;
    this.noteFault(durationMs);
    return true;
  }

  /** Records a fault that begins now. */
  noteFault(durationMs: number): void {
    this.#faultUntilMs = Math.max(this.#faultUntilMs, this.#scheduler.nowMs + durationMs);
  }

  /** Returns whether a fault may have had an effect since the wall clock time `wallMs`. */
  hasFaultSince(wallMs: number): boolean {
    return SIMULATION_EPOCH_MS + this.#faultUntilMs >= wallMs;
  }

  /** Advances the clock, because a tool has sent a request. */
  noteActivity(): void {
    if (this.#isTicking || this.#isHealed) return;
    this.#isTicking = true;
    this.#scheduler.schedule(TICK_MS, () => this.#isTicking = false);
    const fromMs = this.#activeMs;
    this.#activeMs += TICK_MS;
    while (this.#waiting[0]?.atMs < this.#activeMs) {
      const fault = this.#waiting.shift()!;
      this.#scheduler.schedule(Math.max(0, fault.atMs - fromMs), () => this.#inject(fault));
    }
    if (fromMs >= this.#safetyMs) this.heal();
  }

  #inject(fault: ClusterFault): void {
    if (this.#isHealed) return;
    const { downMs = 0, durationMs = 0 } = fault as { downMs?: number; durationMs?: number };
    this.noteFault(downMs + durationMs + RECOVERY_MS);
    this.#clusters[fault.inTarget ? "target" : "source"].injector.inject(fault);
  }

  /** Heals all faults. */
  heal(): void {
    if (this.#isHealed) return;
    this.#isHealed = true;
    this.#scheduler.schedule(0, () => {
      this.#clusters.source.injector.heal(undefined);
      this.#clusters.target.injector.heal(undefined);
    });
  }
}
