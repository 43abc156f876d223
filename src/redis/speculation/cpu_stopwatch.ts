// Measures a first attempt by the CPU time that it uses. By the elapsed time, every pause of a
// throttled process would end a batch or turn a short script into a long request, and both cost
// more CPU time than they save.

import { REDIS_TRY_MS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

/** Time before the first reading of the CPU time, which is a system call. Most attempts end sooner. */
const UNMEASURED_MS = REDIS_TRY_MS_MAX / 4;
/** Most time that pauses may add: two periods of a CPU quota, and well below an election timeout. */
const PAUSED_MS_MAX = 200;

export class CpuStopwatch {
  readonly #clock: Clock;
  readonly #startMs: number;
  #startCpuMs: number | undefined;
  #pausedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startMs = clock.monotonicMs();
  }

  /** Returns the time used so far. Below `REDIS_TRY_MS_MAX`, it may include pauses. */
  read(): number {
    const elapsedMs = this.#clock.monotonicMs() - this.#startMs;
    const dueMs = this.#startCpuMs === undefined ? UNMEASURED_MS : REDIS_TRY_MS_MAX;
    const cpuMs = elapsedMs - this.#pausedMs < dueMs ? undefined : this.#clock.cpuMs?.();
    if (cpuMs !== undefined) {
      const usedMs = cpuMs - (this.#startCpuMs ??= cpuMs - UNMEASURED_MS);
      this.#pausedMs = Math.max(0, Math.min(PAUSED_MS_MAX, elapsedMs - usedMs));
    }
    return elapsedMs - this.#pausedMs;
  }
}
