// Estimates partition time on a follower by extrapolating from the leader's latest response. The
// follower's own estimate starts when it applies an entry, so after a restart or a catch-up it lags
// by as long as the partition was idle. Stream IDs, idle times and TTL replies must not be computed
// from that.

import type { PartitionId } from "../../base/ids.ts";
import type { AppliedState } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Reading } from "./partition_times.ts";

export class LeaderClocks {
  readonly #clock: Clock;
  readonly #readings = new Map<PartitionId, Reading>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the time in a response that has just arrived, to a request from `sentMs`. */
  set(partition: PartitionId, timeMs: number, sentMs: number): void {
    this.#readings.set(partition, { timeMs, sentMs, receivedMs: this.#clock.monotonicMs() });
  }

  /** Returns the time since the last reading arrived, or Infinity without one. */
  measureAgeMs(partition: PartitionId): number {
    return this.#clock.monotonicMs() - (this.#readings.get(partition)?.receivedMs ?? -Infinity);
  }

  /** Returns the partition's current time, from its local replica and the last reading. */
  estimate(
    partition: PartitionId,
    local: Pick<AppliedState, "timeMs"> | undefined,
    isLeader: boolean,
  ): Reading | undefined {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#readings.get(partition);
    if (last === undefined || isLeader && local !== undefined) {
      return local && { timeMs: local.timeMs, sentMs: nowMs, receivedMs: nowMs };
    }
    const ageMs = nowMs - last.receivedMs;
    // Both estimates can only lag.
    const timeMs = Math.max(local?.timeMs ?? 0, Math.floor(last.timeMs + ageMs));
    return { timeMs, sentMs: last.sentMs + ageMs, receivedMs: nowMs };
  }
}
