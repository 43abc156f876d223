// Optimistic concurrency control for a request that needs more than one time slice. It follows the
// steps of `batch_commit.ts`, with these differences:
//
// - The request runs alone and yields (`slices.ts`). It fetches the keys that it discovers while it
//   is suspended, in any partition (`long_reads.ts`).
// - It may see a mix of states, so a reply without writes is validated, and so is an error
//   (invariant: long-request-validation).
// - Its first attempt holds up nobody, so an endless script costs only CPU time. After one
//   conflict, a request that writes reserves its keys. A request that only reads never reserves: it
//   runs again on a pinned snapshot.
// - If its keys keep expiring, it commits between two expiries (`commit_timing.ts`).

import type { PartitionId } from "../../base/ids.ts";
import {
  REDIS_CONFLICTS_MAX,
  REDIS_LONG_HELD_BYTES_MAX,
  REDIS_LONG_TOTAL_MS_MAX,
  TXN_COMPARES_MAX,
} from "../../base/limits.ts";
import { failure } from "../../node/errors.ts";
import type { ConsistentCut, Failure } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import { failureReply } from "../errors.ts";
import {
  type BatchCommitOptions,
  chooseDocumentSize,
  COMMIT_DIVERGED,
  DEMAND_UNMET,
  ELSEWHERE,
  type Stopped,
  TOO_MANY_CONFLICTS,
} from "./batch_commit.ts";
import { type MissedCommit, timeCommit } from "./commit_timing.ts";
import { CROSS_PARTITION_ID } from "./cross_partition.ts";
import { type Caller, Escalation } from "./escalation.ts";
import type { Keyspace } from "./keyspace.ts";
import type { FetchedItems } from "./large_collection_transfer.ts";
import { LongReads, TOO_MUCH_HELD } from "./long_reads.ts";
import type { LongTurns } from "./long_turns.ts";
import { MissingKeys, ReadTracker } from "./read_tracker.ts";
import { LongSlices, OutOfTime } from "./slices.ts";
import { type BatchRejected, type BatchResult, executeInSlices } from "./speculative_batch.ts";
import type { SpeculativeCommand } from "./speculative_command.ts";
import { SpeculationError } from "./speculation_error.ts";
import { NEEDS_REMOTE_COLLECTION, SpeculativeTxn } from "./speculative_txn.ts";

export interface LongRequestOptions extends Omit<BatchCommitOptions, "decodedCache" | "pacer"> {
  /** The keyspace of cross-partition commits. If omitted, a request may use only one partition. */
  readonly spread?: Keyspace;
  readonly turns: LongTurns;
  /** Returns whether the node is shutting down. */
  isStopping(): boolean;
}

const TOO_LATE = failure(
  "overloaded",
  "none",
  `the long request did not finish within ${REDIS_LONG_TOTAL_MS_MAX} ms; nothing was done`,
);
const STOPPING = failure("stopping", "none", "the node is stopping; nothing was done");

/** Executes and commits a long request. Never rejects. */
export async function runLongRequest(
  options: LongRequestOptions,
  speculation: SpeculativeCommand,
  canForward: boolean,
): Promise<BatchResult | Stopped> {
  const request = new LongRequest(options, speculation, canForward);
  // A request waits for its admission first, because a holder of a reservation must not wait.
  const leave = await options.turns.admit(speculation.caller?.owner, REDIS_LONG_TOTAL_MS_MAX);
  if (leave === undefined) return { count: 1, failure: TOO_LATE };
  try {
    return await request.run();
  } finally {
    request.release();
    leave();
  }
}

/** An attempt that had no effect. It has found keys or items, or what it read has changed. */
type Retry = "discovered" | "conflict";

class LongRequest {
  readonly #options: LongRequestOptions;
  readonly #speculation: SpeculativeCommand;
  readonly #canForward: boolean;
  readonly #deadlineMs: number;
  readonly #caller: Caller;
  readonly #escalation: Escalation;
  /** The keys that are known before an attempt, which fetches them together. */
  readonly #keys: Set<Key>;
  /** The keys that have restarted an attempt, whose values the next attempts fetch first. */
  readonly #missed = new Set<Key>();
  readonly #partitions = new Set<PartitionId>();
  readonly #items = new Map<Key, FetchedItems>();
  /** The failure that has aborted the running attempt. */
  #failure: Failure | undefined;
  #hasRunOutOfTime = false;
  /** The snapshot that the attempts read, after one without writes has failed validation. */
  #snapshot: ConsistentCut | undefined;
  /** False once a collection of a snapshot has turned out to be too large to fetch. */
  #mayPin = true;
  /** The last attempt, if an expiry may have made its commit fail. */
  #missedCommit: MissedCommit | undefined;
  /** Monotonic times at which the running attempt has started, and may send its commit. */
  #startedMs = 0;
  #sendAtMs = 0;

  constructor(options: LongRequestOptions, speculation: SpeculativeCommand, canForward: boolean) {
    const { clock, keyspace, anonymous } = this.#options = options;
    this.#speculation = speculation;
    this.#canForward = canForward;
    this.#deadlineMs = clock.monotonicMs() + REDIS_LONG_TOTAL_MS_MAX;
    this.#caller = speculation.caller ?? anonymous;
    this.#escalation = new Escalation(this.#caller, keyspace, clock);
    this.#keys = new Set(speculation.keys);
  }

  release(): void {
    this.#escalation.release();
    if (this.#snapshot !== undefined) this.#caller.service().releaseCut(this.#snapshot.id);
    this.#snapshot = undefined;
  }

  /** Makes the next attempt read a new snapshot. If there is none, it reads the replicas again. */
  async #pin(): Promise<"conflict"> {
    this.release();
    this.#missedCommit = undefined;
    const { requestOptions } = this.#options.keyspace;
    const service = this.#caller.service();
    const cut = this.#mayPin && await service.pinSnapshot([...this.#partitions], requestOptions);
    if (cut && cut.ok) this.#snapshot = cut;
    return "conflict";
  }

  async run(): Promise<BatchResult | Stopped> {
    for (let conflicts = 0; conflicts < REDIS_CONFLICTS_MAX;) {
      const result = this.#findObstacle() ?? await this.#attempt();
      if (result === "conflict") conflicts++;
      else if (result !== "discovered") {
        return "ok" in result ? { count: 1, failure: result } : result;
      }
    }
    return { count: 1, reply: TOO_MANY_CONFLICTS };
  }

  /** Returns why the request cannot continue, if there is a reason. */
  #findObstacle(): Failure | undefined {
    if (this.#options.isStopping()) return STOPPING;
    const denial = this.#caller.checkRevoked();
    if (denial !== undefined) return denial;
    return this.#options.clock.monotonicMs() > this.#deadlineMs ? TOO_LATE : undefined;
  }

  /** Records the partitions of the keys. Returns whether the request may use them. */
  #use(keys: Iterable<Key>): boolean {
    for (const key of keys) this.#partitions.add(this.#options.keyspace.homeOf(key));
    return this.#partitions.size <= 1 || this.#options.spread !== undefined;
  }

  /** The keyspace and the partition in which the request commits. */
  get #target(): { readonly keyspace: Keyspace; readonly partition: PartitionId } {
    const { keyspace, spread } = this.#options;
    const [partition = CROSS_PARTITION_ID] = this.#partitions;
    return this.#partitions.size > 1 && spread !== undefined
      ? { keyspace: spread, partition: CROSS_PARTITION_ID }
      : { keyspace, partition };
  }

  async #attempt(): Promise<BatchResult | Stopped | Failure | Retry> {
    const { keyspace, clock } = this.#options;
    if (!this.#use(this.#keys)) return { count: 1, reply: ELSEWHERE };
    this.#startedMs = clock.monotonicMs();
    const timing = this.#missedCommit && timeCommit(this.#missedCommit, this.#startedMs);
    this.#sendAtMs = timing?.sendAtMs ?? 0;
    const reads = new LongReads(keyspace, clock, this.#items, this.#snapshot);
    this.#failure = await reads.fetch(this.#keys, false) ?? await reads.fetch(this.#missed, true);
    if (this.#failure !== undefined) return await this.#handleFailure(this.#failure);
    const readSet = new ReadTracker(reads, { appliedIndex: 0, timeMs: reads.timeMs }, false);
    readSet.expiredByMs = Math.max(readSet.timeMs, timing?.expiredByMs ?? 0);
    const spansPartitions = this.#partitions.size > 1;
    const executed = await this.#execute(reads, readSet, spansPartitions);
    if (this.#failure !== undefined) return await this.#handleFailure(this.#failure);
    if ("missing" in executed) {
      for (const key of executed.missing) {
        [this.#keys, this.#missed].forEach((keys) => keys.add(key));
      }
      return "discovered";
    }
    const result = await this.#conclude(executed, reads, readSet, spansPartitions);
    if (typeof result === "string") { for (const key of readSet.keys) this.#keys.add(key); }
    return result;
  }

  async #handleFailure(failure: Failure): Promise<Failure | Retry> {
    return failure.code === "history-gone" ? await this.#pin() : failure;
  }

  #execute(
    reads: LongReads,
    readSet: ReadTracker,
    spansPartitions: boolean,
  ): ReturnType<typeof executeInSlices> {
    const { clock, turns, valueSizeBytesMax, keyspace, spread = keyspace } = this.#options;
    const abortOn = (failure: Failure | undefined) => {
      if ((this.#failure ??= failure)) throw new SpeculationError(failureReply(this.#failure));
    };
    const declared = new Set(this.#speculation.keys);
    const unread = declared.values();
    const slices = new LongSlices({
      clock,
      awaitTurn: async () => {
        if (dryRun.heldBytes > REDIS_LONG_HELD_BYTES_MAX) abortOn(TOO_MUCH_HELD);
        await turns.awaitTurn();
        abortOn(this.#findObstacle());
      },
      fetch: async (keys) => {
        // Without a partition the attempt has no time, so its first key starts another attempt.
        if (this.#partitions.size === 0) throw new MissingKeys(keys);
        for (const key of keys) this.#keys.add(key);
        if (!this.#use(keys)) throw new SpeculationError(ELSEWHERE);
        abortOn(await reads.fetch(keys, true) ?? this.#findObstacle());
        if (declared.has(keys[0])) await reads.readAhead(unread);
      },
    });
    const limits = {
      valueSizeBytesMax,
      documentSizeBytesMax: chooseDocumentSize(
        { ...this.#options, keyspace: spread },
        this.#target.partition,
      ),
      spansPartitions,
      marksDraining: this.#options.marksDraining,
    };
    const dryRun = new SpeculativeTxn(readSet, limits, slices);
    return executeInSlices(this.#speculation, dryRun, readSet, () => this.#target);
  }

  /** Validates or commits the result of an execution. */
  async #conclude(
    executed: BatchResult | BatchRejected,
    reads: LongReads,
    readSet: ReadTracker,
    spansPartitions: boolean,
  ): Promise<BatchResult | Stopped | Failure | Retry> {
    if ("reply" in executed) {
      if (executed.reply === NEEDS_REMOTE_COLLECTION) return await this.#findItems(readSet);
      // A mix of states may have made the script endless, which is worth one more attempt.
      if (executed.reply instanceof OutOfTime && this.#hasRunOutOfTime) return executed;
      this.#hasRunOutOfTime ||= executed.reply instanceof OutOfTime;
    } else if (executed.operations.length > 0) {
      // Two-phase commit cannot move a large collection, so the next attempt copies it.
      const moves = executed.operations.some(({ kind }) => kind === "move");
      if (moves && !spansPartitions && this.#partitions.size > 1) return "discovered";
      return await this.#commit(executed, readSet);
    } else if (this.#snapshot !== undefined) {
      const isMet = await this.#options.keyspace.check(readSet.demands, false);
      if (isMet !== true) return isMet === false ? { count: 1, reply: DEMAND_UNMET } : isMet;
    } else if (readSet.needsLogEntry && !this.#options.keyspace.isStale) {
      return readSet.size > TXN_COMPARES_MAX
        ? await this.#pin()
        : await this.#commit(executed, readSet);
    }
    // Only a commit can validate the absence of keys that have not expired yet.
    if (readSet.hasExpiryBy(readSet.expiredByMs)) return await this.#pin();
    const isValid = await reads.validate(readSet.seen());
    if (isValid !== true) return isValid === false ? await this.#pin() : isValid;
    if ("done" in executed) executed.done(0);
    return executed;
  }

  async #commit(
    executed: BatchResult,
    readSet: ReadTracker,
  ): Promise<BatchResult | Stopped | Failure | Retry> {
    const { keyspace, partition } = this.#target;
    const { operations, compares } = executed;
    const { reservation } = this.#escalation;
    const { clock } = this.#options;
    const readyMs = clock.monotonicMs();
    if (this.#sendAtMs > readyMs) await keyspace.pause(this.#sendAtMs - readyMs);
    const sentMs = clock.monotonicMs();
    const outcome = await keyspace.submit(partition, operations, compares, { reservation });
    if (!outcome.ok) return outcome;
    if (outcome.results.some(({ kind }) => kind === "failed")) return COMMIT_DIVERGED;
    if (outcome.succeeded) {
      executed.done(outcome.appliedIndex);
      return executed;
    }
    this.release();
    const roundTripMs = clock.monotonicMs() - sentMs;
    // Two-phase commit reports no time.
    const committedAtMs = outcome.timeMs || readSet.timeMs + sentMs - this.#startedMs;
    if (this.#missedCommit !== undefined || readSet.hasExpiryBy(committedAtMs + roundTripMs)) {
      const { expiriesMs } = readSet;
      const runningMs = readyMs - this.#startedMs;
      this.#missedCommit = { expiriesMs, runningMs, sentMs, roundTripMs, committedAtMs };
    }
    const isMet = await keyspace.check(readSet.demands, false);
    if (isMet !== true) return isMet === false ? { count: 1, reply: DEMAND_UNMET } : isMet;
    if (operations.length === 0) return await this.#pin();
    this.#escalation.add(readSet.keys, operations);
    return await this.#escalation.reserve() ?? "conflict";
  }

  /** Handles a large collection whose items this node lacks, as `batch_commit.ts` does. */
  async #findItems({ withoutItems }: ReadTracker): Promise<Stopped | Failure | Retry> {
    const { keyspace } = this.#options;
    const record = withoutItems!;
    const hasReplica = keyspace.hasApplied(record) === true;
    const snapshotId = this.#snapshot?.id;
    // The replica has moved on since the record was read.
    if (hasReplica && snapshotId === undefined) return "conflict";
    if (!hasReplica && this.#canForward) return { count: 1, sendTo: keyspace.homeOf(record.key) };
    const fetched = await keyspace.fetchItems(record, this.#items, snapshotId);
    if (typeof fetched === "string") return fetched === "fetched" ? "discovered" : "conflict";
    if ("failure" in fetched) return await this.#handleFailure(fetched.failure);
    if (!hasReplica) return { count: 1, ...fetched };
    this.#mayPin = false;
    return await this.#pin();
  }
}
