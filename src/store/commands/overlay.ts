// Write buffer of one extended transaction, layered over the store's records. Later operations see
// the writes of earlier operations. The store changes only after the entire transaction has
// succeeded.

import type { Revision } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { isSparedLibrary } from "../../base/library_keys.ts";
import { ColdRecord, holdsCollection } from "../cold/cold_record.ts";
import { type Lease, Leases } from "../leases.ts";
import type { ListsChange } from "../collections/change.ts";
import type { CollectionVersion } from "../collections/documents.ts";
import { CountedLists, type Lists } from "../collections/edits.ts";
import { plainRecord } from "../records/record_page.ts";
import type { EventDetails } from "../records/records.ts";
import { compareKeys } from "../tree.ts";
import type {
  ContentType,
  DropOperation,
  EditOperation,
  Expiry,
  GrantOperation,
  Key,
  LeaseCaller,
  OperationError,
  PartitionTimeMs,
  RecordView,
  RenewOperation,
} from "../types.ts";
import { COLLECTION_MARKER, isCollectionMarker, type StoredValue } from "../value.ts";
import { toPartitionTimeMs } from "../wall_time.ts";

/** Origin of a written record's expiry. Any other expiry is a new relative TTL. */
interface ExpiryOrigin {
  readonly hasWallDeadline?: boolean;
  readonly keepsExpiry?: boolean;
  /** Whether the expiry was given as a partition time, as that of a moved key is. */
  readonly copiesExpiry?: boolean;
}

/** A buffered write: a new record or a removal. */
export type Change =
  & (
    | RecordView & EventDetails & ExpiryOrigin
    | { readonly removed: "delete" | "expire"; readonly key: Key }
  )
  & { redisEvents?: string };

/** Exceeded limit, which fails the entire transaction regardless of `onFailure`. */
export type LimitError = "range-too-large" | "txn-too-large";

/** Read access to the records under an overlay, including expired records. */
export interface Table {
  get(key: Key): RecordView | undefined;
  /** Returns the item lists of a large collection. */
  lists?(key: Key): Lists | undefined;
  /** Returns the records of [start, end) in byte order. */
  range(start: Key, end: Key): Iterable<RecordView>;
}

export class Overlay {
  readonly #table: Table;
  readonly #timeMs: PartitionTimeMs;
  /** Revision of all writes in this transaction. */
  readonly revision: Revision;
  /** Feature level of the partition. */
  readonly level: number;
  /** Latest buffered record of each written key, or undefined if the key was removed. */
  readonly #written = new Map<Key, RecordView | undefined>();
  /** Buffered writes, in the order in which watchers will see them. */
  readonly changes: Change[] = [];
  /** JSON types that the keys' last writes have broken. A further write in place can mend them. */
  lostTypes: Map<Key, ContentType> | undefined;
  /** List sizes of the large collections that this transaction edited or moved. */
  readonly #lists = new Map<Key, CountedLists>();
  /** Versions of those collections after the edits and moves. */
  readonly #versions = new Map<Key, CollectionVersion>();
  /** Leases after this transaction. The store's table is cloned on the first change. */
  #leases: Leases;
  #ownsLeases = false;
  readonly #stepsMs: number;
  readonly #wallOffsetMs: number;
  readonly #caller: LeaseCaller | undefined;
  /** Time by which relative TTLs start late, and the buffered records that have such a TTL. */
  #delayed: { readonly delayMs: number; readonly records: Set<RecordView> } | undefined;

  /** `leases` is the store's lease table. `stepsMs` is partition time minus steady time. */
  constructor(
    table: Table,
    timeMs: PartitionTimeMs,
    revision: Revision,
    leases = new Leases(),
    stepsMs = 0,
    caller?: LeaseCaller,
    level: number = Level.First,
    wallOffsetMs = 0,
  ) {
    this.#wallOffsetMs = wallOffsetMs;
    this.level = level;
    this.#caller = caller;
    this.#table = table;
    this.#timeMs = timeMs;
    this.revision = revision;
    this.#leases = leases;
    this.#stepsMs = stepsMs;
  }

  get leases(): Leases {
    return this.#leases;
  }

  /**
   * Lets relative TTLs start `delayMs` after the overlay's time. Operations still see the undelayed
   * expiries, so they decide as they would without it (invariant: resolve-at-prepare-time).
   */
  delayTtls(delayMs: number): void {
    if (delayMs > 0) this.#delayed = { delayMs, records: new Set() };
  }

  /** Returns the record with the expiry that the store and the response get. */
  withFinalExpiry(record: RecordView): RecordView {
    if (!this.#delayed?.records.has(record)) return record;
    const delayedMs = record.expiresAtMs! + this.#delayed.delayMs;
    return { ...record, expiresAtMs: Math.min(delayedMs, Number.MAX_SAFE_INTEGER) };
  }

  #changedLeases(): Leases {
    if (!this.#ownsLeases) this.#leases = this.#leases.clone();
    this.#ownsLeases = true;
    return this.#leases;
  }

  #isLive({ expiresAtMs }: Partial<RecordView>): boolean {
    return expiresAtMs === undefined || expiresAtMs > this.#timeMs;
  }

  /** Returns the live record of `key`, including buffered writes. */
  get(key: Key): RecordView | undefined {
    const record = this.#written.has(key) ? this.#written.get(key) : this.#table.get(key);
    if (record === undefined || !this.#isLive(record)) return undefined;
    if (this.#leases.of(key) === undefined) return record;
    if (!(record instanceof ColdRecord)) {
      return this.#leases.withLeaseExpiry(plainRecord(record), this.#stepsMs);
    }
    // A copy would read the value. Each look-up creates its own cold record, so it can be changed.
    record.expiresAtMs = this.#leases.withLeaseExpiry(record.view(""), this.#stepsMs).expiresAtMs;
    return record;
  }

  /** Returns the error that prevents writing `key`, or a new key, with this expiry, if any. */
  checkExpiry(expiry: Expiry, key?: Key): OperationError | undefined {
    if (expiry.kind !== "lease") return undefined;
    const lease = this.#leases.get(expiry.lease || this.revision);
    if (lease === undefined) return "no-lease";
    // A lease outside the caller's prefixes looks like a missing one, so its existence stays
    // hidden.
    if (this.#caller?.prefixes?.every((prefix) => !lease.key.startsWith(prefix))) return "no-lease";
    // Below level `Owners`, a full quota also rejects a key that it already counts.
    const isCounted = key !== undefined && this.#leases.countsKey(lease, key);
    if (isCounted && this.level >= Level.Owners) return undefined;
    return this.#leases.admitsKey(lease) ? undefined : "too-many-leases";
  }

  #listsOf(key: Key): CountedLists {
    return this.#lists.get(key) ?? new CountedLists(this.#table.lists?.(key) ?? []);
  }

  /** Returns the current version of the large collection at `key`. */
  getVersion(key: Key): CollectionVersion {
    return this.#versions.get(key) ?? { base: this.#table.lists?.(key) ?? [], edits: [] };
  }

  /** Buffers edits of a large collection. Returns undefined if they do not fit its items. */
  edit(operation: EditOperation, live: RecordView | undefined): Revision | undefined {
    const { key, contentType, isNew, edits, expiry = { kind: "keep" } } = operation;
    if (!isNew && !(holdsCollection(live) && live.contentType === contentType)) {
      return undefined;
    }
    const lists = isNew ? new CountedLists([]) : this.#listsOf(key);
    if (!lists.take(edits)) return undefined;
    this.#lists.set(key, lists);
    const before = isNew ? { base: [], edits: [] } : this.getVersion(key);
    this.#versions.set(key, { base: before.base, edits: [...before.edits, edits] });
    return this.set(key, COLLECTION_MARKER, contentType, expiry, live, {
      kind: "edit",
      isNew,
      edits,
    });
  }

  /** Moves the record `from` to `key`, whose current live record is `live`. */
  move(from: RecordView, key: Key, live: RecordView | undefined): Revision {
    const { value, contentType, expiresAtMs } = from;
    const lease = this.#leases.of(from.key);
    const expiry: Expiry = lease !== undefined
      ? { kind: "lease", lease }
      : expiresAtMs === undefined
      ? { kind: "none" }
      : { kind: "at", timeMs: expiresAtMs };
    let lists: ListsChange | undefined;
    if (isCollectionMarker(value)) {
      this.#lists.set(key, this.#listsOf(from.key));
      this.#versions.set(key, this.getVersion(from.key));
      lists = { kind: "move", from: from.key };
    }
    const revision = this.set(key, value, contentType, expiry, live, lists);
    this.remove(from, "delete");
    return revision;
  }

  /**
   * Buffers a write of `key`, whose current live record is `live`, and returns the new revision. An
   * expiry in the past removes the key instead and returns 0. `lists` describes any change to the
   * items of a large collection.
   */
  set(
    key: Key,
    value: StoredValue,
    contentType: ContentType,
    expiry: Expiry,
    live: RecordView | undefined,
    lists?: ListsChange,
  ): Revision {
    this.lostTypes?.delete(key);
    const lease = this.#leaseAfter(key, expiry, live);
    const expiresAtMs = lease === undefined ? this.resolveExpiry(expiry, live) : undefined;
    if (live === undefined) this.#reap(key);
    if (expiresAtMs !== undefined && expiresAtMs <= this.#timeMs) {
      if (live !== undefined) this.remove(live, "expire");
      return 0;
    }
    const { revision } = this;
    const createRevision = live?.createRevision ?? revision;
    const record = { key, value, contentType, revision, createRevision, expiresAtMs };
    this.#written.set(key, record);
    const delayed = this.#delayed?.records;
    if (expiry.kind === "after" || expiry.kind === "keep" && live && delayed?.has(live)) {
      delayed?.add(record);
    }
    const stored = this.withFinalExpiry(record);
    const leaseExpiresAtMs = lease === undefined ? undefined : this.#findEventExpiry(lease);
    const isPlain = lists === undefined && leaseExpiresAtMs === undefined;
    const change = isPlain ? stored : { ...stored, lists, leaseExpiresAtMs };
    if (expiry.kind === "wall") this.changes.push({ ...change, hasWallDeadline: true });
    else if (expiry.kind === "at") this.changes.push({ ...change, copiesExpiry: true });
    else if (expiry.kind !== "keep" || expiresAtMs === undefined) this.changes.push(change);
    else this.changes.push({ ...change, keepsExpiry: true });
    if (lease !== undefined) this.#changedLeases().attach({ key, lease, revision });
    else if (this.#leases.of(key) !== undefined) this.#changedLeases().detach(key);
    return revision;
  }

  /**
   * Returns the expiry that the history records for a write under `lease`. Without it, the write
   * looks permanent once its key has left the lease, and a backup restores it as such.
   */
  #findEventExpiry(lease: Revision): PartitionTimeMs | undefined {
    if (this.level < Level.Tiering) return undefined;
    // Reach: ended-lease-keeps-its-expiry
    return Math.min(this.#leases.get(lease)!.endMs + this.#stepsMs, Number.MAX_SAFE_INTEGER);
  }

  /** Returns the lease that `key` is attached to after the write. */
  #leaseAfter(key: Key, expiry: Expiry, live: RecordView | undefined): Revision | undefined {
    if (expiry.kind === "lease") return expiry.lease || this.revision;
    return expiry.kind === "keep" && live !== undefined ? this.#leases.of(key) : undefined;
  }

  remove({ key }: { readonly key: Key }, kind: "delete" | "expire"): void {
    this.#written.set(key, undefined);
    this.changes.push({ removed: kind, key });
    if (this.#leases.of(key) !== undefined) this.#changedLeases().detach(key);
  }

  /**
   * Gives an operation's events to its change of `key`. Its changes start at index `first`. The
   * others announce nothing, except for the removal of an expired record.
   */
  attachEvents(first: number, key: Key | undefined, redisEvents: string): void {
    for (let at = first; at < this.changes.length; at++) {
      const change = this.changes[at];
      const isReaped = "removed" in change && change.removed === "expire" &&
        !this.#isLive(this.#table.get(change.key) ?? {});
      if (!isReaped) change.redisEvents = change.key === key ? redisEvents : "";
    }
  }

  /** Grants this transaction's lease. Returns false if its owner has too many leases. */
  grant({ key, ttlMs }: GrantOperation): boolean {
    const lease = { id: this.revision, key, ttlMs, owner: this.#caller?.owner };
    if (!this.#leases.admits(lease)) return false;
    this.#setLease(lease);
    return true;
  }

  #setLease(lease: Omit<Lease, "endMs">): void {
    const endMs = Math.min(this.#timeMs - this.#stepsMs + lease.ttlMs, Number.MAX_SAFE_INTEGER);
    this.#changedLeases().set({ ...lease, endMs });
  }

  #leaseOf({ key, lease }: RenewOperation | DropOperation): Lease | undefined {
    const found = this.#leases.get(lease);
    return found?.key === key ? found : undefined;
  }

  /** Restarts the lease's TTL and returns the TTL, or undefined if the lease no longer exists. */
  renew(operation: RenewOperation): number | undefined {
    const lease = this.#leaseOf(operation);
    if (lease !== undefined) this.#setLease(lease);
    return lease?.ttlMs;
  }

  /**
   * Revokes the lease and returns the number of keys deleted, or undefined if it no longer exists.
   */
  drop(operation: DropOperation): number | undefined {
    const lease = this.#leaseOf(operation);
    if (lease === undefined) return undefined;
    const keys = this.#changedLeases().end(lease);
    for (const key of keys) this.remove({ key }, "delete");
    return keys.length;
  }

  /**
   * Removes an expired, unreaped record before its key is rewritten (invariant: logical-expiry).
   */
  #reap(key: Key): void {
    if (this.#written.has(key)) return;
    const expired = this.#table.get(key);
    if (expired !== undefined) this.remove(expired, "expire");
  }

  /**
   * Returns the partition time at which a key written with `expiry` expires, or undefined for
   * never.
   */
  resolveExpiry(expiry: Expiry, live: RecordView | undefined): PartitionTimeMs | undefined {
    switch (expiry.kind) {
      case "keep":
        return live?.expiresAtMs;
      case "none":
        return undefined;
      case "after":
        // The time is clamped to a safe integer, so that snapshots can encode it.
        return Math.min(this.#timeMs + expiry.ttlMs, Number.MAX_SAFE_INTEGER);
      case "at":
        return expiry.timeMs;
      case "wall":
        return toPartitionTimeMs(expiry.timeMs, this.#wallOffsetMs);
      case "lease": {
        const lease = this.#leases.get(expiry.lease || this.revision);
        return lease && lease.endMs + this.#stepsMs;
      }
    }
  }

  /**
   * Returns the live records of [start, end) that a deletion does not spare, in byte order. It fails
   * if they exceed `limit`, or if `maySkip`, which it calls for each other record, returns false.
   */
  range(start: Key, end: Key, limit: number, maySkip: () => boolean): RecordView[] | LimitError {
    const spares = (key: Key) => isSparedLibrary(start, key, this.level);
    const found: RecordView[] = [];
    for (const [key, record] of this.#written) {
      if (record !== undefined && key >= start && key < end && !spares(key)) found.push(record);
    }
    const fromHere = found.length;
    if (fromHere > limit) return "range-too-large";
    for (const record of this.#table.range(start, end)) {
      const { key } = record;
      if (!this.#isLive(record) || this.#written.has(key) || spares(key)) {
        if (!maySkip()) return "txn-too-large";
      } else if (found.push(record) > limit) return "range-too-large";
    }
    return fromHere === 0 ? found : found.sort((a, b) => compareKeys(a.key, b.key));
  }
}
