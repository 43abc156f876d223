// Paginated reads and writes of collections that are too large for one request. In an export, each
// page is a line numbered by `part`, and `more` is true on all but the last.

import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import {
  COLLECTION_WRITE_ATTEMPTS_MAX,
  COLLECTION_WRITE_PAGE_SIZE_BYTES,
  ITEMS_PAGE_MAX,
} from "../../base/limits.ts";
import {
  type CallOptions,
  type Entry,
  type ItemsPage,
  type Key,
  type Kv,
  PontoonError,
} from "../../client/mod.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import type { Lists } from "../../store/collections/edits.ts";
import { findLayout, itemsAfter, parsePageItems } from "../../store/collections/layouts.ts";
import type { ItemsPosition } from "../../store/types.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { exportDocument, jsonLine } from "../format.ts";
import type { Output } from "../io.ts";
import { bulkCallOptions, clampTtlMs } from "./bulk_writer.ts";
import { setDeadline } from "./deadline_writes.ts";
import { permanentError } from "../../client/error.ts";

/** Amount by which a key may seem to expire early, because a partition's time can step forward. */
const CLOCK_ERROR_MS = 5000;

/** One page of a collection's items. */
export interface ItemsPart {
  readonly key: Key;
  /** The items as JSON text. */
  readonly items: string | Uint8Array;
  readonly contentType: string | undefined;
  /** Page number. Part 1 starts, or restarts, the collection. */
  readonly part: number;
  readonly more: boolean;
  readonly ttlMs: number | undefined;
  /** Whether the collection has expired already, so that part 1 leaves the key as it is. */
  readonly hasExpired?: boolean;
  /** Unix time that replaces the TTL once the last page is written. */
  readonly wallDeadlineMs?: number | undefined;
}

export interface PartsOptions {
  readonly signal: AbortSignal;
  /** Snapshot ID from a scan. If omitted, the current state is read. */
  readonly snapshot?: string | undefined;
  /** Unix time of that snapshot. */
  readonly momentMs?: number;
}

/**
 * Yields a collection's pages, or nothing if the key is absent. Restarts at part 1 if a list
 * changes or the key is replaced between pages.
 */
async function* readParts(
  kv: Kv,
  key: Key,
  options: PartsOptions,
): AsyncGenerator<{ page: Entry<string>; part: number; more: boolean }, void, void> {
  for (let beginnings = 1;; beginnings++) {
    let part = 0;
    let first: Entry<string> | undefined;
    try {
      for await (const { next, ...page } of kv.items<string>(key, { json: "text", ...options })) {
        requireSameCollection(first ??= page, page);
        yield { page, part: ++part, more: next !== null };
      }
      return;
    } catch (cause) {
      const hasChanged = cause instanceof PontoonError && cause.code === "condition-failed";
      if (!hasChanged || beginnings >= COLLECTION_WRITE_ATTEMPTS_MAX) throw cause;
    }
  }
}

/**
 * Throws `PontoonError` if the key was replaced between two pages. A node accepts any cursor for a
 * collection with keyed items, even a cursor of the key's previous value.
 */
function requireSameCollection(first: Entry<string>, page: Entry<string>): void {
  if (page.createRevision === first.createRevision && page.contentType === first.contentType) {
    return;
  }
  throw permanentError(
    "condition-failed",
    "Cannot continue: the collection was replaced since the previous page",
  );
}

/** Returns whether a key exists, also if it is a collection that is too large to be read whole. */
export function keyExists(kv: Kv, key: Key, options?: CallOptions): Promise<boolean> {
  return kv.get(key, { ...options, json: "text" }).then(({ revision }) => revision > 0, (error) => {
    if (error instanceof PontoonError && error.code === "long-value") return true;
    throw error;
  });
}

/** Works like `keyExists`, but also with a token that may only write. */
export async function probeKey(kv: Kv, key: Key, options: CallOptions): Promise<boolean> {
  try {
    return await keyExists(kv, key, options);
  } catch (cause) {
    if (!(cause instanceof PontoonError && cause.code === "forbidden")) throw cause;
  }
  // No key has this revision, so the delete fails and reports the current revision.
  return (await kv.delete(key, { ...options, ifRevision: Number.MAX_SAFE_INTEGER })).revision > 0;
}

/**
 * Writes the export lines of a large collection. Returns false if the key was removed before its
 * last part was read, which is possible only without a snapshot.
 */
export async function exportParts(
  kv: Kv,
  { key }: Entry<unknown>,
  { momentMs, ...options }: PartsOptions,
  output: Output,
): Promise<boolean> {
  let isComplete = false;
  for await (const { page, ...part } of readParts(kv, key, options)) {
    // Without a snapshot, a value that is not a collection may have replaced the collection.
    const isPlain = part.part === 1 && !part.more && findLayout(page.contentType) === undefined;
    const whole = exportDocument(page, momentMs);
    const document = isPlain ? whole : { ...whole, value: page.value, encoding: "json", ...part };
    output.write(`${jsonLine(document)}\n`);
    isComplete = !part.more;
  }
  return isComplete;
}

/** Yields the pages of a collection that is in memory. Throws `Exit` if its type is unknown. */
export function* renderPages(
  contentType: string,
  lists: Lists,
): Generator<Pick<ItemsPart, "items" | "more">, void> {
  const bounds = { itemsMax: ITEMS_PAGE_MAX, sizeBytesMax: COLLECTION_WRITE_PAGE_SIZE_BYTES };
  let after: ItemsPosition | undefined;
  do {
    const page = itemsAfter(contentType, lists, after, bounds);
    if (page === undefined) {
      throw new Exit(
        EXIT.error,
        `Cannot copy a collection of unknown type ${contentType}: upgrade kv`,
      );
    }
    // Reach: COLLECTION_WRITE_PAGE_SIZE_BYTES
    after = page.next;
    yield { items: bytesFromLatin1(page.document), more: after !== undefined };
  } while (after !== undefined);
}

/**
 * Result of the parts of a collection so far.
 *
 * - `written`: the writer has created or extended the collection.
 * - `equal`: the key already existed, and starts with the same items.
 * - `partial`: the key already existed, and holds exactly the first parts of the collection.
 * - `different`: the key already existed as a collection of the same type with other items.
 * - `unreadable`: the key already existed, and the token may not read it.
 * - `existing`: the key already existed, and cannot be a partial copy of the collection.
 * - `expired`: the key has expired, before or since its first part.
 *
 * After any but the first two, the writer ignores the collection's remaining parts.
 */
export type PartOutcome =
  | "written"
  | "equal"
  | "partial"
  | "different"
  | "unreadable"
  | "existing"
  | "expired";

const ADVICE = "If an interrupted import created them, delete them and import again";

/** Error about the keys with the outcome `partial`, worded to follow "N keys". */
export const PARTIAL_COPIES = `hold only the first pages of the source's collection. ${ADVICE}`;

/** Warnings about skipped keys that are probably older, worded to follow "N keys". */
export const SKIP_WARNINGS: Partial<Record<PartOutcome, string>> = {
  different: `are large collections with other items than the source's. ${ADVICE}`,
  unreadable: `could not be compared with the source, because the token may not read. ${ADVICE}`,
};

/** The collection whose next part the writer expects. */
interface OpenCollection {
  readonly key: Key;
  readonly revision: number;
  /**
   * Cursor of the existing items that are yet to be compared, or null if there are no more. It is
   * absent if the writer has created the collection.
   */
  readonly next?: string | null;
}

/**
 * Writes large collections part by part, one collection at a time.
 *
 * With `ifAbsent`, the writer never changes an existing key. An interrupted run leaves the first
 * parts of a collection behind, so the writer compares the key with each part to detect that. It
 * does not append the rest, because equal items do not prove that an import created the key.
 */
export class CollectionWriter {
  readonly #kv: Kv;
  readonly #context: Pick<Context, "interrupted" | "timeoutMs">;
  #open: OpenCollection | undefined;
  /** Outcome of the current collection, if its remaining parts are ignored. */
  #skipped: PartOutcome | undefined;
  /** Earliest time at which the current collection can expire, on the `performance.now()` clock. */
  #deadlineMs = Infinity;

  constructor(kv: Kv, context: Pick<Context, "interrupted" | "timeoutMs">) {
    this.#kv = kv;
    this.#context = context;
  }

  /** Writes a part. Throws `TypeError` if the part does not continue the current collection. */
  async add(given: ItemsPart, ifAbsent: boolean): Promise<PartOutcome> {
    const { key, items, contentType = "", part, more, ttlMs } = given;
    const options = bulkCallOptions(this.#context);
    const isFirst = part === 1;
    if (isFirst) {
      await this.end();
      if (given.hasExpired) return this.#skip("expired");
      if (!ifAbsent) await this.#kv.delete(key, options);
      this.#deadlineMs = performance.now() + (ttlMs ?? Infinity);
    } else if (this.#skipped !== undefined) return this.#skipped;
    else if (this.#open === undefined || latin1OfKey(this.#open.key) !== latin1OfKey(key)) {
      throw new TypeError(`part ${part} does not follow an earlier part`);
    } else if (this.#open.next !== undefined) return await this.#compare(given, this.#open.next);
    const added = await this.#kv.addItems(key, items, {
      ...options,
      contentType,
      ifRevision: isFirst ? 0 : this.#open!.revision,
      ttlMs: isFirst && ttlMs !== undefined ? clampTtlMs(ttlMs) : undefined,
    });
    this.#open = added.ok && more ? { key, revision: added.revision } : undefined;
    if (added.ok && !more && given.wallDeadlineMs !== undefined) {
      await setDeadline(this.#kv, { key, revision: added.revision }, given.wallDeadlineMs, options);
    }
    if (added.ok) return "written";
    if (isFirst) return ifAbsent && more ? await this.#compare(given, "") : this.#skip("existing");
    const hasExpired = added.revision === 0 &&
      performance.now() >= this.#deadlineMs - CLOCK_ERROR_MS;
    // Reach: collection-expires-between-parts
    if (hasExpired) return this.#skip("expired");
    throw permanentError("condition-failed", "Another client is writing to the same key");
  }

  /** Deletes a partly written collection, whose source was deleted while it was being read. */
  async end(): Promise<void> {
    const open = this.#open;
    this.#open = this.#skipped = undefined;
    if (open === undefined || open.next !== undefined) return;
    await this.#kv.delete(open.key, bulkCallOptions(this.#context));
  }

  #skip(outcome: PartOutcome): PartOutcome {
    this.#open = undefined;
    return this.#skipped = outcome;
  }

  /** Compares a part with the existing key's items after the cursor `after`. */
  async #compare(given: ItemsPart, after: string | null): Promise<PartOutcome> {
    const { key, contentType = "", more } = given;
    const parse = (json: string | Uint8Array) =>
      parsePageItems(
        contentType,
        latin1FromBytes(typeof json === "string" ? utf8Bytes(json) : json),
      );
    // Reach: import-compares-an-existing-collection
    const items = parse(given.items) ?? [];
    // A part is empty if the source's last items were deleted while it was being read.
    if (after === null) return this.#skip(items.length > 0 ? "partial" : "existing");
    const pageSize = Math.max(1, Math.min(items.length, ITEMS_PAGE_MAX));
    const options = { ...bulkCallOptions(this.#context), json: "text", pageSize, after } as const;
    let page: ItemsPage<string> | void;
    try {
      page = (await this.#kv.items<string>(key, options).next()).value;
    } catch (cause) {
      const code = cause instanceof PontoonError ? cause.code : undefined;
      if (code === "forbidden") return this.#skip("unreadable");
      // The list has changed since the previous page.
      if (code === "condition-failed") return this.#skip("different");
      throw cause;
    }
    if (!page || page.contentType !== contentType) return this.#skip("existing");
    const { revision, next } = page;
    const isEqual = revision === (this.#open ?? page).revision && (more || next === null) &&
      JSON.stringify(parse(page.value)) === JSON.stringify(items);
    if (!isEqual) return this.#skip("different");
    this.#open = more ? { key, revision, next } : undefined;
    return "equal";
  }
}
