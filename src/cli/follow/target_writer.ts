// Writes records and changes to the target of a migration, and audits the target's history.
//
// The audit reads back every write to the target since the previous audit, and compares it with
// what this writer sent. A verified slot therefore stays verified without another scan. A slot is
// marked as damaged if a write is missing or altered, or if an edit does not fit. Another client's
// write stops the migration, unless the user has chosen to undo such writes.
//
// Puts and deletes can be repeated, but edits cannot. An edit therefore requires that its
// collection is unchanged since the last audit, apart from this process's own writes.

import { bytesFromLatin1, concatBytes } from "../../base/bytes.ts";
import {
  FOLLOW_EDITS_SIZE_BYTES,
  FOLLOW_REQUESTS_MAX,
  FOLLOW_TTL_TOLERANCE_MS,
  TTL_MS_MAX,
} from "../../base/limits.ts";
import { isLocalKey } from "../../base/lock_keys.ts";
import { hashSlot } from "../../base/slot.ts";
import type { Kv } from "../../client/mod.ts";
import { decodeListsChange } from "../../store/collections/change.ts";
import { CollectionTable } from "../../store/collections/collection_table.ts";
import { insertsByKey } from "../../store/collections/edits.ts";
import { type InlineValue, isCollectionMarker, plainValue } from "../../store/value.ts";
import { type BackupSource, isTransient } from "../backup/source.ts";
import { bulkCallOptions, BulkWriter } from "../transfer/bulk_writer.ts";
import { renderPages } from "../transfer/collection_writer.ts";
import { forEachLimited } from "../transfer/concurrency.ts";
import { setDeadline } from "../transfer/deadline_writes.ts";
import type { Context } from "../context.ts";
import { Exit } from "../exit.ts";
import { decodeLatin1 } from "../format.ts";
import {
  ChangeFeed,
  isSameDeadline,
  pickExpiry,
  type Timed,
  type TimedEvent,
} from "./change_feed.ts";
import type { Checkpoint } from "./checkpoint.ts";
import { type DumpedRecord, readDump } from "./dump.ts";
import { listKeys, targetInUseError } from "./key_list.ts";
import {
  fingerprint,
  fingerprintChange,
  type TargetChange,
  WriteIntents,
} from "./write_intents.ts";

/** New items or edits of a large collection. */
interface CollectionWrite extends Timed {
  readonly kind: "collection";
  readonly contentType: string;
  /** Whether the edits apply to empty lists. */
  readonly isNew: boolean;
  readonly edits: Uint8Array[];
}

/** The combined effect of consecutive changes of one key. */
type Write =
  | { readonly kind: "delete" }
  | Timed & { readonly kind: "put"; readonly value: InlineValue; readonly contentType: string }
  | CollectionWrite;

/** The last change of a key that the audit expects. */
interface Expected extends Timed {
  readonly fingerprint: string;
  /** The revision, if the key is a large collection. */
  readonly revision?: number;
}

export interface TargetWriterDeps {
  readonly context: Pick<Context, "interrupted" | "timeoutMs" | "note">;
  readonly kv: Kv;
  readonly api: BackupSource;
  readonly state: Checkpoint;
  /** Whether other clients' writes are undone instead of stopping the migration. */
  readonly force: boolean;
  /** Stores `state` durably. */
  save(): void;
}

function remainingMs({ deadlineMs }: Timed): number | undefined {
  if (deadlineMs === undefined) return undefined;
  return Math.min(TTL_MS_MAX, Math.max(1, Math.ceil(deadlineMs - performance.now())));
}

/** Returns the expiry of a write that is sent now. A key that has expired gets the minimum TTL. */
function expiryAsSent({ deadlineMs, wallDeadlineMs }: Timed): Timed {
  return { deadlineMs: deadlineMs && Math.max(deadlineMs, performance.now()), wallDeadlineMs };
}

/** Returns whether a write may have left no change, because its absolute deadline had passed. */
function mayHavePassed({ deadlineMs, wallDeadlineMs }: Timed): boolean {
  return wallDeadlineMs !== undefined && deadlineMs! <= performance.now() + FOLLOW_TTL_TOLERANCE_MS;
}

export class TargetWriter {
  /** Slots whose contents may differ from the source. Their collections are not edited. */
  readonly damaged: Set<number>;
  /** The key that damaged a slot last, for messages. */
  lastDamagedKey: string | undefined;
  /** By partition, the revision up to which the target has been audited. */
  audited: Record<number, number>;
  readonly #context: Pick<Context, "interrupted" | "timeoutMs" | "note">;
  readonly #kv: Kv;
  readonly #api: BackupSource;
  /** The last write of each key since the previous audit. */
  readonly #written = new Map<string, Expected>();
  readonly #deps: TargetWriterDeps;
  /** The writes that may have been sent since the previous audit. */
  #intents: WriteIntents;
  #isFirstAudit = true;
  #tracked = new Set<number>();
  #hasWarned = false;

  constructor(deps: TargetWriterDeps) {
    const { context, kv, api, state } = this.#deps = deps;
    this.#context = context;
    this.#kv = kv;
    this.#api = api;
    this.audited = state.audited;
    this.damaged = new Set(state.damaged);
    this.#intents = new WriteIntents(state.intents);
  }

  /** Stores the checkpoint, with the state of this writer. */
  save(): void {
    const { state, save } = this.#deps;
    state.audited = this.audited;
    state.damaged = [...this.damaged];
    state.intents = [...this.#intents];
    save();
  }

  /** Writes dumped records, replacing existing keys. */
  async put(records: readonly DumpedRecord[]): Promise<void> {
    const writes = new Map<string, Write>();
    for (const { key, value, contentType, chunks, deadlineMs, wallDeadlineMs } of records) {
      writes.set(
        key,
        isCollectionMarker(value)
          ? {
            kind: "collection",
            contentType,
            deadlineMs,
            wallDeadlineMs,
            isNew: true,
            edits: [...chunks],
          }
          : { kind: "put", value, contentType, deadlineMs, wallDeadlineMs },
      );
    }
    await this.#flush(writes);
  }

  async delete(keys: readonly string[]): Promise<void> {
    await this.#flush(new Map(keys.map((key) => [key, { kind: "delete" }])));
  }

  /** Applies changes in order. After a failure, the same changes may be applied again. */
  async apply(events: readonly TimedEvent[]): Promise<void> {
    try {
      await this.#apply(events);
    } catch (error) {
      for (const { key, value } of events) if (isCollectionMarker(value)) this.damage(key);
      throw error;
    }
  }

  async #apply(events: readonly TimedEvent[]): Promise<void> {
    const writes = new Map<string, Write>();
    for (const event of events) {
      const { kind, key, value = "", contentType = "" } = event;
      const expiry = pickExpiry(event);
      if (kind !== "put") writes.set(key, { kind: "delete" });
      else if (!isCollectionMarker(value)) {
        writes.set(key, { kind: "put", value, contentType, ...expiry });
      } else {
        const change = decodeListsChange(value);
        if (change?.kind === "move") {
          await this.#flush(writes);
          writes.clear();
          await this.#copyCollection(change.from, key, contentType, expiry);
          continue;
        }
        const before = change?.isNew ? undefined : writes.get(key);
        const { isNew, edits } = before?.kind === "collection"
          ? before
          : { isNew: change?.isNew ?? false, edits: [] as Uint8Array[] };
        if (change !== undefined) edits.push(change.edits);
        writes.set(key, { kind: "collection", contentType, ...expiry, isNew, edits });
      }
    }
    await this.#flush(writes);
  }

  async #flush(writes: ReadonlyMap<string, Write>): Promise<void> {
    if (writes.size === 0) return;
    const bulk = new BulkWriter(this.#kv, this.#context);
    const sent = new Map<string, Expected>();
    const collections: [string, CollectionWrite][] = [];
    for (const [key, write] of writes) {
      if (write.kind === "collection") {
        collections.push([key, write]);
        if (write.isNew) this.#intendRewrite(key);
        else this.#intendEdits(key, write);
      } else if (write.kind === "delete") {
        sent.set(key, { fingerprint: fingerprint.delete(key), deadlineMs: undefined });
        bulk.add({ op: "delete", key: bytesFromLatin1(key) }, key.length);
      } else {
        const { contentType, wallDeadlineMs } = write;
        const plain = plainValue(write.value);
        const ttlMs = remainingMs(write);
        sent.set(key, {
          fingerprint: fingerprint.put(key, plain, contentType, ttlMs !== undefined),
          ...expiryAsSent(write),
        });
        // Send UTF-8 as a string, because base64 is a third larger.
        const value = decodeLatin1(plain);
        const put = { op: "put", key: decodeLatin1(key), value, contentType, ttlMs } as const;
        bulk.add(wallDeadlineMs === undefined ? put : { ...put, wallDeadlineMs }, plain.length);
      }
    }
    for (const { fingerprint } of sent.values()) this.#intents.add(fingerprint);
    this.save();
    await bulk.flush();
    for (const [key, expected] of sent) this.#written.set(key, expected);
    await forEachLimited(
      collections,
      FOLLOW_REQUESTS_MAX,
      ([key, write]) =>
        write.isNew
          ? this.#replaceCollection(key, write.contentType, write, renderEdits(write))
          : this.#edit(key, write),
    );
  }

  #intendEdits(key: string, write: CollectionWrite): void {
    for (const edits of packEdits(write.edits)) this.#intents.add(fingerprint.edit(key, edits));
    this.#intents.add(fingerprint.editing(key));
  }

  #intendRewrite(key: string): void {
    this.#intents.add(fingerprint.delete(key));
    this.#intents.add(fingerprint.rewrite(key));
  }

  /** Records an acknowledged write of a collection. */
  #acknowledge(key: string, revision: number, expiry: Timed): void {
    const own = fingerprint.revision(key, revision);
    this.#intents.add(own);
    this.#written.set(key, { fingerprint: own, revision, ...expiryAsSent(expiry) });
  }

  /** Marks the slot of a key as damaged. */
  damage(key: string): void {
    this.damaged.add(hashSlot(key));
    this.#tracked.add(hashSlot(key));
    this.lastDamagedKey = key;
  }

  /** Returns a set that collects the slots that are damaged from now until the next call. */
  trackDamage(): ReadonlySet<number> {
    return this.#tracked = new Set();
  }

  /** Returns the highest revision that a collection has if no unknown write has changed it. */
  #knownRevision(key: string): number {
    return this.#written.get(key)?.revision ?? this.audited[this.#partitionOf(key)];
  }

  #partitionOf(key: string): number {
    return this.#kv.partitionOf(bytesFromLatin1(key));
  }

  async #edit(key: string, write: CollectionWrite): Promise<void> {
    for (const edits of packEdits(write.edits)) {
      if (this.damaged.has(hashSlot(key))) break;
      const result = await this.#api.edit(this.#partitionOf(key), {
        key,
        contentType: write.contentType,
        since: this.#knownRevision(key),
        ttlMs: remainingMs(write),
        wallDeadlineMs: write.wallDeadlineMs,
        edits,
      }).catch((error) => this.#warnOfRejectedEdits(error));
      if (typeof result !== "number") {
        this.damage(key);
        // The intent must stay, because the audit may find this edit in a dump.
        if (result === "unknown") return;
        break;
      }
      this.#intents.remove(fingerprint.edit(key, edits));
      this.#acknowledge(key, result, write);
    }
    this.#intents.remove(fingerprint.editing(key));
  }

  /** Handles a target that is too old for edits, or a token without the admin role. */
  #warnOfRejectedEdits(error: unknown): "rejected" {
    if (!(error instanceof Exit) || isTransient(error)) throw error;
    if (this.#hasWarned) return "rejected";
    this.#hasWarned = true;
    this.#context.note(
      `kv: large collections are copied again when they change, because the new cluster rejects their edits: ${error.message}`,
    );
    return "rejected";
  }

  async #replaceCollection(
    name: string,
    contentType: string,
    expiry: Timed,
    pages: Iterable<string | Uint8Array>,
  ): Promise<void> {
    const isWhole = await this.#writePages(name, contentType, expiry, pages);
    if (!isWhole) this.damage(name);
    // Every request has a response, so any other change is another client's.
    this.#intents.remove(fingerprint.rewrite(name));
  }

  /** Replaces a collection. Returns false if it has changed between two requests. */
  async #writePages(
    name: string,
    contentType: string,
    expiry: Timed,
    pages: Iterable<string | Uint8Array>,
  ): Promise<boolean> {
    const key = bytesFromLatin1(name);
    const options = bulkCallOptions(this.#context);
    await this.#kv.delete(key, options);
    let ifRevision = 0;
    for (const page of pages) {
      const added = await this.#kv.addItems(key, page, { ...options, contentType, ifRevision });
      if (!added.ok) return false;
      this.#acknowledge(name, ifRevision = added.revision, { deadlineMs: undefined });
    }
    if (ifRevision === 0) return false;
    // The TTL comes last, so that the collection cannot expire between two pages.
    const ttlMs = remainingMs(expiry);
    if (expiry.wallDeadlineMs !== undefined) {
      const written = { key, revision: ifRevision };
      const revision = await setDeadline(this.#kv, written, expiry.wallDeadlineMs, options);
      if (revision === undefined) return false;
      this.#acknowledge(name, revision, expiry);
    } else if (ttlMs !== undefined) {
      const touched = await this.#kv.touch(key, ttlMs, { ...options, ifRevision });
      if (!touched.ok || !touched.found) return false;
      this.#acknowledge(name, touched.revision, expiry);
    }
    return true;
  }

  /** Replays a move by copying, because its keys may be in different partitions of the target. */
  async #copyCollection(from: string, to: string, contentType: string, expiry: Timed) {
    if (this.damaged.has(hashSlot(from))) return this.damage(to);
    const knownRevision = this.#knownRevision(from);
    const options = { ...bulkCallOptions(this.#context), json: "text" } as const;
    const pages: string[] = [];
    let isComplete = false;
    for await (const page of this.#kv.items<string>(bytesFromLatin1(from), options)) {
      if (page.revision > knownRevision || page.contentType !== contentType) break;
      pages.push(page.value);
      isComplete = page.next === null;
    }
    if (!isComplete) return this.damage(to);
    this.#intendRewrite(to);
    this.save();
    await this.#replaceCollection(to, contentType, expiry, pages);
  }

  /**
   * Reads back the target's writes since the last audit, and returns the partitions whose history
   * no longer has them. Throws `Exit` if another client has written. No write may be in flight.
   *
   * @param readRules returns a test of whether the eviction of a key needs no repair
   */
  async audit(readRules: () => Promise<(key: string) => boolean>): Promise<number[]> {
    const heads = await this.#api.heads();
    const excusesEviction = await readRules();
    const unread: number[] = [];
    const last = new Map<string, Expected>();
    const foreign = new Set<string>();
    const unclaimed = this.#intents.clone();
    const inspect = (change: TargetChange & Timed, mayBeOwnEdit: boolean) => {
      const { key, kind } = change;
      if (change.evicted && !excusesEviction(key)) this.damage(key);
      if (kind === "expire" || change.evicted || isLocalKey(key)) return;
      const found = fingerprintChange(change);
      const { deadlineMs, wallDeadlineMs } = change;
      last.set(key, { fingerprint: found, deadlineMs, wallDeadlineMs });
      if (unclaimed.has(found)) return;
      // An unacknowledged edit must not be replayed, so its collection is repaired instead.
      if (mayBeOwnEdit || unclaimed.claimUnacknowledged(change)) this.damage(key);
      else foreign.add(key);
    };
    await forEachLimited(heads, FOLLOW_REQUESTS_MAX, async ([partition, head]) => {
      const position = this.audited[partition];
      if (head === position) return;
      // An index that has fallen means that the target has lost writes.
      if (!(head > position)) return void unread.push(partition);
      const feed = new ChangeFeed(this.#api, partition, position);
      await feed.fill(head, Infinity);
      if (feed.isGone) unread.push(partition);
      else feed.peek(head).forEach((change) => inspect(change, false));
    });
    // Without the history, a dump still shows every write other than a delete.
    for (const partition of unread) {
      for await (const records of readDump(this.#api, partition)) {
        for (const record of records) {
          if (record.revision <= this.audited[partition]) continue;
          const mayBeOwnEdit = isCollectionMarker(record.value) &&
            unclaimed.has(fingerprint.editing(record.key));
          inspect({ ...record, kind: "put" }, mayBeOwnEdit);
        }
        if (foreign.size > 0 && !this.#deps.force) break;
      }
    }
    if (!this.#deps.force) this.#rejectForeignWrites(foreign, unread);
    for (const key of foreign) this.damage(key);
    for (const [key, expected] of this.#written) {
      // Deleting an absent key leaves no change.
      const found = last.get(key) ??
        { fingerprint: fingerprint.delete(key), deadlineMs: undefined };
      if (
        found.fingerprint === expected.fingerprint &&
        isSameDeadline(found, expected)
      ) continue;
      if (mayHavePassed(expected)) continue;
      if (!unread.includes(this.#partitionOf(key))) this.damage(key);
    }
    this.#written.clear();
    this.#intents = new WriteIntents();
    this.#isFirstAudit = false;
    this.audited = Object.fromEntries(heads);
    return unread;
  }

  /** Throws `Exit` if another client has written. The next run then audits the same writes. */
  #rejectForeignWrites(keys: ReadonlySet<string>, unread: readonly number[]): void {
    if (keys.size > 0) {
      this.save();
      // Reach: follow-keeps-foreign-writes
      throw targetInUseError(
        `another client has written to the new cluster: ${listKeys([...keys].sort())}`,
      );
    }
    if (unread.length > 0 && this.#isFirstAudit && this.#intents.isEmpty) {
      throw targetInUseError(
        "the new cluster's history does not reach back to the last run, so another client may have deleted keys",
      );
    }
  }
}

/** Yields the JSON pages of a new collection. */
function* renderEdits({ contentType, edits }: CollectionWrite): Generator<string | Uint8Array> {
  const table = new CollectionTable();
  table.begin("");
  for (const edit of edits) table.edit("", edit);
  for (const { items } of renderPages(contentType, table.get("")!)) yield items;
}

/** Joins edits into request bodies. It yields at least one, which may set only the TTL. */
function* packEdits(edits: readonly Uint8Array[]): Generator<Uint8Array<ArrayBuffer>> {
  let parts: Uint8Array[] = [];
  let sizeBytes = 0;
  for (const edit of edits) {
    if (
      sizeBytes > 0 && (sizeBytes + edit.length > FOLLOW_EDITS_SIZE_BYTES || insertsByKey(edit))
    ) {
      yield concatBytes(parts);
      parts = [];
      sizeBytes = 0;
    }
    parts.push(edit);
    sizeBytes += edit.length;
  }
  yield concatBytes(parts);
}
