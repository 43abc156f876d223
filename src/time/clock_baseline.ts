// Tells downtime from a step of the clock, across a restart of the process.
//
// After the clocks were set back, a leader that finds them further on must decide whether time has
// passed or the step was reversed. The cluster's clock minus this machine's uptime, its boot time,
// stays the same while time passes. It changes with a step, a reboot or a move to another machine.
// The node stores a boot time as its baseline. While that still holds, there was no reversal.
//
// A missing baseline only makes keys late. A stale baseline is therefore dropped at once, but the
// next one is stored only after the leaders have had time to log the step.

import { UPTIME_RESOLUTION_MS } from "../base/clock_error.ts";
import type { Clock } from "../platform/ports.ts";
import type { JumpDetector } from "./jump_detector.ts";
import type { SleepTotals } from "./sleep_detector.ts";

/** The readings of the cluster's clock (`cluster_clock.ts`) from which the baseline follows. */
interface ClusterClock {
  readonly jumps: Pick<JumpDetector, "changeCount" | "isSettled">;
  readonly sleep: SleepTotals;
  read(): { readonly earliestMs: number; readonly latestMs: number };
}

/** Largest difference between two measurements of the same boot time. */
const ERROR_MS_MAX = 1.5 * UPTIME_RESOLUTION_MS;
const CHECK_INTERVAL_MS = 1000;
/** Number of checks without a jump, after which the logs are taken to agree with the clock. */
const QUIET_CHECKS_MIN = 5;

/** The durable baseline, and the state of the node that keeps it. */
export interface BaselineStore {
  load(): number | undefined;
  save(bootTimeMs: number | undefined): void;
  /** Returns whether a replica has logged a step back, and the replicas are in service. */
  needsBaseline(): boolean;
}

export class ClockBaseline {
  readonly #clock: Clock;
  readonly #cluster: ClusterClock;
  #store: BaselineStore | undefined;
  #checkedMs = -Infinity;
  #changeCount = 0;
  #quietCount = 0;

  constructor(clock: Clock, cluster: ClusterClock) {
    this.#clock = clock;
    this.#cluster = cluster;
  }

  attach(store: BaselineStore): void {
    this.#store = store;
  }

  /** Returns an upper bound on the step forward that the logs may not have recorded. */
  measureRiseMs(): number {
    const [baselineMs, uptimeMs] = [this.#store?.load(), this.#clock.uptimeMs?.()];
    if (baselineMs === undefined || uptimeMs === undefined) return Infinity;
    const riseMs = this.#cluster.read().latestMs - uptimeMs - baselineMs;
    return Math.abs(riseMs) > ERROR_MS_MAX ? Infinity : Math.ceil(riseMs + ERROR_MS_MAX);
  }

  /** Keeps the baseline current. A node whose clocks were never set back stores nothing. */
  tick(): void {
    const { jumps: { changeCount, isSettled }, sleep } = this.#cluster;
    const [store, nowMs] = [this.#store, this.#clock.monotonicMs()];
    const hasChanged = changeCount !== this.#changeCount;
    if (!hasChanged && nowMs - this.#checkedMs < CHECK_INTERVAL_MS) return;
    // Until a sleep is confirmed, only the uptime includes it.
    if (store === undefined || sleep.claimedMs > sleep.confirmedMs) return;
    [this.#changeCount, this.#checkedMs] = [changeCount, nowMs];
    this.#quietCount = !hasChanged && isSettled && store.needsBaseline() ? this.#quietCount + 1 : 0;
    const uptimeMs = this.#clock.uptimeMs?.();
    if (uptimeMs === undefined) return;
    const bootTimeMs = Math.floor(this.#cluster.read().earliestMs - uptimeMs);
    const baselineMs = store.load();
    if (Math.abs(bootTimeMs - (baselineMs ?? Infinity)) <= ERROR_MS_MAX) return;
    if (this.#quietCount >= QUIET_CHECKS_MIN) store.save(bootTimeMs);
    else if (baselineMs !== undefined) store.save(undefined);
  }
}
