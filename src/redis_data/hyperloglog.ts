// HyperLogLog cardinality estimation in Redis's byte format, with Ertl's improved estimator.
//
// A value starts with 16 bytes: "HYLL", the encoding, three unused bytes, and the last count as a
// little-endian u64 whose top bit marks it as outdated. The dense encoding then packs 16,384
// registers of 6 bits, least significant bit first. The sparse encoding is a sequence of runs:
//
// | Bits                | Run                                     |
// | ------------------- | --------------------------------------- |
// | `00xxxxxx`          | x + 1 registers of 0                    |
// | `01xxxxxx xxxxxxxx` | x + 1 registers of 0                    |
// | `1vvvvvxx`          | x + 1 registers with the value of v + 1 |

import { bytesFromLatin1, writeLatin1 } from "../base/bytes.ts";
import { Cost, spend } from "./budget.ts";
import { CommandError } from "./command_error.ts";
import { murmurHash64A } from "./murmur_hash.ts";

const INDEX_BITS = 14;
const REGISTERS = 1 << INDEX_BITS;
/** Number of hash bits whose trailing zeros are counted. */
const RANK_BITS = 64 - INDEX_BITS;
const HEADER_BYTES = 16;
const ENCODING_AT = 4;
export const COUNT_AT = 8;
const DENSE_BYTES = HEADER_BYTES + REGISTERS * 6 / 8;
/** Size above which a value becomes dense, which is Redis's default. */
const SPARSE_BYTES_MAX = 3000;
const SPARSE_VALUE_MAX = 32;
const MURMUR_SEED = 0xadc83b19;

/** Returns the count in a value's header, unless it is outdated. Throws for another string. */
export function readCachedCount(text: string): number | undefined {
  const encoding = text.charCodeAt(ENCODING_AT);
  const hasSize = encoding === 0 ? text.length === DENSE_BYTES : text.length >= HEADER_BYTES;
  if (!text.startsWith("HYLL") || encoding > 1 || !hasSize) {
    throw new CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.");
  }
  const count = readInt64(text, COUNT_AT);
  return count >> 63n === 0n ? Number(count) : undefined;
}

export class HyperLogLog {
  readonly #registers = new Uint8Array(REGISTERS);
  #isDense = false;

  /** Raises the registers to those of a value. Throws `CommandError` if that is malformed. */
  merge(text: string): void {
    readCachedCount(text);
    spend(REGISTERS * Cost.step);
    if (text.charCodeAt(ENCODING_AT) === 1) return this.#mergeSparse(text);
    this.#isDense = true;
    for (let i = 0; i < REGISTERS; i++) {
      const at = HEADER_BYTES + (i * 6 >> 3);
      const pair = text.charCodeAt(at) | text.charCodeAt(Math.min(at + 1, DENSE_BYTES - 1)) << 8;
      this.#raise(i, pair >> (i * 6 & 7) & 63);
    }
  }

  #mergeSparse(text: string): void {
    let next = 0;
    for (let at = HEADER_BYTES; at < text.length && next <= REGISTERS; at++) {
      const byte = text.charCodeAt(at);
      if (byte < 0x40) next += byte + 1;
      else if (byte < 0x80) next += ((byte & 0x3f) << 8 | text.charCodeAt(++at)) + 1;
      else for (let n = byte & 3; n >= 0; n--) this.#raise(next++, (byte >> 2 & 31) + 1);
    }
    if (next !== REGISTERS) throw new CommandError("INVALIDOBJ Corrupted HLL object detected");
  }

  #raise(index: number, value: number): boolean {
    if (this.#registers[index] >= value) return false;
    this.#registers[index] = value;
    return true;
  }

  /** Adds an element, and returns whether that changed a register. */
  add(element: string): boolean {
    spend(Cost.key + element.length * Cost.element);
    const { high, low } = murmurHash64A(element, MURMUR_SEED);
    const rest = high * 2 ** (32 - INDEX_BITS) + (low >>> INDEX_BITS) + 2 ** RANK_BITS;
    let rank = 1;
    while (rest % 2 ** rank === 0) rank++;
    return this.#raise(low % REGISTERS, rank);
  }

  /** Estimates the number of distinct elements (Ertl, arXiv:1702.01284, algorithm 6). */
  count(): number {
    spend(REGISTERS * Cost.step);
    const histogram = new Uint32Array(64);
    for (let i = 0; i < REGISTERS; i++) histogram[this.#registers[i]]++;
    let sum = REGISTERS * tau(1 - histogram[RANK_BITS + 1] / REGISTERS);
    for (let rank = RANK_BITS; rank >= 1; rank--) sum = (sum + histogram[rank]) / 2;
    sum += REGISTERS * sigma(histogram[0] / REGISTERS);
    return Math.min(Math.round(REGISTERS ** 2 / (2 * Math.LN2) / sum), Number.MAX_SAFE_INTEGER);
  }

  /** Returns the value, with an outdated count. It is dense if a merged value was, or must be. */
  encode(): Uint8Array {
    spend(REGISTERS * Cost.step);
    const sparse = this.#isDense ? undefined : this.#encodeSparse();
    const bytes = sparse ?? new Uint8Array(DENSE_BYTES);
    for (let i = 0; sparse === undefined && i < REGISTERS; i++) {
      const pair = this.#registers[i] << (i * 6 & 7);
      bytes[HEADER_BYTES + (i * 6 >> 3)] |= pair;
      if (pair > 0xff) bytes[HEADER_BYTES + (i * 6 >> 3) + 1] = pair >> 8;
    }
    writeLatin1(bytes, 0, sparse === undefined ? "HYLL\0" : "HYLL\x01");
    bytes[HEADER_BYTES - 1] = 0x80;
    return bytes;
  }

  #encodeSparse(): Uint8Array | undefined {
    const bytes = Array<number>(HEADER_BYTES).fill(0);
    for (let start = 0, end = 1; start < REGISTERS; start = end++) {
      const value = this.#registers[start];
      while (this.#registers[end] === value && (value === 0 || end - start < 4)) end++;
      const more = end - start - 1;
      if (value > 0) bytes.push(0x80 | value - 1 << 2 | more);
      else if (more < 0x40) bytes.push(more);
      else bytes.push(0x40 | more >> 8, more & 0xff);
      if (value > SPARSE_VALUE_MAX || bytes.length > SPARSE_BYTES_MAX) return undefined;
    }
    return Uint8Array.from(bytes);
  }
}

/** Reads a little-endian u64. Bytes beyond the end count as zeros. */
function readInt64(text: string, at: number): bigint {
  const { buffer, byteOffset } = bytesFromLatin1(text.slice(at, at + 8).padEnd(8, "\0"));
  return new DataView(buffer, byteOffset).getBigUint64(0, true);
}

/** Ertl's correction for the share `x` of the registers that are 0. */
function sigma(x: number): number {
  if (x === 1) return Infinity;
  for (let sum = x, weight = 1;; weight *= 2) {
    x *= x;
    if (sum + x * weight === sum) return sum;
    sum += x * weight;
  }
}

/** Ertl's correction for the share `x` of the registers that are not saturated. */
function tau(x: number): number {
  if (x === 0 || x === 1) return 0;
  for (let sum = 1 - x, weight = 0.5;; weight /= 2) {
    x = Math.sqrt(x);
    if (sum - (1 - x) ** 2 * weight === sum) return sum / 3;
    sum -= (1 - x) ** 2 * weight;
  }
}
