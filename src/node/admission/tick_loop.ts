// The node's periodic tick. Its lateness is the measure of CPU pressure, so each tick first gives
// the admission gate a sample, and then runs the node's work.

import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Scheduler } from "../../replica/scheduler.ts";
import type { Wal } from "../../wal/mod.ts";
import type { NodeMetrics } from "../metrics.ts";
import type { CpuPressure } from "./cpu_pressure.ts";
import type { AdmissionGate } from "./gate.ts";

/** Interval of the Raft tick, which also drives all periodic work. */
export const TICK_MS = 50;

interface TickLoopDeps {
  readonly clock: Clock;
  readonly scheduler: Pick<Scheduler, "gather">;
  readonly meters: NodeMetrics;
  readonly cpuPressure: CpuPressure;
  readonly admission: AdmissionGate;
  readonly wal: Pick<Wal, "noteCpuPressure">;
  /** Returns this node's role in a group that is behind with applying entries, if there is one. */
  readonly findBacklogRole: () => string | undefined;
  /** Returns whether new writes should wait unread, so that memory is freed. */
  readonly isDraining: () => boolean;
  /** Does the periodic work. `isLate` says whether a whole tick was missed. */
  readonly work: (isLate: boolean) => void;
}

export class TickLoop {
  readonly #deps: TickLoopDeps;
  #timer: TimerHandle | undefined;
  #isStopped = false;

  constructor(deps: TickLoopDeps) {
    this.#deps = deps;
  }

  /** Runs the first tick now. */
  start(): void {
    this.#tick(false);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #tick(isLate: boolean): void {
    if (this.#isStopped) return;
    const { admission, clock, isDraining, work } = this.#deps;
    const dueMs = clock.monotonicMs() + TICK_MS;
    this.#timer = clock.setTimer(TICK_MS, () => this.#onTimer(dueMs));
    work(isLate);
    // The delay outlasts the next tick, which renews it.
    if (isDraining()) admission.delayWrites(2 * TICK_MS);
  }

  #onTimer(dueMs: number): void {
    const { admission, clock, cpuPressure, meters, scheduler, wal } = this.#deps;
    const nowMs = clock.monotonicMs();
    const lateMs = Math.max(0, nowMs - dueMs);
    meters.eventLoopDelay.observeMs(lateMs);
    // Entries are applied in short slices, so a backlog of them hardly delays the tick.
    const role = this.#deps.findBacklogRole();
    const sample = cpuPressure.sample(nowMs, {
      lateMs: Math.max(lateMs, role === "leader" ? TICK_MS : 0),
      isQueueing: admission.isQueueing,
      isBehind: role !== undefined,
    });
    admission.tick(nowMs, sample);
    wal.noteCpuPressure(cpuPressure.own);
    scheduler.gather(() => this.#tick(lateMs >= TICK_MS));
  }
}
