// Sync coalescing for two-phase commit: delays the WAL flush by up to 1 ms so that all records of
// one phase of a transaction on this node share an fsync.
//
// A node often hosts several participants of a transaction, and their records arrive less than a
// millisecond apart. Flushing on the first record would make the others wait for a second fsync, in
// both the prepare and the commit phase.
//
// There is no delay if unrelated records or many transactions are pending, an fsync is already
// running, or a recent delay timed out. This affects latency only, not durability.

import type { PartitionId } from "../../base/ids.ts";
import { TXN_SYNC_KNOWN_MAX } from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import { formatAttempt, isResolutionEntry, type PartHead, readPartHead } from "../../store/mod.ts";
import type { Wal } from "../../wal/mod.ts";

/** Maximum time that a flush waits for another participant's record. */
const WAIT_MS_MAX = 1;
/**
 * Number of flushes, counting the current one, that do not wait after a timeout. Some coordinators
 * prepare one partition at a time.
 */
const FLUSHES_SKIPPED_AFTER_TIMEOUT = 2;
/** Largest append that is decoded. A lone transaction's record may come with a `forget`. */
const ENTRIES_TRACKED_MAX = 2;

/** Counts of a transaction's prepare and commit records that have reached this node. */
interface RecordCounts {
  /** Number of the transaction's participants on this node. */
  readonly count: number;
  votes: number;
  settled: number;
}

export class TxnSyncCoalescer {
  readonly #clock: Pick<Clock, "setTimer">;
  readonly #wal: Pick<Wal, "flush" | "isSyncing">;
  readonly #isHere: (partition: PartitionId) => boolean;
  readonly #known = new Map<string, RecordCounts>();
  /** Transactions that have a record waiting for the next flush and more records to come. */
  readonly #awaited = new Set<string>();
  /** Whether an unrelated record is waiting for the next flush. */
  #isMixed = false;
  #skips = 0;
  #timer: TimerHandle | undefined;

  constructor(
    clock: Pick<Clock, "setTimer">,
    wal: Pick<Wal, "flush" | "isSyncing">,
    isHere: (partition: PartitionId) => boolean,
  ) {
    this.#clock = clock;
    this.#wal = wal;
    this.#isHere = isHere;
  }

  /**
   * Records the entries that a local replica appends. An empty list stands for any other WAL
   * record.
   */
  appended(entries: readonly { readonly data: Uint8Array }[]): void {
    // Many entries at once belong to concurrent transactions, which share syncs anyway.
    if (entries.length === 0 || entries.length > ENTRIES_TRACKED_MAX) {
      this.#isMixed = true;
      return;
    }
    for (const { data } of entries) {
      const head = readPartHead(data);
      if (head !== undefined) this.#note(head);
      else if (!isResolutionEntry(data)) this.#isMixed = true;
    }
  }

  #note({ attempt, participants, commits }: PartHead): void {
    const id = formatAttempt(attempt);
    if (participants !== undefined) {
      const parts = this.#known.get(id) ?? this.#track(id, participants);
      this.#recordArrival(id, parts, ++parts.votes);
    } else {
      const parts = this.#known.get(id);
      if (parts !== undefined && commits) this.#recordArrival(id, parts, ++parts.settled);
      if (parts?.settled === parts?.count || !commits) this.#known.delete(id);
    }
  }

  #track(id: string, participants: readonly PartitionId[]): RecordCounts {
    const parts = { count: participants.filter(this.#isHere).length, votes: 0, settled: 0 };
    this.#known.set(id, parts);
    const [oldest] = this.#known.keys();
    if (this.#known.size > TXN_SYNC_KNOWN_MAX) this.#known.delete(oldest);
    return parts;
  }

  #recordArrival(id: string, { count }: RecordCounts, number: number): void {
    if (number === 1 && count > 1) this.#awaited.add(id);
    else if (number === count) this.#awaited.delete(id);
  }

  /** Flushes and syncs the WAL, either immediately or within `WAIT_MS_MAX`. */
  flush(): void {
    const isWorth = this.#awaited.size > 0 && !this.#isMixed && this.#skips === 0;
    // Records that arrive during a sync already share the next one, which starts when it ends.
    if (!isWorth || this.#wal.isSyncing) return this.#sync();
    this.#timer ??= this.#clock.setTimer(WAIT_MS_MAX, () => {
      this.#skips = FLUSHES_SKIPPED_AFTER_TIMEOUT;
      this.#sync();
    });
  }

  #sync(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#awaited.size > 0 && this.#skips > 0) this.#skips--;
    this.#awaited.clear();
    this.#isMixed = false;
    this.#wal.flush();
  }
}
