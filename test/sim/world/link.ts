// A directed link of the simulated network: all connections that one node dialled to another, their
// shared fault state, and recent Raft frames kept for redelivery.

import { FRAME_HEADER_BYTES, FrameType } from "../../../src/transport/frame.ts";
import type { SimConnection } from "./connection.ts";
import type { SeededRandom } from "./random.ts";

/** Number of recent Raft frames that each link keeps for redelivery. */
const KEPT_FRAMES = 64;

/** Returns whether a write opens a tunnel, or is a fragment that a relay passes on. */
export function isTunnelTraffic(bytes: Uint8Array): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let at = 0;
  while (at + FRAME_HEADER_BYTES <= bytes.length) {
    if (view.getUint8(at + 4) === FrameType.Relay) return true;
    at += FRAME_HEADER_BYTES + view.getUint32(at);
  }
  return at !== bytes.length;
}

/** Fault state and counters of a directed link. `SimNetwork` may change the faults at any time. */
export class DirectedLink {
  readonly from: string;
  readonly to: string;
  /** Whether bytes sent by the dialler are held back. */
  forwardBlocked = false;
  /** Whether bytes sent by the acceptor are held back. */
  backwardBlocked = false;
  /** Whether new connections are refused. */
  refusing = false;
  /** Delay added to every chunk. */
  extraDelayMs = 0;
  /**
   * Probability that a write is followed by a duplicate of a Raft frame from this or an earlier
   * connection. This models a sender that retransmits after a broken connection. Other frames are
   * never duplicated (invariant: forward-at-most-once).
   */
  lateFrameChance = 0;
  /** Whether frames are kept for redelivery. */
  keepsFrames = false;
  /** Bytes delivered to the acceptor (forward) and to the dialler (backward). */
  forwardBytes = 0;
  backwardBytes = 0;
  readonly connections = new Set<SimConnection>();
  readonly #frames: Uint8Array[] = [];

  constructor(from: string, to: string) {
    this.from = from;
    this.to = to;
  }

  get isBroken(): boolean {
    return this.forwardBlocked || this.backwardBlocked || this.refusing;
  }

  /** Keeps the Raft frames of one write by the dialler. `bytes` must consist of complete frames. */
  noteFrames(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0; at + FRAME_HEADER_BYTES <= bytes.length;) {
      const end = at + FRAME_HEADER_BYTES + view.getUint32(at);
      if (view.getUint8(at + 4) === FrameType.Raft && end <= bytes.length) {
        this.#frames.push(bytes.slice(at, end));
        if (this.#frames.length > KEPT_FRAMES) this.#frames.shift();
      }
      at = end;
    }
  }

  /**
   * Returns the frames, usually none, to redeliver after a write whose first frame type is `first`.
   */
  lateFrames(first: number, random: SeededRandom): Uint8Array[] {
    const late: Uint8Array[] = [];
    // Only Raft and ping frames show that the handshake has finished, so inject only after those.
    if (first !== FrameType.Raft && first !== FrameType.Ping) return late;
    while (this.#frames.length > 0 && late.length < 8 && random.chance(this.lateFrameChance)) {
      late.push(random.pick(this.#frames));
    }
    return late;
  }

  /** Discards the kept frames, because the machine at one end was replaced. */
  forgetFrames(): void {
    this.#frames.length = 0;
  }
}
