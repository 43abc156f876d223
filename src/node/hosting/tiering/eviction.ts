// Eviction job: moves the oldest hot records to value files while the node exceeds its budget. It
// takes from the partition with the most hot data, in slices that leave the event loop to requests.
//
// It never shortens the watch history, whose records stay hot, so a node can remain over its
// budget. Only the memory guard trims the history.

import { EVICTION_STEP_BYTES, EVICTION_WAIT_MS_MAX } from "../../../base/limits.ts";
import type { Clock, TimerHandle } from "../../../platform/ports.ts";
import type { ValueStore } from "../../../values/mod.ts";
import { TimeSlices } from "../../api/time_slices.ts";
import type { DiskReserve } from "./disk_reserve.ts";
import type { MemoryBudget } from "./memory_budget.ts";

/** The part of a tier that eviction uses. */
export interface Evictable {
  readonly hotBytes: number;
  evict(sizeBytes: number): boolean;
}

type WriteBuffers = Pick<ValueStore, "hasRoom" | "whenRoom" | "isWriteStalled">;
type Reserve = Pick<DiskReserve, "admitsEviction">;

export class Eviction {
  /** Whether the node is replaying its log at startup, so that no request waits for apply. */
  isReplaying = false;
  readonly #clock: Clock;
  readonly #budget: MemoryBudget;
  readonly #buffers: WriteBuffers;
  readonly #reserve: Reserve;
  /** Tiers that have changed since they last had nothing to evict. */
  readonly #candidates = new Set<Evictable>();
  /** Growth since the last run. */
  #grownBytes = 0;
  #isRunning = false;
  /** The wait that blocked applies share. */
  #wait: { promise: Promise<void>; resolve(): void; timer: TimerHandle } | undefined;
  /** Whether a wait has timed out since the last step, as it does on a full disk. */
  #isStuck = false;
  #isStopped = false;

  constructor(clock: Clock, budget: MemoryBudget, buffers: WriteBuffers, reserve: Reserve) {
    this.#reserve = reserve;
    this.#clock = clock;
    this.#budget = budget;
    this.#buffers = buffers;
  }

  /** Records a tier's change. A large growth starts a run, and a small one waits for `tick`. */
  changed(tier: Evictable, growthBytes: number): void {
    this.#candidates.add(tier);
    this.#grownBytes += growthBytes;
    if (this.#grownBytes >= this.#budget.batchBytes) this.tick();
  }

  forget(tier: Evictable): void {
    this.#candidates.delete(tier);
  }

  /** Starts a run if one is needed. */
  tick(): void {
    if (this.#isRunning || !this.#budget.isExceeded || this.#candidates.size === 0) return;
    if (!this.#reserve.admitsEviction()) return;
    this.#isRunning = true;
    this.#run();
  }

  /**
   * Returns a wait if writes are outrunning eviction. It lasts `EVICTION_WAIT_MS_MAX` at most,
   * except during replay, which waits for as long as the disk accepts writes.
   */
  waitIfBehind(): Promise<void> | undefined {
    if (this.isReplaying) this.tick();
    if (!this.#isRunning || this.#isStuck || !this.#budget.isOverrun) return undefined;
    this.#wait ??= { ...Promise.withResolvers<void>(), timer: this.#limitWait() };
    return this.#wait.promise;
  }

  #limitWait(): TimerHandle {
    return this.#clock.setTimer(EVICTION_WAIT_MS_MAX, () => {
      if (this.isReplaying && !this.#buffers.isWriteStalled) {
        this.#wait!.timer = this.#limitWait();
        return;
      }
      this.#isStuck = true;
      this.#endWait();
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#endWait();
  }

  async #run(): Promise<void> {
    const slices = new TimeSlices(this.#clock);
    // The caller may be in the middle of a step that holds records in place.
    await slices.rest();
    while (!this.#isStopped && !this.#budget.hasHeadroom && this.#candidates.size > 0) {
      if (!this.#reserve.admitsEviction()) break;
      if (!this.#buffers.hasRoom) {
        await this.#buffers.whenRoom();
        await slices.rest();
        continue;
      }
      this.#step();
      if (!this.#budget.isOverrun) this.#endWait();
      if (slices.isOver) await slices.rest();
    }
    this.#isRunning = false;
    this.#grownBytes = 0;
    this.#endWait();
  }

  #step(): void {
    let largest: Evictable | undefined;
    for (const tier of this.#candidates) {
      if (largest === undefined || tier.hotBytes > largest.hotBytes) largest = tier;
    }
    if (!largest!.evict(EVICTION_STEP_BYTES)) this.#candidates.delete(largest!);
    this.#isStuck = false;
  }

  #endWait(): void {
    this.#wait?.timer.cancel();
    this.#wait?.resolve();
    this.#wait = undefined;
  }
}
