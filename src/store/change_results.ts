// Compact results of the writes in one batched entry. Most results are stored as a one-byte code,
// because allocating an object for each would cost more than applying the write, and few are read.

import type { LogIndex } from "../base/ids.ts";
import type { Applied, CommandResult } from "./types.ts";

/** Result code of an unconditional write. */
export const enum ChangeCode {
  /** Any other result, which is stored as an object. */
  Other = 0,
  Created = 1,
  Replaced = 2,
  Deleted = 3,
  NotFound = 4,
}

/** Results indexed by the position of each write in its entry. */
export class ChangeResults {
  readonly index: LogIndex;
  readonly #codes: Uint8Array;
  readonly #others = new Map<number, Applied>();

  constructor(index: LogIndex, count: number) {
    this.index = index;
    this.#codes = new Uint8Array(count);
  }

  get length(): number {
    return this.#codes.length;
  }

  setCode(position: number, code: ChangeCode): void {
    this.#codes[position] = code;
  }

  set(position: number, applied: Applied): void {
    this.#others.set(position, applied);
  }

  at(position: number): Applied {
    const code: ChangeCode = this.#codes[position];
    if (code === ChangeCode.Other) return this.#others.get(position)!;
    return {
      result: expandChangeCode(code, this.index),
      appliedIndex: this.index,
      replayed: false,
    };
  }
}

/** Expands the code of a write in the entry at `index` into its result. */
export function expandChangeCode(code: ChangeCode, index: LogIndex): CommandResult {
  const revision: number = index; // (invariant: revision-offset)
  switch (code) {
    case ChangeCode.Deleted:
      return { kind: "deleted", revision };
    case ChangeCode.NotFound:
      return { kind: "not-found" };
    default:
      return { kind: "put", created: code === ChangeCode.Created, revision };
  }
}
