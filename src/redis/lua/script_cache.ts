// A cache of scripts for EVALSHA: an LRU cache with a fair share for each principal.
//
// A digest finds a script regardless of who loaded it, because deployments often load with one
// token and run with another. Each principal that loads or runs a script holds a claim on it, and
// the script stays cached while any claim exists. When the cache exceeds a limit, the principal
// with the largest share loses its least recently used claim. Each of n principals therefore keeps
// 1/n of the cache, whatever the others load.

import { REDIS_SCRIPTS_MAX, REDIS_SCRIPTS_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Script } from "./engine.ts";

/** Name of a principal; undefined on a node without authentication. */
export type Owner = string | undefined;

export interface ScriptCacheOptions {
  digestOf(text: string): string;
  /** Reports that a script of `owner` was evicted for a script of another principal. */
  onDisplaced(script: Script, owner: Owner, by: Owner): void;
}

interface Entry extends Script {
  claimCount: number;
}

/** The scripts that one principal claims. */
interface Share {
  readonly owner: Owner;
  /** The entries, least recently used first. */
  readonly entries: Set<Entry>;
  sizeBytes: number;
}

export class ScriptCache {
  readonly #options: ScriptCacheOptions;
  readonly #byDigest = new Map<string, Entry>();
  /** The same entries by source, because a lookup is cheaper than computing the digest. */
  readonly #byText = new Map<string, Entry>();
  readonly #shares = new Map<Owner, Share>();
  #sizeBytes = 0;

  constructor(options: ScriptCacheOptions) {
    this.#options = options;
  }

  /** Returns a cached script without claiming it. */
  peek(digest: string): Script | undefined {
    return this.#byDigest.get(digest.toLowerCase());
  }

  /** Returns a cached script, which `owner` claims. */
  use(digest: string, owner: Owner): Script | undefined {
    const entry = this.#byDigest.get(digest.toLowerCase());
    if (entry !== undefined) this.#claim(entry, owner);
    return entry;
  }

  /** Caches a script for `owner`. The cache exceeds its limits by this script at most. */
  add(text: string, owner: Owner): Script {
    let entry = this.#byText.get(text);
    if (entry === undefined) {
      this.#makeRoom(owner);
      entry = { digest: this.#options.digestOf(text), text, claimCount: 0 };
      this.#byDigest.set(entry.digest, entry);
      this.#byText.set(text, entry);
      this.#sizeBytes += text.length;
    }
    this.#claim(entry, owner);
    return entry;
  }

  /** Returns the digests that each principal claims, least recently used first. */
  listClaims(): { readonly owner: Owner; readonly digests: readonly string[] }[] {
    return Array.from(
      this.#shares.values(),
      ({ owner, entries }) => ({ owner, digests: Array.from(entries, ({ digest }) => digest) }),
    );
  }

  /** Drops the scripts that only `owner` claims. */
  flush(owner: Owner): void {
    const share = this.#shares.get(owner);
    for (const entry of share?.entries ?? []) this.#release(share!, entry);
  }

  flushAll(): void {
    for (const owner of this.#shares.keys()) this.flush(owner);
  }

  #claim(entry: Entry, owner: Owner): void {
    let share = this.#shares.get(owner);
    if (share === undefined) {
      this.#shares.set(owner, share = { owner, entries: new Set(), sizeBytes: 0 });
    }
    if (!share.entries.delete(entry)) {
      entry.claimCount++;
      share.sizeBytes += entry.text.length;
    }
    share.entries.add(entry);
  }

  #release(share: Share, entry: Entry): void {
    share.entries.delete(entry);
    share.sizeBytes -= entry.text.length;
    if (share.entries.size === 0) this.#shares.delete(share.owner);
    if (--entry.claimCount > 0) return;
    this.#byDigest.delete(entry.digest);
    this.#byText.delete(entry.text);
    this.#sizeBytes -= entry.text.length;
  }

  #makeRoom(by: Owner): void {
    while (this.#sizeBytes > REDIS_SCRIPTS_SIZE_BYTES_MAX) {
      this.#evict((share) => share.sizeBytes, by);
    }
    while (this.#byDigest.size >= REDIS_SCRIPTS_MAX) this.#evict((share) => share.entries.size, by);
  }

  /**
   * Releases the oldest claim of the share that is largest by `measure`. In a tie, `by` loses its
   * claim.
   */
  #evict(measure: (share: Share) => number, by: Owner): void {
    const share = this.#shares.values().reduce((a, b) => {
      const difference = measure(b) - measure(a);
      return difference > 0 || difference === 0 && b.owner === by ? b : a;
    });
    const [oldest] = share.entries;
    this.#release(share, oldest);
    if (oldest.claimCount === 0 && share.owner !== by) {
      this.#options.onDisplaced(oldest, share.owner, by);
    }
  }
}
