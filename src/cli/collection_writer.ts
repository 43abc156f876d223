// Paginated reads and writes of collections that are too large for one request. In an export, each
// page is a line numbered by `part`, and `more` is true on all but the last.

import { bytesFromLatin1 } from "../base/bytes.ts";
import {
  COLLECTION_WRITE_ATTEMPTS_MAX,
  COLLECTION_WRITE_PAGE_SIZE_BYTES,
  ITEMS_PAGE_MAX,
} from "../base/limits.ts";
import { type CallOptions, type Entry, type Key, type Kv, PontoonError } from "../client/mod.ts";
import { latin1OfKey } from "../client/encoding/key.ts";
import type { Lists } from "../store/collections/edits.ts";
import { itemsAfter } from "../store/collections/layouts.ts";
import type { ItemsPosition } from "../store/types.ts";
import type { Context } from "./context.ts";
import { EXIT, Exit } from "./exit.ts";
import { entryDocument, jsonLine } from "./format.ts";
import { bulkCallOptions } from "./bulk_writer.ts";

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
}

export interface PartsOptions {
  readonly signal: AbortSignal;
  /** Snapshot ID from a scan. If omitted, the current state is read. */
  readonly snapshot?: string | undefined;
}

/**
 * Yields a collection's pages, or nothing if the key is absent. Restarts at part 1 if a list
 * changes between pages.
 */
async function* readParts(
  kv: Kv,
  key: Key,
  options: PartsOptions,
): AsyncGenerator<{ page: Entry<string>; part: number; more: boolean }, void, void> {
  for (let beginnings = 1;; beginnings++) {
    let part = 0;
    try {
      for await (const { next, ...page } of kv.items<string>(key, { json: "text", ...options })) {
        yield { page, part: ++part, more: next !== null };
      }
      return;
    } catch (cause) {
      const hasChanged = cause instanceof PontoonError && cause.code === "condition-failed";
      if (!hasChanged || beginnings >= COLLECTION_WRITE_ATTEMPTS_MAX) throw cause;
    }
  }
}

/** Returns whether a key exists, also if it is a collection that is too large to be read at once. */
export function keyExists(kv: Kv, key: Key, options?: CallOptions): Promise<boolean> {
  return kv.get(key, { ...options, json: "text" }).then(({ revision }) => revision > 0, (error) => {
    if (error instanceof PontoonError && error.code === "long-value") return true;
    throw error;
  });
}

/** Yields the export lines of a large collection. */
export async function* linesOfParts(
  kv: Kv,
  { key }: Entry<unknown>,
  options: PartsOptions,
): AsyncGenerator<string, void, void> {
  for await (const { page, ...place } of readParts(kv, key, options)) {
    yield `${
      jsonLine({ ...entryDocument(page), value: page.value, encoding: "json", ...place })
    }\n`;
  }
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
    after = page.next;
    yield { items: bytesFromLatin1(page.document), more: after !== undefined };
  } while (after !== undefined);
}

/** Writes large collections part by part, one collection at a time. */
export class CollectionWriter {
  readonly #kv: Kv;
  readonly #context: Pick<Context, "interrupted" | "timeoutMs">;
  /** The partly written collection. */
  #open: { readonly key: Key; readonly revision: number } | undefined;
  /** Whether the current collection is skipped, so that its remaining parts are ignored. */
  #isLeft = false;
  /** Earliest time at which the current collection can expire, on the `performance.now()` clock. */
  #deadlineMs = Infinity;

  constructor(kv: Kv, context: Pick<Context, "interrupted" | "timeoutMs">) {
    this.#kv = kv;
    this.#context = context;
  }

  /** Key of the partly written collection, if any. */
  get openKey(): Key | undefined {
    return this.#open?.key;
  }

  /**
   * Writes a part. Returns false if the key is skipped, because it already existed or has expired
   * since its first part. Throws `TypeError` if the part does not continue the current collection.
   */
  async add(given: ItemsPart, ifAbsent: boolean): Promise<boolean> {
    const { key, items, contentType = "", part, more, ttlMs } = given;
    const options = bulkCallOptions(this.#context);
    const isFirst = part === 1;
    if (isFirst) {
      await this.end();
      if (!ifAbsent) await this.#kv.delete(key, options);
      this.#deadlineMs = performance.now() + (ttlMs ?? Infinity);
    } else if (this.#isLeft) return false;
    else if (this.#open === undefined || latin1OfKey(this.#open.key) !== latin1OfKey(key)) {
      throw new TypeError(`part ${part} does not follow an earlier part`);
    }
    const ifRevision = isFirst ? 0 : this.#open!.revision;
    const added = await this.#kv.addItems(key, items, {
      ...options,
      contentType,
      ifRevision,
      ttlMs: isFirst && ttlMs !== undefined ? Math.max(1, ttlMs) : undefined,
    });
    const hasExpired = !added.ok && added.revision === 0 &&
      performance.now() >= this.#deadlineMs - CLOCK_ERROR_MS;
    this.#isLeft = !added.ok && (isFirst || hasExpired);
    this.#open = added.ok && more ? { key, revision: added.revision } : undefined;
    if (added.ok || this.#isLeft) return added.ok;
    throw new PontoonError("Another client is writing to the same key", {
      code: "condition-failed",
      outcome: "none",
      retryable: false,
    });
  }

  /** Deletes a partly written collection, whose source was deleted while it was being read. */
  async end(): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    this.#isLeft = false;
    if (open !== undefined) await this.#kv.delete(open.key, bulkCallOptions(this.#context));
  }
}
