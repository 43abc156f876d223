// Components of the randomized Raft simulation: a seeded generator, a state machine and a disk.

import { type ConfState, type Entry, MemoryStorage, type Snapshot } from "../../src/raft/mod.ts";
import { seededRandom } from "../../chaos/base/random.ts";

/** Returns a seeded generator of uniform integers in [0, bound). */
export function generator(seed: number): (bound: number) => number {
  const random = seededRandom(seed);
  return (bound) => Math.floor(random() * bound);
}

/** A state machine whose state is a hash of all applied entries, plus the configuration. */
export interface Machine {
  index: number;
  term: number;
  hash: number;
  confState: ConfState;
}

/** Returns the state hash after applying `entry`. */
export function mix(hash: number, entry: Entry): number {
  let h = Math.imul(hash ^ entry.index, 0x9e3779b1) ^ Math.imul(entry.term, 0x85ebca6b);
  for (const byte of entry.data) h = Math.imul(h ^ byte, 0x01000193);
  return (h ^ (h >>> 15)) >>> 0;
}

export function encodeHash(hash: number): Uint8Array {
  return new Uint8Array(new Uint32Array([hash]).buffer);
}

export function decodeHash(data: Uint8Array): number {
  return new Uint32Array(data.slice().buffer)[0];
}

/** Stable storage that returns a snapshot only for members of the snapshot's configuration. */
export class Disk extends MemoryStorage {
  /** Whether a replica needs a newer snapshot than the current snapshot. */
  wanted = false;

  override snapshot(to?: number): Snapshot | null {
    const snapshot = super.snapshot();
    if (snapshot === null || snapshot.metadata.index === 0) return null;
    const { voters, learners, votersOutgoing } = snapshot.metadata.confState;
    const member = to === undefined ||
      [voters, learners, votersOutgoing].some((ids) => ids.includes(to));
    this.wanted ||= !member;
    return member ? snapshot : null;
  }
}
