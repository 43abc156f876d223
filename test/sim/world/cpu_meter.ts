// Charges simulated time for computation, which otherwise takes none. A node that is charged runs
// no event until the time has passed, so work that does not yield delays its other clients and its
// heartbeats. The simulated CPU is about 30 times slower than a real one, so that short scripts are
// long enough, and few requests saturate it.

import { REDIS_LONG_SLICE_MS, REDIS_SLICE_STEPS_MAX } from "../../../src/base/limits.ts";
import { AdmissionGate } from "../../../src/node/admission/gate.ts";
import { WriteService } from "../../../src/node/routing/write_service.ts";
import { TxnCoordinator } from "../../../src/node/txn/txn_coordinator.ts";
import { TxnService } from "../../../src/node/txn/txn_service.ts";
import { FirstSlice, LongSlices } from "../../../src/redis/speculation/slices.ts";
import { Store } from "../../../src/store/mod.ts";
import { FrameWriter } from "../../../src/transport/frame_writer.ts";
import type { Incarnation, Scheduler } from "./clock.ts";
import { SimHandle } from "./disk_handles.ts";

/** Cost of a command, a part of a bulk command, or a portion of Lua's fuel. */
const STEP_MS = 0.2;
/** Cost of applying one byte of a log entry. */
const APPLIED_BYTE_MS = 0.0005;

/** Returns the time for which one slice of a long request occupies its node. */
export function computeSliceMs(): number {
  return Math.min(REDIS_LONG_SLICE_MS, (REDIS_SLICE_STEPS_MAX + 1) * STEP_MS);
}

/** The CPU of a simulated node. */
export interface Cpu {
  /** Factor by which its work takes longer than the costs below. */
  slowdown: number;
  /**
   * Share of each period of 100 ms in which it may run, as under a cgroup's quota. It then works
   * faster, and stands still for the rest of the period.
   */
  readonly quota?: number | undefined;
}

const QUOTA_PERIOD_MS = 100;

/** The methods that `meterRequests` charges, with the cost of one call. */
const REQUEST_COSTS: readonly (readonly [prototype: object, name: string, costMs: Measure])[] = [
  // Reading a request, even if it is then rejected.
  [AdmissionGate.prototype, "createPermit", () => 0.06],
  [WriteService.prototype, "write", () => 0.25],
  [WriteService.prototype, "writeBatch", (changes: unknown[]) => 0.25 * changes.length],
  [TxnService.prototype, "transact", () => 5],
  [TxnCoordinator.prototype, "runForwarded", () => 1.5],
  [Store.prototype, "apply", measureEntry],
  [Store.prototype, "applyBatched", measureEntry],
  [FrameWriter.prototype, "open", () => 0.2],
  [SimHandle.prototype, "sync", () => 1],
];

type Measure = (...args: never[]) => number;

function measureEntry(_index: number, { length }: Uint8Array): number {
  return 2 + 0.001 * length;
}

/** Calls `charge` before every call of a method, until the stack is disposed. */
function intercept(
  stack: DisposableStack,
  owner: object,
  name: string,
  charge: (...args: never[]) => void,
): void {
  const prototype = owner as Record<string, (...args: never[]) => unknown>;
  const original = prototype[name];
  prototype[name] = function (...args: never[]) {
    charge(...args);
    return original.apply(this, args);
  };
  stack.defer(() => prototype[name] = original);
}

/** Charges the running process for long work, until the result is disposed. */
export function meterCpu(scheduler: Scheduler): Disposable {
  const stack = new DisposableStack();
  const meter = (owner: object, name: string, costMs: Measure) =>
    intercept(stack, owner, name, (...args) => scheduler.running?.charge(costMs(...args)));
  for (const { prototype } of [FirstSlice, LongSlices]) {
    meter(prototype, "count", (steps: number) => steps * STEP_MS);
  }
  for (const name of ["apply", "applyBatched"]) {
    meter(Store.prototype, name, (_: unknown, data: Uint8Array) => data.length * APPLIED_BYTE_MS);
  }
  return stack;
}

/**
 * Charges the nodes in `cpus` for each request, entry, frame and sync, until the result is
 * disposed. Three nodes then serve roughly 2,000 puts or 150 transactions a second.
 */
export function meterRequests(scheduler: Scheduler, cpus: ReadonlyMap<string, Cpu>): Disposable {
  const stack = new DisposableStack();
  const periods = new Map<string, { endMs: number; usedMs: number }>();
  const charge = (costMs: number) => {
    const process = scheduler.running as Incarnation | undefined;
    const cpu = process && cpus.get(process.name);
    if (process === undefined || cpu === undefined) return;
    const { slowdown, quota } = cpu;
    if (quota === undefined) return process.charge(costMs * slowdown);
    let period = periods.get(process.name);
    if (period === undefined || process.nowMs >= period.endMs) {
      periods.set(process.name, period = { endMs: process.nowMs + QUOTA_PERIOD_MS, usedMs: 0 });
    }
    const usedMs = costMs * slowdown * quota;
    period.usedMs += usedMs;
    const isThrottled = period.usedMs >= quota * QUOTA_PERIOD_MS;
    process.charge(isThrottled ? Math.max(usedMs, period.endMs - process.nowMs) : usedMs);
  };
  for (const [prototype, name, costMs] of REQUEST_COSTS) {
    intercept(stack, prototype, name, (...args) => charge(costMs(...args)));
  }
  return stack;
}
