/// <reference lib="dom" />
// Finds the sizes of the listed keys with HEAD requests. A scan without values has no sizes, and a
// scan with values could transfer 16 MiB per page.

import { ApiError, call } from "./client.ts";
import { type KeyRecord, keyTarget } from "./values.ts";

/** Concurrent requests. The page's two streams take two of a browser's six connections. */
const REQUESTS_MAX = 2;
/** Minimum time between rounds of requests, so that keys which keep changing cause few of them. */
const ROUND_GAP_MS = 1_000;

/** A size in bytes. `large` is a collection that is too large for one document. */
export type KeySize = number | "large";

export class KeySizes {
  readonly #known = new Map<string, { readonly revision: number; readonly size?: KeySize }>();
  readonly #onChange: () => void;
  #isBusy = false;
  #nextMs = 0;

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
    const due = [...listed].filter(([target, revision]) =>
      this.#known.get(target)?.revision !== revision
    );
    if (due.length === 0 || !isNewPage && performance.now() < this.#nextMs) return;
    this.#isBusy = true;
    await Promise.all(Array.from({ length: REQUESTS_MAX }, async () => {
      for (let next; (next = due.shift()) !== undefined;) {
        const [target, revision] = next;
        this.#known.set(target, { revision, size: await fetchSize(target) });
      }
    }));
    this.#isBusy = false;
    this.#nextMs = performance.now() + ROUND_GAP_MS;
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
