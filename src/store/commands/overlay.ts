// The state as the operations of one transaction see it: what earlier ones changed lies over the records. Nothing of
// it is in the store until the whole transaction has succeeded.

import type { Revision } from "../../base/ids.ts";
import { type Lease, Leases } from "../leases.ts";
import type { ListsChange } from "../long/change.ts";
import type { LongVersion } from "../long/documents.ts";
import { CountedLists, type Lists } from "../long/edits.ts";
import { plainRecord } from "../records/record_page.ts";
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
import { isLong, LONG_MARK, type StoredValue } from "../value.ts";

/** A record that was written, or a key that was removed. */
export type Change =
  /** `lists`: what becomes of the items of a long value. */
  | RecordView & { readonly lists?: ListsChange }
  | { readonly removed: "delete" | "expire"; readonly key: Key };

/** The records below an overlay, expired ones included. */
export interface Table {
  get(key: Key): RecordView | undefined;
  /** The items of a long value. */
  lists?(key: Key): Lists | undefined;
  /** In byte order. */
  range(start: Key, end: Key): Iterable<RecordView>;
}

export class Overlay {
  readonly #table: Table;
  readonly #timeMs: PartitionTimeMs;
  /** Of this transaction. */
  readonly revision: Revision;
  /** What was written here; undefined: removed. */
  readonly #written = new Map<Key, RecordView | undefined>();
  /** In the order in which watchers are to see them. */
  readonly changes: Change[] = [];
  /** The items of long values that were edited or moved here. */
  readonly #lists = new Map<Key, CountedLists>();
  /** The versions that these edits and moves leave. */
  readonly #versions = new Map<Key, LongVersion>();
  /** As they will be after this transaction; a copy of the store's once something has changed. */
  #leases: Leases;
  #ownsLeases = false;
  readonly #stepsMs: number;
  readonly #caller: LeaseCaller | undefined;

  /** `leases` are the store's, `stepsMs` the steps of partition time. */
  constructor(
    table: Table,
    timeMs: PartitionTimeMs,
    revision: Revision,
    leases = new Leases(),
    stepsMs = 0,
    caller?: LeaseCaller,
  ) {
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

  #changedLeases(): Leases {
    if (!this.#ownsLeases) this.#leases = this.#leases.clone();
    this.#ownsLeases = true;
    return this.#leases;
  }

  #isLive({ expiresAtMs }: RecordView): boolean {
    return expiresAtMs === undefined || expiresAtMs > this.#timeMs;
  }

  /** The live record of `key`. */
  get(key: Key): RecordView | undefined {
    const record = this.#written.has(key) ? this.#written.get(key) : this.#table.get(key);
    if (record === undefined || !this.#isLive(record)) return undefined;
    return this.#leases.of(key) === undefined
      ? record
      : this.#leases.shown(plainRecord(record), this.#stepsMs);
  }

  /** Why no key can be written with this expiry; undefined if one can. */
  refusal(expiry: Expiry): OperationError | undefined {
    if (expiry.kind !== "lease") return undefined;
    const lease = this.#leases.get(expiry.lease || this.revision);
    if (lease === undefined) return "no-lease";
    // A lease outside the caller's prefixes looks like a missing one, so its existence stays hidden.
    if (this.#caller?.prefixes?.every((prefix) => !lease.key.startsWith(prefix))) return "no-lease";
    return this.#leases.admitsKey(lease) ? undefined : "too-many-leases";
  }

  #listsOf(key: Key): CountedLists {
    return this.#lists.get(key) ?? new CountedLists(this.#table.lists?.(key) ?? []);
  }

  /** Returns the current version of the long value that `key` holds. */
  versionOf(key: Key): LongVersion {
    return this.#versions.get(key) ?? { base: this.#table.lists?.(key) ?? [], edits: [] };
  }

  /** Edits a long value, if its items allow it; undefined if they don't. */
  edit(operation: EditOperation, live: RecordView | undefined): Revision | undefined {
    const { key, contentType, isNew, edits, expiry = { kind: "keep" } } = operation;
    if (!isNew && !(isLong(live?.value) && live.contentType === contentType)) return undefined;
    const lists = isNew ? new CountedLists([]) : this.#listsOf(key);
    if (!lists.take(edits)) return undefined;
    this.#lists.set(key, lists);
    const before = isNew ? { base: [], edits: [] } : this.versionOf(key);
    this.#versions.set(key, { base: before.base, edits: [...before.edits, edits] });
    return this.set(key, LONG_MARK, contentType, expiry, live, { kind: "edit", isNew, edits });
  }

  /** Gives `key`, whose live record is `live`, what another key holds. */
  move(from: RecordView, key: Key, live: RecordView | undefined): Revision {
    const { value, contentType, expiresAtMs } = from;
    const lease = this.#leases.of(from.key);
    const expiry: Expiry = lease !== undefined
      ? { kind: "lease", lease }
      : expiresAtMs === undefined
      ? { kind: "none" }
      : { kind: "at", timeMs: expiresAtMs };
    let lists: ListsChange | undefined;
    if (isLong(value)) {
      this.#lists.set(key, this.#listsOf(from.key));
      this.#versions.set(key, this.versionOf(from.key));
      lists = { kind: "move", from: from.key };
    }
    const revision = this.set(key, value, contentType, expiry, live, lists);
    this.remove(from, "delete");
    return revision;
  }

  /**
   * Writes `key`, whose live record is `live`. A time that is over removes it; then the revision is 0. `lists` says what
   * becomes of a long value's items, if anything does.
   */
  set(
    key: Key,
    value: StoredValue,
    contentType: ContentType,
    expiry: Expiry,
    live: RecordView | undefined,
    lists?: ListsChange,
  ): Revision {
    const lease = this.#leaseAfter(key, expiry, live);
    const expiresAtMs = lease === undefined ? this.expiryOf(expiry, live) : undefined;
    if (live === undefined) this.#reap(key);
    if (expiresAtMs !== undefined && expiresAtMs <= this.#timeMs) {
      if (live !== undefined) this.remove(live, "expire");
      return 0;
    }
    const { revision } = this;
    const createRevision = live?.createRevision ?? revision;
    const record = { key, value, contentType, revision, createRevision, expiresAtMs };
    this.#written.set(key, record);
    this.changes.push(lists === undefined ? record : { ...record, lists });
    if (lease !== undefined) this.#changedLeases().attach({ key, lease, revision });
    else if (this.#leases.of(key) !== undefined) this.#changedLeases().detach(key);
    return revision;
  }

  /** The lease that holds `key` once it is written. */
  #leaseAfter(key: Key, expiry: Expiry, live: RecordView | undefined): Revision | undefined {
    if (expiry.kind === "lease") return expiry.lease || this.revision;
    return expiry.kind === "keep" && live !== undefined ? this.#leases.of(key) : undefined;
  }

  remove({ key }: { readonly key: Key }, kind: "delete" | "expire"): void {
    this.#written.set(key, undefined);
    this.changes.push({ removed: kind, key });
    if (this.#leases.of(key) !== undefined) this.#changedLeases().detach(key);
  }

  /** Begins the lease of this transaction; false if there are too many. */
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

  /** Has the lease begin its time anew. Returns that time; undefined if it has ended. */
  renew(operation: RenewOperation): number | undefined {
    const lease = this.#leaseOf(operation);
    if (lease !== undefined) this.#setLease(lease);
    return lease?.ttlMs;
  }

  /** Ends the lease and deletes its keys. Returns how many; undefined if it had ended before. */
  drop(operation: DropOperation): number | undefined {
    const lease = this.#leaseOf(operation);
    if (lease === undefined) return undefined;
    const keys = this.#changedLeases().end(lease);
    for (const key of keys) this.remove({ key }, "delete");
    return keys.length;
  }

  /** An expired record that is still there goes before its key is written anew (RULES 19). */
  #reap(key: Key): void {
    if (this.#written.has(key)) return;
    const expired = this.#table.get(key);
    if (expired !== undefined) this.remove(expired, "expire");
  }

  /** Partition time at which a key with this record would expire, as readers are shown it; undefined: never. */
  expiryOf(expiry: Expiry, live: RecordView | undefined): PartitionTimeMs | undefined {
    switch (expiry.kind) {
      case "keep":
        return live?.expiresAtMs;
      case "none":
        return undefined;
      case "after":
        // Clamped so that it stays a whole number that images can carry.
        return Math.min(this.#timeMs + expiry.ttlMs, Number.MAX_SAFE_INTEGER);
      case "at":
        return expiry.timeMs;
      case "lease": {
        const lease = this.#leases.get(expiry.lease || this.revision);
        return lease && lease.endMs + this.#stepsMs;
      }
    }
  }

  /** Live records of [start, end) in byte order; undefined if there are more than `limit`. */
  range(start: Key, end: Key, limit: number): RecordView[] | undefined {
    const found: RecordView[] = [];
    for (const [key, record] of this.#written) {
      if (record !== undefined && key >= start && key < end) found.push(record);
    }
    const fromHere = found.length;
    if (fromHere > limit) return undefined;
    for (const record of this.#table.range(start, end)) {
      if (!this.#isLive(record) || this.#written.has(record.key)) continue;
      if (found.length === limit) return undefined;
      found.push(record);
    }
    return fromHere === 0 ? found : found.sort((a, b) => compareKeys(a.key, b.key));
  }
}
