// Slow request log. Writes one rate-limited line per slow request, with a breakdown of its time. It
// never logs a value, and logs only a prefix of a key.

import { LogRateLimiter } from "../../base/log_rate_limiter.ts";
import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { Clock, Log } from "../../platform/ports.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";

/** Maximum logged length of a request's path. */
const TARGET_LENGTH_MAX = 100;

/** A completed request. */
interface CompletedRequest {
  /** The operation, such as `put`, or `peer write` for a forwarded write. */
  readonly operation: string;
  /** The request's path, if it has one. */
  readonly target?: string;
  /** The HTTP status of the response. */
  readonly status?: number;
  /** The node that forwarded the request. */
  readonly from?: string;
  readonly partition: PartitionId | undefined;
  /** The log index of a successful write, or `read` for a read. */
  readonly index: LogIndex | "read" | undefined;
  readonly startedMs: number;
}

/** Breakdown of a request's time. The local fsync and replication overlap. */
type Spent =
  & { readonly ledHere: boolean }
  & Partial<
    Record<"queueMs" | "fsyncMs" | "replicationMs" | "applyMs" | "answerMs" | "readIndexMs", number>
  >;

export class SlowRequests {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #hosting: ReplicaManager;
  /** The threshold, or Infinity if the log is disabled. */
  readonly #slowMs: number;
  readonly #lines = new LogRateLimiter();

  /** @param slowMs the threshold, or undefined to disable the log */
  constructor(clock: Clock, log: Log, hosting: ReplicaManager, slowMs: number | undefined) {
    this.#clock = clock;
    this.#log = log;
    this.#hosting = hosting;
    this.#slowMs = slowMs ?? Infinity;
  }

  isSlow(durationMs: number): boolean {
    return durationMs >= this.#slowMs;
  }

  /** Logs a slow request that has just completed. */
  record(request: CompletedRequest): void {
    const nowMs = this.#clock.monotonicMs();
    const left = this.#lines.take(nowMs);
    if (left === undefined) return;
    const { startedMs, partition, index, target, ...rest } = request;
    const term = partition === undefined ? undefined : this.#replica(partition)?.term;
    this.#log.log("warn", "slow request", {
      event: "request.slow",
      ...rest,
      ...(target === undefined ? {} : { target: target.slice(0, TARGET_LENGTH_MAX) }),
      durationMs: rounded(nowMs - startedMs),
      ...(partition === undefined ? {} : { partition }),
      ...(term === undefined ? {} : { term }),
      ...(partition === undefined
        ? {}
        : { spent: this.#spent(partition, index, startedMs, nowMs) }),
      ...(left === 0 ? {} : { notTold: left }),
    });
  }

  #replica(partition: PartitionId) {
    const hosted = this.#hosting.get(partition);
    return hosted === undefined || hosted.kind === "damaged" ? undefined : hosted.replica;
  }

  #spent(
    partition: PartitionId,
    index: CompletedRequest["index"],
    startedMs: number,
    nowMs: number,
  ): Spent {
    const replica = this.#replica(partition);
    // For a forwarded request, the leader logs the breakdown.
    if (replica === undefined || !replica.isLeader) return { ledHere: false };
    if (index === "read") {
      const readIndexMs = replica.times.longestRoundMs(startedMs, nowMs);
      return {
        ledHere: true,
        ...(readIndexMs === undefined ? {} : { readIndexMs: rounded(readIndexMs) }),
      };
    }
    const offset = this.#hosting.data(partition)?.data.store.revisionOffset ?? 0;
    const batch = index === undefined ? undefined : replica.times.findBatch(index - offset);
    // A rejected write, or the retry of an applied one, has no batch of its own.
    if (batch === undefined || batch.appendedMs < startedMs) return { ledHere: true };
    const { appendedMs, durableMs, committedMs, appliedMs } = batch;
    const parts = {
      queueMs: appendedMs - startedMs,
      fsyncMs: durableMs - appendedMs,
      replicationMs: committedMs - appendedMs,
      applyMs: appliedMs - committedMs,
      answerMs: nowMs - appliedMs,
    };
    const known = Object.entries(parts).filter(([, ms]) => !Number.isNaN(ms));
    return { ledHere: true, ...Object.fromEntries(known.map(([name, ms]) => [name, rounded(ms)])) };
  }
}

/** Rounds to one decimal place. */
function rounded(ms: number): number {
  return Math.round(ms * 10) / 10;
}
