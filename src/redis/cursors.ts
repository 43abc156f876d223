// Where scans stand. A cursor must fit 64 bits and a key does not, so the node keeps the places that it gave out: the
// latest ones, which may be used again and again.

import { REDIS_CURSORS_MAX } from "../base/limits.ts";
import type { PartitionId } from "../base/ids.ts";
import type { Random } from "../platform/ports.ts";
import type { Key } from "../store/types.ts";
import type { Client } from "./client.ts";

/** A scan goes on in this partition, after a key or at its beginning. */
export interface ScanPosition {
  readonly partition: PartitionId;
  readonly after: Key | undefined;
}

type Owner = Pick<Client, "principal">;

/** Cursors can be guessed, and a position is a key, so each principal has cursors of its own. */
function keyFor({ principal }: Owner, cursor: string): string {
  return principal === undefined ? cursor : `${cursor} ${principal.name}`;
}

export class Cursors {
  /** Oldest first. */
  readonly #positions = new Map<string, ScanPosition>();
  /** So that a cursor of the node's earlier life means nothing now. */
  #next: number;

  constructor(random: Random) {
    this.#next = 1 + random.int(2 ** 20) * 2 ** 32;
  }

  keep(client: Owner, position: ScanPosition): string {
    const cursor = String(this.#next++);
    this.#positions.set(keyFor(client, cursor), position);
    if (this.#positions.size > REDIS_CURSORS_MAX) {
      for (const oldest of this.#positions.keys()) {
        this.#positions.delete(oldest);
        break;
      }
    }
    return cursor;
  }

  /** Undefined if it was given out too long ago, to another principal, or never. */
  find(client: Owner, cursor: string): ScanPosition | undefined {
    return this.#positions.get(keyFor(client, cursor));
  }
}

/** The first byte string after all that begin with `prefix`; undefined if there is none. */
export function endOfPrefix(prefix: string): string | undefined {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const code = prefix.charCodeAt(i);
    if (code < 0xff) return prefix.slice(0, i) + String.fromCharCode(code + 1);
  }
  return undefined;
}
