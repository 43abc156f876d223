// Fast non-cryptographic stand-ins for SHA-256 and HMAC. Simulated nodes need only to distinguish
// inputs, not to resist an attacker.

import { NodeDigest } from "../../../src/platform/deno/random.ts";

const DIGEST_BYTES = 32;

/**
 * Mixes `parts` into 128 bits of state and expands that to a digest. Uses MurmurHash3 constants.
 */
function mixed(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  let a = 0x239b961b;
  let b = 0x2b3fe34d;
  let c = 0x38b34ae5;
  let d = 0x21c64e42;
  const mix = (value: number) => {
    a = Math.imul(a ^ value, 0xcc9e2d51);
    a = (a << 13 | a >>> 19) + b | 0;
    b = Math.imul(b ^ a, 0x1b873593);
    b = (b << 15 | b >>> 17) + c | 0;
    c = Math.imul(c ^ b, 0x85ebca6b);
    c = (c << 11 | c >>> 21) + d | 0;
    d = (c ^ d) + (a >>> 7) | 0;
  };
  for (const part of parts) {
    mix(part.length);
    for (let i = 0; i < part.length; i++) mix(part[i]);
  }
  const digest = new Uint8Array(DIGEST_BYTES);
  for (let i = 0; i < DIGEST_BYTES; i++) {
    mix(i);
    digest[i] = a >>> 24;
  }
  return digest;
}

/**
 * Digest for simulated nodes. SHA-1 is not replaced, because Redis clients compute it themselves.
 */
export class SimDigest extends NodeDigest {
  override hmacSha256(key: Uint8Array, data: Uint8Array): Uint8Array<ArrayBuffer> {
    return mixed([key, data]);
  }

  override sha256(data: Uint8Array): Uint8Array<ArrayBuffer> {
    return mixed([data]);
  }

  override equal(a: Uint8Array, b: Uint8Array): boolean {
    return a.length === b.length && a.every((byte, i) => byte === b[i]);
  }
}
