// State hash, which replicas compare at the same applied index to detect divergence.
//
// It is computed on demand over the snapshot encoding, so it adds no cost to applying entries. It
// concatenates a CRC-32 and a 32-bit hash built from the mixing steps of MurmurHash3 (Appleby), and
// is not cryptographic.

import { crc32 } from "node:zlib";
import type { ValueFetch } from "./cold/value_log.ts";
import { encodeSnapshotSteps } from "./snapshot_encoder.ts";
import type { StoreState } from "./state.ts";

/**
 * Returns 16 hex digits that cover all replicated state. Equal states have equal hashes, and
 * different states collide with a probability of about 2^-64. A million keys take about 1 s.
 */
export function stateHash(state: StoreState): string {
  const steps = stateHashSteps(state);
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** Computes `stateHash` incrementally, and yields about every 0.1 ms or to fetch cold values. */
export function* stateHashSteps(state: StoreState): Generator<ValueFetch | undefined, string> {
  let checksum = 0;
  let mixed = 0x9747b28c;
  for (const chunk of encodeSnapshotSteps(state, "hashed")) {
    if (!(chunk instanceof Uint8Array)) {
      yield chunk;
      continue;
    }
    checksum = crc32(chunk, checksum);
    mixed = mix(mixed, chunk);
    yield;
  }
  return hex(checksum) + hex(finish(mixed));
}

/** Mixes `chunk` into `h`, as 32-bit words followed by up to three bytes. */
function mix(h: number, chunk: Uint8Array<ArrayBuffer>): number {
  // The byte order is fixed, because replicas may run on different architectures.
  const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.byteLength);
  const end = chunk.length & ~3;
  for (let i = 0; i < end; i += 4) {
    const word = Math.imul(view.getInt32(i, true), 0xcc9e2d51);
    h ^= Math.imul(word << 15 | word >>> 17, 0x1b873593);
    h = (Math.imul(h << 13 | h >>> 19, 5) + 0xe6546b64) | 0;
  }
  for (let i = end; i < chunk.length; i++) h = Math.imul(h ^ chunk[i], 0x85ebca6b);
  return h ^ chunk.length;
}

function finish(h: number): number {
  h = Math.imul(h ^ h >>> 16, 0x85ebca6b);
  h = Math.imul(h ^ h >>> 13, 0xc2b2ae35);
  return (h ^ h >>> 16) >>> 0;
}

function hex(word: number): string {
  return word.toString(16).padStart(8, "0");
}
