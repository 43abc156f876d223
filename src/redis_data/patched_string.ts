// A string value with a sparse set of changed bytes. The bitmap commands of one request share it,
// so the value is read once and written once, however many bits they touch.

import { writeLatin1 } from "../base/bytes.ts";

export class PatchedString {
  readonly #base: string;
  readonly #patches = new Map<number, number>();
  /** Range [start, end) that covers all patches. */
  #start = Infinity;
  #end = 0;

  constructor(base: string) {
    this.#base = base;
  }

  get length(): number {
    return Math.max(this.#base.length, this.#end);
  }

  /** Range [start, end) that covers all changes, or undefined if there are none. */
  get changedRange(): readonly [start: number, end: number] | undefined {
    return this.#end === 0 ? undefined : [this.#start, this.#end];
  }

  /** Returns the byte at an offset, or 0 beyond the end. */
  byteAt(at: number): number {
    return this.#patches.get(at) ?? (at < this.#base.length ? this.#base.charCodeAt(at) : 0);
  }

  /** Sets a byte, padding the string with zeros up to it. Returns whether anything changed. */
  setByte(at: number, byte: number): boolean {
    if (at < this.length && this.byteAt(at) === byte) return false;
    this.#patches.set(at, byte);
    this.#start = Math.min(this.#start, at);
    this.#end = Math.max(this.#end, at + 1);
    return true;
  }

  /** Returns the bytes in [start, end), which must cover all changes. */
  toBytes(start: number, end: number): Uint8Array {
    const bytes = new Uint8Array(end - start);
    writeLatin1(bytes, 0, this.#base.slice(start, end));
    for (const [at, byte] of this.#patches) bytes[at - start] = byte;
    return bytes;
  }
}
