/// <reference lib="dom" />
// Finds the sizes of the listed keys with HEAD requests. A scan without values has no sizes, and a
// scan with values could transfer 16 MiB per page.

import { ApiError, call } from "./client.ts";
import { findPauseMs, REFRESH_MS } from "./pacing.ts";
import { type KeyRecord, keyTarget } from "./values.ts";

/** Concurrent requests. The page's stream and its polls take two of a browser's six connections. */
const REQUESTS_MAX = 2;
/** Size of a document from which a collection is large, unless the node has another limit. */
const LARGE_BYTES = 1024 * 1024;

/** A size in bytes. `large` is a collection that is too large for one document. */
export type KeySize = number | "large";

export class KeySizes {
  readonly #known = new Map<string, { readonly revision: number; readonly size?: KeySize }>();
  readonly #onChange: () => void;
  #isBusy = false;
  /** Times from which the sizes of new keys, and of changed keys, may be requested. */
  #nextMs = 0;
  #refreshMs = 0;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** Returns the key's last known size. */
  get(record: KeyRecord): KeySize | undefined {
    return this.#known.get(keyTarget(record))?.size;
  }

  /** Requests the sizes that are missing or outdated, and forgets those of other keys. */
  async update(records: readonly KeyRecord[]): Promise<void> {
    if (this.#isBusy) return;
    const listed = new Map(records.map((record) => [keyTarget(record), record.revision]));
    for (const target of this.#known.keys()) if (!listed.has(target)) this.#known.delete(target);
    const isNewPage = this.#known.size === 0;
    const mayRefresh = performance.now() >= this.#refreshMs;
    const due = [...listed].filter(([target, revision]) => {
      const known = this.#known.get(target);
      return known === undefined || mayRefresh && known.revision !== revision;
    });
    if (due.length === 0 || !isNewPage && performance.now() < this.#nextMs) return;
    this.#isBusy = true;
    // The node has to build a collection's document to tell its size.
    let refreshedBytes = 0;
    await Promise.all(Array.from({ length: REQUESTS_MAX }, async () => {
      for (let next; (next = due.shift()) !== undefined;) {
        const [target, revision] = next;
        const size = await fetchSize(target);
        if (this.#known.has(target)) refreshedBytes += size === "large" ? LARGE_BYTES : size ?? 0;
        this.#known.set(target, { revision, size });
      }
    }));
    this.#isBusy = false;
    this.#nextMs = performance.now() + REFRESH_MS;
    if (isNewPage || mayRefresh) this.#refreshMs = performance.now() + findPauseMs(refreshedBytes);
    this.#onChange();
  }
}

async function fetchSize(target: string): Promise<KeySize | undefined> {
  try {
    // A browser asks for an uncompressed response only if the request has a range.
    const { headers } = await call(`${target}&raw`, {
      method: "HEAD",
      headers: { range: "bytes=0-" },
    });
    const length = headers.get("content-length");
    // A proxy that compresses responses may omit or change the length.
    return length === null || headers.has("content-encoding") ? undefined : Number(length);
  } catch (error) {
    return error instanceof ApiError && error.status === 409 ? "large" : undefined;
  }
}
