// MurmurHash64A, with which Redis hashes the elements of a HyperLogLog. It computes on halves of 32
// bits, because `bigint` would allocate for every step.

const FACTOR_HIGH = 0xc6a4a793;
const FACTOR_LOW = 0x5bd1e995;

/** An unsigned integer of 64 bits that is changed in place. */
class Word {
  high = 0;
  low = 0;

  xor(high: number, low: number): this {
    this.high = (this.high ^ high) >>> 0;
    this.low = (this.low ^ low) >>> 0;
    return this;
  }

  /** Multiplies by the hash's factor. */
  multiply(): this {
    const { high, low } = this;
    // Each partial product is below 2 ** 48, and so is exact.
    const partial = (low >>> 16) * FACTOR_LOW + Math.floor((low & 0xffff) * FACTOR_LOW / 2 ** 16);
    const carry = Math.floor(partial / 2 ** 16);
    this.high = (carry + Math.imul(high, FACTOR_LOW) + Math.imul(low, FACTOR_HIGH)) >>> 0;
    this.low = Math.imul(low, FACTOR_LOW) >>> 0;
    return this;
  }

  /** Mixes the top 17 bits into the lowest. */
  fold(): this {
    return this.xor(0, this.high >>> 15);
  }
}

/** Reads a little-endian u32. Bytes beyond the end count as zeros. */
function readUint32(text: string, at: number): number {
  let value = 0;
  for (let i = Math.min(at + 4, text.length) - 1; i >= at; i--) {
    value = value << 8 | text.charCodeAt(i);
  }
  return value >>> 0;
}

/** Returns the hash of a Latin-1 string as two unsigned halves. */
export function murmurHash64A(text: string, seed: number): { high: number; low: number } {
  const hash = new Word().xor(0, text.length).multiply().xor(0, seed);
  const word = new Word();
  for (let at = 0; at < text.length; at += 8) {
    word.low = readUint32(text, at);
    word.high = readUint32(text, at + 4);
    if (at + 8 <= text.length) word.multiply().fold().multiply();
    hash.xor(word.high, word.low).multiply();
  }
  return hash.fold().multiply().fold();
}
