// The keys and values of `bench tiering`. A value is a function of its key's number and version, so
// every read can be verified with one byte of memory per key.

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";

export type KeyShape = "numbered" | "uuid";

/** A value starts with its key's number and its version. Incompressible bytes follow. */
export const STAMP_BYTES = 5;
const POOL_BYTES = 1 << 20;

/** A bijection on 32-bit integers (the finalizer of MurmurHash3). */
function mix(n: number): number {
  n = Math.imul(n ^ (n >>> 16), 0x85ebca6b);
  n = Math.imul(n ^ (n >>> 13), 0xc2b2ae35);
  return (n ^ (n >>> 16)) >>> 0;
}

function formatUuid(n: number): string {
  const hex = [1, 2, 3, 4].map((salt) => mix(mix(n) + salt).toString(16).padStart(8, "0")).join("");
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

export class Dataset {
  readonly count: number;
  readonly valueBytes: number;
  readonly #shape: KeyShape;
  /** The current version of each key, modulo 256. */
  readonly #versions: Uint8Array;
  readonly #pool: Buffer;
  readonly #expected: Buffer;

  constructor(sizeBytes: number, valueBytes: number, shape: KeyShape) {
    this.count = Math.ceil(sizeBytes / valueBytes);
    this.valueBytes = valueBytes;
    this.#shape = shape;
    this.#versions = new Uint8Array(this.count);
    this.#pool = createHash("shake256", { outputLength: POOL_BYTES + valueBytes }).digest();
    this.#expected = Buffer.alloc(valueBytes);
  }

  /** Returns `user:` and either 11 digits or a UUID. */
  formatKey(n: number): string {
    return `user:${this.#shape === "uuid" ? formatUuid(n) : String(n).padStart(11, "0")}`;
  }

  /** Gives a key a new value. */
  advance(n: number): void {
    this.#versions[n]++;
  }

  /** Copies a key's current value to `target`, and returns the offset after it. */
  writeValue(n: number, target: Buffer, offset: number): number {
    const version = this.#versions[n];
    const start = mix(mix(n) + version) % POOL_BYTES;
    target.set(this.#pool.subarray(start, start + this.valueBytes), offset);
    target.writeUInt32LE(n, offset);
    target[offset + 4] = version;
    return offset + this.valueBytes;
  }

  /** Throws unless `value` is the key's current value. */
  verify(n: number, value: Buffer): void {
    this.writeValue(n, this.#expected, 0);
    if (!this.#expected.equals(value)) throw new Error(`Wrong value of ${this.formatKey(n)}`);
  }
}
