// Implements `Random` with the runtime's generators, and `Digest` with `node:crypto`.

import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { assert } from "../../base/assert.ts";
import type { Digest, Random } from "../ports.ts";

/** Unseeded randomness. Only `bytes` is cryptographically secure. */
export class DenoRandom implements Random {
  float(): number {
    return Math.random();
  }

  int(bound: number): number {
    assert(
      Number.isInteger(bound) && bound >= 1 && bound <= 2 ** 32,
      "the bound must be an integer in 1..2^32",
    );
    return Math.floor(Math.random() * bound);
  }

  bytes(length: number): Uint8Array<ArrayBuffer> {
    return crypto.getRandomValues(new Uint8Array(length));
  }
}

/** Synchronous hash functions. */
export class NodeDigest implements Digest {
  hmacSha256(key: Uint8Array, data: Uint8Array): Uint8Array<ArrayBuffer> {
    return new Uint8Array(createHmac("sha256", key).update(data).digest());
  }

  sha256(data: Uint8Array): Uint8Array<ArrayBuffer> {
    return new Uint8Array(createHash("sha256").update(data).digest());
  }

  sha1(data: Uint8Array): Uint8Array<ArrayBuffer> {
    return new Uint8Array(createHash("sha1").update(data).digest());
  }

  equal(a: Uint8Array, b: Uint8Array): boolean {
    return a.length === b.length && timingSafeEqual(a, b);
  }
}
