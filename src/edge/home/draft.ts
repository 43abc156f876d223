// The next contents of a copy while they are prepared: a load, or the changes since the published
// contents. A draft survives failed requests, so a reset costs only the transfer that it hits.
//
// A load is a fuzzy snapshot. Its pages are read at different times, so polls replay the changes
// since before the first page. The result is exact once each partition has been polled after the
// last page.
//
// A poll for the latest states drops versions, so a partition is at a committed state only at that
// poll's end. If the poll takes several pages, they form a round, and all have the first page's
// ends (invariant: poll-drops-only-superseded).

import type { PartitionId } from "../../base/ids.ts";
import type { Timestamp } from "../../client/cache/cache_state.ts";
import { partitionsOfPrefix } from "../../http/key_range.ts";
import { isCollectionMarker } from "../../store/mod.ts";
import type { Key } from "../../store/types.ts";
import { correctDeadlines, hasClockStepped, shiftDeadline } from "../copy/clock_offsets.ts";
import { type Change, Contents, type HomeMap, measureRecord } from "../copy/contents.ts";
import type { Page, Poll } from "./prefix_reader.ts";

/**
 * Size of changes that are published although home has more, unless a round is open. If they cannot
 * be published for another reason, only their result is kept, and local watches lose their history.
 */
const HELD_BYTES_MAX = 16 * 1024 * 1024;
/** Number of polls that may bring a collection's missing value before its size is checked. */
const POLLS_PER_CHECK = 2;
/**
 * Number of partitions that a further page of a round reads. The ends of 1,024 partitions and the
 * cursor could together exceed the 16 KiB of headers that a node takes over HTTP/2.
 */
const PAGE_ENDS_MAX = 256;

export class Draft {
  readonly isLoad: boolean;
  readonly contents: Contents;
  /** The changes since the published contents. Undefined for a load, or if they were too many. */
  changes: Change[] | undefined;
  /** The state of a load's scan. Undefined once the scan is complete. */
  scan: { cursor: string | undefined } | undefined;
  /** The ends of the open round, in the partitions that have not reached them. */
  ends: ReadonlyMap<PartitionId, number> | undefined;
  /** Whether the last poll has left changes at home. */
  isBehind = false;
  /** The partitions that home could not read. */
  skipped: PartitionId[] = [];
  /** Time of the last poll, or of the first page of its round. */
  since: Timestamp | undefined;
  /** Time that the requests of the draft have taken. */
  requestsMs = 0;
  /** Partitions that can have keys of the prefix. */
  readonly #partitions: readonly PartitionId[];
  #heldBytes = 0;
  /** Whether the last poll has completed a round. */
  #hasEndedRound = false;
  /** Keys whose next changes follow a dropped one. */
  readonly #dropped = new Set<Key>();
  /** Collections that have lost their value, and are not known to be too large. */
  readonly #emptied = new Set<Key>();
  #pollsSinceCheck = 0;
  /** Time at which the clock offsets of all partitions were last known. */
  #offsetsAt: Timestamp | undefined;

  /** Starts to follow `base`, or without it a load. */
  constructor(prefix: Key, home: HomeMap, base: Contents | undefined) {
    const contents = this.contents = new Contents(home, base);
    this.isLoad = base === undefined;
    this.changes = base && [];
    this.scan = base === undefined ? { cursor: undefined } : undefined;
    this.#partitions = partitionsOfPrefix({
      dataPartitions: () => home.routing.map(({ partition }) => partition),
      partitionOf: (key) => contents.partitionOf(key),
    }, prefix);
  }

  /** The ends that the next page of the open round asks for. */
  get pageEnds(): ReadonlyMap<PartitionId, number> | undefined {
    return this.ends && new Map(this.ends.entries().take(PAGE_ENDS_MAX));
  }

  /** Whether the contents should be published. */
  get isComplete(): boolean {
    return this.#isSettled && this.#emptied.size === 0;
  }

  /** Whether a partition that home cannot read keeps the draft from becoming complete. */
  get isStuck(): boolean {
    const open = new Set(this.#emptied.values().map((key) => this.contents.partitionOf(key)));
    return !this.isLoad &&
      this.skipped.some((partition) => open.has(partition) || this.ends?.has(partition));
  }

  /**
   * Whether each partition is at a committed state that is worth publishing. Waiting until home has
   * no more changes also keeps most transactions across partitions whole.
   */
  get #isSettled(): boolean {
    if (this.ends !== undefined || this.scan !== undefined) return false;
    if (this.isLoad && this.contents.confirmed.size < this.#partitions.length) return false;
    return !this.isBehind || this.#hasEndedRound || this.#heldBytes >= HELD_BYTES_MAX;
  }

  /**
   * Returns a collection whose size must be checked, if one is due. Home also omits a value that
   * has changed again and that it cannot rebuild. Unless `noteTooLarge` follows, polls come next.
   */
  takeDoubtedKey(): Key | undefined {
    if (!this.#isSettled || this.#pollsSinceCheck < POLLS_PER_CHECK) return undefined;
    this.#pollsSinceCheck = 0;
    return this.#emptied.values().next().value;
  }

  noteTooLarge(key: Key): void {
    this.#emptied.delete(key);
    this.#pollsSinceCheck = POLLS_PER_CHECK;
  }

  /** Returns whether the deadlines of a page that arrives at `now` agree with the clock offsets. */
  takesPage(now: Timestamp): boolean {
    return this.#offsetsAt !== undefined && !hasClockStepped(this.#offsetsAt, now);
  }

  addPage({ records, cursor, receivedAt }: Page): void {
    if (!this.takesPage(receivedAt)) return;
    for (const record of records) this.contents.set(record.key, record);
    this.contents.confirmed.clear();
    this.scan = cursor === undefined ? undefined : { cursor };
  }

  addPoll(poll: Poll): void {
    const { contents, ends } = this;
    const { reached, partial, latest } = poll;
    // A node of 0.10.0 ignores the ends. It drops nothing, so reading past them does no harm.
    const continuesRound = ends !== undefined && latest !== undefined;
    if (ends === undefined && this.#heldBytes >= HELD_BYTES_MAX) this.changes = undefined;
    // The ends are as old as the round's first page, whichever node sends a later one.
    if (ends === undefined) this.since = poll.since;
    if (!continuesRound) this.skipped = [];
    const shiftsMs = correctDeadlines(contents, poll);
    if (shiftsMs.size > 0) this.changes &&= this.changes.map((one) => shiftDeadline(one, shiftsMs));
    this.#addChanges(poll);
    for (const [partition, index] of reached) {
      contents.applied.set(partition, index);
      // A watch that has started at home during a load can continue at the proxy.
      if (!contents.lastChange.has(partition)) {
        contents.lastChange.set(partition, contents.findHead(partition));
      }
      if (!partial.has(partition)) contents.confirmed.set(partition, this.since!);
    }
    const asked = continuesRound ? [...this.pageEnds!.keys()] : this.#partitions;
    this.skipped = [...new Set([...this.skipped, ...asked])].filter((one) => !reached.has(one));
    if (!continuesRound && this.skipped.length === 0) this.#offsetsAt = poll.receivedAt;
    const open = [...ends ?? latest?.ends ?? []]
      .filter(([partition, end]) => contents.applied.get(partition)! < end);
    this.ends = open.length === 0 ? undefined : new Map(open);
    this.#hasEndedRound = ends !== undefined && open.length === 0;
    this.isBehind = partial.size > 0 || open.length > 0;
    this.#pollsSinceCheck++;
  }

  #addChanges({ changes, latest }: Poll): void {
    const { contents } = this;
    if (this.changes !== undefined) latest?.droppedKeys.forEach((key) => this.#dropped.add(key));
    for (const change of changes) {
      const { key, value } = change;
      if (!isCollectionMarker(value)) this.#emptied.delete(key);
      else if (!contents.uncopied.has(key)) this.#emptied.add(key);
      contents.apply(change);
      this.changes?.push(this.#dropped.has(key) ? { ...change, followsGap: true } : change);
      this.#heldBytes += measureRecord(change);
    }
  }
}
