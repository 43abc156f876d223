// Writes records and changes to the target of a migration, and audits the target's history.
//
// The audit reads back every write to the target since the previous audit, and compares it with
// what this writer sent. A verified slot therefore stays verified without another scan. A slot is
// marked as damaged if a write is missing, altered or another client's, or if an edit does not fit.
//
// Puts and deletes can be repeated, but edits cannot. An edit therefore requires that its
// collection is unchanged since the last audit, apart from this process's own writes.

import { recordHash } from "../../backup/mod.ts";
import { bytesFromLatin1, concatBytes } from "../../base/bytes.ts";
import {
  FOLLOW_EDITS_SIZE_BYTES,
  FOLLOW_REQUESTS_MAX,
  ITEMS_PAGE_MAX,
  TTL_MS_MAX,
} from "../../base/limits.ts";
import { isWaiterKey } from "../../base/lock_keys.ts";
import { hashSlot } from "../../base/slot.ts";
import type { Kv } from "../../client/mod.ts";
import { decodeListsChange } from "../../store/collections/change.ts";
import { CollectionTable } from "../../store/collections/collection_table.ts";
import { insertsByKey } from "../../store/collections/edits.ts";
import { itemsAfter } from "../../store/collections/layouts.ts";
import type { ItemsPosition, WatchEvent } from "../../store/types.ts";
import { type InlineValue, isCollectionMarker, plainValue } from "../../store/value.ts";
import { type BackupSource, isTransient } from "../backup/source.ts";
import { bulkCallOptions, BulkWriter } from "../bulk_writer.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { tryDecodeUtf8 } from "../format.ts";
import { ChangeFeed, type Timed, type TimedEvent } from "./change_feed.ts";
import { forEachLimited } from "./concurrency.ts";
import type { DumpedRecord } from "./dump.ts";

/** Limits on one page of a collection that is written whole. */
const PAGE = { itemsMax: ITEMS_PAGE_MAX, sizeBytesMax: 256 * 1024 };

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

/** What the audit expects as a key's last change: a collection's revision, or a fingerprint. */
type Expected = number | string;

const DELETED = "deleted";

function fingerprint(key: string, value: InlineValue, contentType: string, expires: boolean) {
  return `${recordHash({ key, value, contentType }).join()} ${expires}`;
}

/** Returns the form of a change in the target that is compared with `Expected`. */
function observe(event: WatchEvent): Expected {
  const { kind, key, value = "", contentType = "", expiresAtMs, revision } = event;
  if (kind !== "put") return DELETED;
  if (isCollectionMarker(value)) return revision;
  return fingerprint(key, value, contentType, expiresAtMs !== undefined);
}

function remainingMs({ deadlineMs }: Timed): number | undefined {
  if (deadlineMs === undefined) return undefined;
  return Math.min(TTL_MS_MAX, Math.max(1, Math.ceil(deadlineMs - performance.now())));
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
  #tracked = new Set<number>();
  #hasWarned = false;

  constructor(
    context: Pick<Context, "interrupted" | "timeoutMs" | "note">,
    kv: Kv,
    api: BackupSource,
    start: { readonly audited: Record<number, number>; readonly damaged: readonly number[] },
  ) {
    this.#context = context;
    this.#kv = kv;
    this.#api = api;
    this.audited = start.audited;
    this.damaged = new Set(start.damaged);
  }

  /** Writes dumped records, replacing existing keys. */
  async put(records: readonly DumpedRecord[]): Promise<void> {
    await this.#flush(
      new Map(records.map(({ key, value, contentType, deadlineMs, chunks }): [string, Write] => [
        key,
        isCollectionMarker(value)
          ? { kind: "collection", contentType, deadlineMs, isNew: true, edits: [...chunks] }
          : { kind: "put", value, contentType, deadlineMs },
      ])),
    );
  }

  async delete(keys: readonly string[]): Promise<void> {
    await this.#flush(new Map(keys.map((key) => [key, { kind: "delete" }])));
  }

  /** Applies changes in order. After a failure, the same changes may be applied again. */
  async apply(events: readonly TimedEvent[]): Promise<void> {
    try {
      await this.#apply(events);
    } catch (error) {
      for (const { key, value } of events) if (isCollectionMarker(value)) this.#damage(key);
      throw error;
    }
  }

  async #apply(events: readonly TimedEvent[]): Promise<void> {
    const writes = new Map<string, Write>();
    for (const { kind, key, value = "", contentType = "", deadlineMs } of events) {
      if (kind !== "put") writes.set(key, { kind: "delete" });
      else if (!isCollectionMarker(value)) {
        writes.set(key, { kind: "put", value, contentType, deadlineMs });
      } else {
        const change = decodeListsChange(value);
        if (change?.kind === "move") {
          await this.#flush(writes);
          writes.clear();
          await this.#copyCollection(change.from, key, contentType, { deadlineMs });
          continue;
        }
        const before = change?.isNew ? undefined : writes.get(key);
        const { isNew, edits } = before?.kind === "collection"
          ? before
          : { isNew: change?.isNew ?? false, edits: [] as Uint8Array[] };
        if (change !== undefined) edits.push(change.edits);
        writes.set(key, { kind: "collection", contentType, deadlineMs, isNew, edits });
      }
    }
    await this.#flush(writes);
  }

  async #flush(writes: ReadonlyMap<string, Write>): Promise<void> {
    const bulk = new BulkWriter(this.#kv, this.#context);
    const collections: [string, CollectionWrite][] = [];
    for (const [key, write] of writes) {
      if (write.kind === "collection") collections.push([key, write]);
      else if (write.kind === "delete") {
        this.#written.set(key, DELETED);
        bulk.add({ op: "delete", key: bytesFromLatin1(key) }, key.length);
      } else {
        const { contentType } = write;
        const plain = plainValue(write.value);
        const ttlMs = remainingMs(write);
        this.#written.set(key, fingerprint(key, plain, contentType, ttlMs !== undefined));
        const bytes = bytesFromLatin1(plain);
        // Send UTF-8 as a string, because base64 is a third larger.
        const value = tryDecodeUtf8(bytes) ?? bytes;
        bulk.add({ op: "put", key: bytesFromLatin1(key), value, contentType, ttlMs }, bytes.length);
      }
    }
    await bulk.flush();
    await forEachLimited(
      collections,
      FOLLOW_REQUESTS_MAX,
      ([key, write]) =>
        write.isNew
          ? this.#replaceCollection(key, write.contentType, write, renderPages(write))
          : this.#edit(key, write),
    );
  }

  #damage(key: string): void {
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
    const own = this.#written.get(key);
    return typeof own === "number" ? own : this.audited[this.#partitionOf(key)];
  }

  #partitionOf(key: string): number {
    return this.#kv.partitionOf(bytesFromLatin1(key));
  }

  async #edit(key: string, write: CollectionWrite): Promise<void> {
    for (const edits of packEdits(write.edits)) {
      if (this.damaged.has(hashSlot(key))) return;
      const revision = await this.#api.edit(this.#partitionOf(key), {
        key,
        contentType: write.contentType,
        since: this.#knownRevision(key),
        ttlMs: remainingMs(write),
        edits,
      }).catch((error) => this.#warnOfRejectedEdits(error));
      if (revision === undefined) return this.#damage(key);
      this.#written.set(key, revision);
    }
  }

  /** Handles a target that is too old for edits, or a token without the admin role. */
  #warnOfRejectedEdits(error: unknown): undefined {
    if (!(error instanceof Exit) || isTransient(error)) throw error;
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#context.note(
      `kv: large collections are copied again when they change, because the new cluster rejects their edits: ${error.message}`,
    );
  }

  async #replaceCollection(
    name: string,
    contentType: string,
    expiry: Timed,
    pages: Iterable<string | Uint8Array> | AsyncIterable<string>,
  ): Promise<void> {
    const key = bytesFromLatin1(name);
    const options = bulkCallOptions(this.#context);
    await this.#kv.delete(key, options);
    let ifRevision = 0;
    for await (const page of pages) {
      const added = await this.#kv.addItems(key, page, { ...options, contentType, ifRevision });
      if (!added.ok) return this.#damage(name);
      ifRevision = added.revision;
    }
    if (ifRevision === 0) return this.#damage(name);
    // The TTL comes last, so that the collection cannot expire between two pages.
    const ttlMs = remainingMs(expiry);
    if (ttlMs !== undefined) {
      const touched = await this.#kv.touch(key, ttlMs, { ...options, ifRevision });
      if (!touched.ok || !touched.found) return this.#damage(name);
      ifRevision = touched.revision;
    }
    this.#written.set(name, ifRevision);
  }

  /** Replays a move by copying, because its keys may be in different partitions of the target. */
  async #copyCollection(from: string, to: string, contentType: string, expiry: Timed) {
    if (this.damaged.has(hashSlot(from))) return this.#damage(to);
    const knownRevision = this.#knownRevision(from);
    const options = { ...bulkCallOptions(this.#context), json: "text" } as const;
    const pages: string[] = [];
    let isComplete = false;
    for await (const page of this.#kv.items<string>(bytesFromLatin1(from), options)) {
      if (page.revision > knownRevision || page.contentType !== contentType) break;
      pages.push(page.value);
      isComplete = page.next === null;
    }
    if (!isComplete) return this.#damage(to);
    await this.#replaceCollection(to, contentType, expiry, pages);
  }

  /**
   * Reads back the target's writes since the last audit, and returns the partitions whose history
   * no longer has them. Without `reads`, it skips the writes. No write may be in flight.
   */
  async audit(reads: boolean): Promise<number[]> {
    const heads = await this.#api.heads();
    const unread: number[] = [];
    const seen = new Map<string, Expected>();
    await forEachLimited(heads, FOLLOW_REQUESTS_MAX, async ([partition, head]) => {
      const position = this.audited[partition];
      if (head === position) return;
      // An index that has fallen means that the target has lost writes.
      if (!reads || !(head > position)) return void unread.push(partition);
      const feed = new ChangeFeed(this.#api, partition, position);
      await feed.fill(head, Infinity);
      if (feed.isGone) return void unread.push(partition);
      for (const event of feed.peek(head)) {
        if (event.kind !== "expire" && !isWaiterKey(event.key)) seen.set(event.key, observe(event));
      }
    });
    for (const key of seen.keys()) if (!this.#written.has(key)) this.#damage(key);
    for (const [key, expected] of this.#written) {
      // Deleting an absent key leaves no change.
      if ((seen.get(key) ?? DELETED) === expected) continue;
      if (!unread.includes(this.#partitionOf(key))) this.#damage(key);
    }
    this.#written.clear();
    this.audited = Object.fromEntries(heads);
    return unread;
  }
}

/** Yields the JSON pages of a new collection. */
function* renderPages({ contentType, edits }: CollectionWrite): Generator<Uint8Array> {
  const table = new CollectionTable();
  table.begin("");
  for (const one of edits) table.edit("", one);
  let after: ItemsPosition | undefined;
  do {
    const page = itemsAfter(contentType, table.get("")!, after, PAGE);
    if (page === undefined) {
      throw new Exit(EXIT.error, `Cannot copy a collection of type ${contentType}: upgrade kv`);
    }
    yield bytesFromLatin1(page.document);
    after = page.next;
  } while (after !== undefined);
}

/** Joins edits into request bodies. It yields at least one, which may set only the TTL. */
function* packEdits(edits: readonly Uint8Array[]): Generator<Uint8Array<ArrayBuffer>> {
  let parts: Uint8Array[] = [];
  let sizeBytes = 0;
  for (const one of edits) {
    if (sizeBytes > 0 && (sizeBytes + one.length > FOLLOW_EDITS_SIZE_BYTES || insertsByKey(one))) {
      yield concatBytes(parts);
      parts = [];
      sizeBytes = 0;
    }
    parts.push(one);
    sizeBytes += one.length;
  }
  yield concatBytes(parts);
}
