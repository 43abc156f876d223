// How the time and memory limits of scripts are measured and reported. The numbers are defined in
// base/limits.ts.

import { REDIS_SCRIPT_MEMORY_BYTES_MAX, REDIS_SCRIPT_MS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

const DESCRIPTIONS = {
  time: `the time limit of ${REDIS_SCRIPT_MS_MAX} ms for one library call`,
  memory: `the memory limit of ${REDIS_SCRIPT_MEMORY_BYTES_MAX / 1024 ** 2} MiB`,
  room: "the memory that this node has free",
  nesting: "the nesting limit of the interpreter's stack",
} as const;

/** Ends a script that exceeded a limit. Lua's `pcall` cannot catch it. The message is the reply. */
export class LimitExceeded extends Error {
  constructor(limit: keyof typeof DESCRIPTIONS) {
    super(`ERR the script exceeded ${DESCRIPTIONS[limit]}; nothing was done`);
  }
}

/**
 * Part of the time limit that is reserved for the work around a library call: its time slice, the
 * last step before the deadline is checked, and unwinding the interpreter.
 */
const RESERVED_MS = 30;
const RUN_MS_MAX = REDIS_SCRIPT_MS_MAX - RESERVED_MS;

/** Time before the first reading of the CPU time, which is a system call. Most work ends sooner. */
const UNMEASURED_MS = 1;

export interface DeadlineOptions {
  readonly clock: Clock;
  /** The CPU time that the process has used, if the platform reports it. */
  cpuSeconds?(): number | undefined;
}

/**
 * The time limit of work that cannot be suspended, counted from construction: compiling a script,
 * converting its result, or one call of a library that is written in JavaScript.
 *
 * Both the elapsed time and the process's CPU time must reach the limit, so that a short call
 * does not fail because the process was paused or the machine is overloaded.
 */
export class Deadline {
  readonly #options: DeadlineOptions;
  readonly #startMs: number;
  #startCpuSeconds: number | undefined;
  /** The earliest time at which the limit can be reached. */
  #dueMs: number;

  constructor(options: DeadlineOptions) {
    this.#options = options;
    this.#startMs = options.clock.monotonicMs();
    this.#dueMs = this.#startMs + RUN_MS_MAX;
  }

  /** Throws {@linkcode LimitExceeded} if the limit is reached. */
  check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs < this.#startMs + UNMEASURED_MS) return;
    this.#startCpuSeconds ??= this.#options.cpuSeconds?.();
    if (nowMs < this.#dueMs) return;
    const leftMs = this.#startCpuSeconds === undefined
      ? 0
      : RUN_MS_MAX - 1000 * (this.#options.cpuSeconds!()! - this.#startCpuSeconds);
    if (leftMs <= 0) throw new LimitExceeded("time");
    this.#dueMs = nowMs + leftMs;
  }
}
