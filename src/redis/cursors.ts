// Table of SCAN cursors. A Redis cursor must fit in 64 bits and a key does not, so the node stores
// recent scan positions and hands out numbers for them. A cursor can be reused until it is evicted.

import type { Principal } from "../auth/mod.ts";
import { REDIS_CURSORS_MAX } from "../base/limits.ts";
import type { PartitionId } from "../base/ids.ts";
import type { Random } from "../platform/ports.ts";
import type { Key } from "../store/types.ts";

/** Position at which a scan resumes: after a key, or at the start of the partition. */
export interface ScanPosition {
  readonly partition: PartitionId;
  readonly after: Key | undefined;
}

type Owner = { readonly principal: Principal | undefined };

type Positions = Map<string, ScanPosition>;

export class Cursors {
  /**
   * The positions by principal name and cursor, oldest first; no inner map is empty. Cursors can be
   * guessed, and a position is a key, so each principal has cursors of its own.
   */
  readonly #byOwner = new Map<string | undefined, Positions>();
  #count = 0;
  /**
   * Next cursor. It starts at a random value so that cursors from before a restart are unlikely to
   * be valid.
   */
  #next: number;

  constructor(random: Random) {
    this.#next = 1 + random.int(2 ** 20) * 2 ** 32;
  }

  keep({ principal }: Owner, position: ScanPosition): string {
    if (this.#count === REDIS_CURSORS_MAX) this.#evict();
    const cursor = String(this.#next++);
    const own: Positions = this.#byOwner.get(principal?.name) ?? new Map();
    this.#byOwner.set(principal?.name, own.set(cursor, position));
    this.#count++;
    return cursor;
  }

  /** Returns a cursor's position, or undefined if it is unknown, evicted or another principal's. */
  find({ principal }: Owner, cursor: string): ScanPosition | undefined {
    return this.#byOwner.get(principal?.name)?.get(cursor);
  }

  /** Forgets the oldest cursor of the principal with the most, so that each keeps a fair share. */
  #evict(): void {
    const [name, largest] = this.#byOwner.entries()
      .reduce((most, entry) => entry[1].size > most[1].size ? entry : most);
    largest.delete(largest.keys().next().value!);
    if (largest.size === 0) this.#byOwner.delete(name);
    this.#count--;
  }
}

/**
 * Returns the smallest byte string greater than every string with this prefix, or undefined if none
 * exists.
 */
export function endOfPrefix(prefix: string): string | undefined {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const code = prefix.charCodeAt(i);
    if (code < 0xff) return prefix.slice(0, i) + String.fromCharCode(code + 1);
  }
  return undefined;
}
