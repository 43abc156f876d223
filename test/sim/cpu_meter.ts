// Charges simulated time for computation, which otherwise takes none. A node that is charged runs
// no event until the time has passed, so work that does not yield delays its other clients and its
// heartbeats. The simulated CPU is about 30 times slower than a real one, so that short scripts are
// long enough.

import { REDIS_LONG_SLICE_MS, REDIS_SLICE_STEPS_MAX } from "../../src/base/limits.ts";
import { FirstSlice, LongSlices } from "../../src/redis/speculation/slices.ts";
import { Store } from "../../src/store/mod.ts";
import type { Scheduler } from "./clock.ts";

/** Cost of a command, a part of a bulk command, or a portion of Lua's fuel. */
const STEP_MS = 0.2;
/** Cost of applying one byte of a log entry. */
const APPLIED_BYTE_MS = 0.0005;

/** Returns the time for which one slice of a long request occupies its node. */
export function computeSliceMs(): number {
  return Math.min(REDIS_LONG_SLICE_MS, (REDIS_SLICE_STEPS_MAX + 1) * STEP_MS);
}

/** Charges the running process until the result is disposed. */
export function meterCpu(scheduler: Scheduler): Disposable {
  const stack = new DisposableStack();
  const meter = (owner: object, name: string, costMs: (...args: never[]) => number) => {
    const prototype = owner as Record<string, (...args: never[]) => unknown>;
    const original = prototype[name];
    prototype[name] = function (...args: never[]) {
      scheduler.running?.charge(costMs(...args));
      return original.apply(this, args);
    };
    stack.defer(() => prototype[name] = original);
  };
  for (const { prototype } of [FirstSlice, LongSlices]) {
    meter(prototype, "count", (steps: number) => steps * STEP_MS);
  }
  for (const name of ["apply", "applyBatched"]) {
    meter(Store.prototype, name, (_: unknown, data: Uint8Array) => data.length * APPLIED_BYTE_MS);
  }
  return stack;
}
