// FIFO delay queue for one direction of a proxied TCP connection. Each chunk has a delivery time,
// and chunks are never reordered. Dropping bytes taints the connection, which is then reset when
// the link heals.

import type { Socket } from "node:net";
import type { Random } from "../seeded_random.ts";
import type { LinkEffect } from "./types.ts";
import type { Sender } from "./distance.ts";
import { FrameSplitter, FrameType, type PeerFrame } from "./frames.ts";
import type { MutableCounters } from "./messages.ts";
import type { FrameReplayBuffer } from "./frame_replay.ts";

export type Direction = "forward" | "backward";

/** Queue size above which the proxy stops reading from the sender (backpressure). */
const QUEUE_BYTES_MAX = 32 * 1024 * 1024;

/** Size of the segments in which a rate-limited link delivers a chunk, so it is never silent. */
const SEGMENT_BYTES = 16 * 1024;

function* splitIntoSegments(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += SEGMENT_BYTES) {
    yield bytes.subarray(at, at + SEGMENT_BYTES);
  }
}

/** Returns whether `effect` drops the bytes that travel in `direction`. */
export function isBlackhole(effect: LinkEffect | undefined, direction: Direction): boolean {
  if (effect?.kind !== "blackhole") return false;
  const which = effect.direction ?? "both";
  return which === "both" || which === direction;
}

/** The link and connection state that a lane depends on. */
export interface LaneHost {
  readonly effect: LinkEffect | undefined;
  readonly counters: MutableCounters;
  readonly late: FrameReplayBuffer;
  /** True if the forward direction carries Pontoon peer frames. */
  readonly framed: boolean;
  readonly random: Random;
  /** Records that bytes were dropped, so that the connection is reset when the link heals. */
  taint(): void;
  /** Aborts the connection because its frames cannot be parsed. */
  fail(): void;
}

interface Piece {
  /** Data to send, or undefined for the end of the stream. */
  readonly bytes: Uint8Array | undefined;
  /** Delivery time on the `performance.now()` clock. Infinity under the `hold` effect. */
  dueMs: number;
}

export class DelayQueue {
  readonly #host: LaneHost;
  readonly #direction: Direction;
  readonly #from: Sender;
  readonly #to: Socket;
  readonly #splitter: FrameSplitter | undefined;
  #queue: Piece[] = [];
  #queuedBytes = 0;
  #lastDueMs = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #full = false;
  #established = false;
  /** True once a chunk has been dropped. No later chunk may then pass. */
  #hasGap = false;

  constructor(host: LaneHost, direction: Direction, from: Sender, to: Socket) {
    this.#host = host;
    this.#direction = direction;
    this.#from = from;
    this.#to = to;
    this.#splitter = host.framed && direction === "forward" ? new FrameSplitter() : undefined;
    to.on("drain", () => {
      this.#full = false;
      this.#throttle();
    });
  }

  /** True if a blackhole has begun to drop this lane's bytes. */
  get #isDropping(): boolean {
    const { effect } = this.#host;
    if (effect?.kind !== "blackhole" || !isBlackhole(effect, this.#direction)) return false;
    return this.#hasGap || effect.onsetChance === undefined;
  }

  /** Accepts a chunk from the sender. */
  take(chunk: Uint8Array): void {
    const { effect, counters, random } = this.#host;
    const { onsetChance = 0 } = effect?.kind === "blackhole" ? effect : {};
    if (this.#isDropping || isBlackhole(effect, this.#direction) && random() < onsetChance) {
      this.#hasGap = true;
      counters.swallowedBytes += chunk.length;
      this.#host.taint();
      return;
    }
    if (this.#splitter === undefined) return this.#enqueue(chunk);
    let frames: PeerFrame[];
    try {
      frames = this.#splitter.push(chunk);
    } catch {
      return this.#host.fail();
    }
    for (const frame of frames) this.#takeFrame(frame);
  }

  /** Forwards the end of the stream, unless the link is a blackhole. */
  end(): void {
    if (this.#isDropping) this.#host.taint();
    else this.#enqueue(undefined);
  }

  /** Makes all queued chunks due now, or drops them. Called when the link's effect changes. */
  release(): void {
    if (this.#queue.length > 0 && this.#isDropping) {
      this.#host.counters.swallowedBytes += this.#queuedBytes;
      this.#host.taint();
      this.#hasGap = true;
      this.#queue = [];
      this.#queuedBytes = 0;
    }
    for (const piece of this.#queue) piece.dueMs = 0;
    this.#lastDueMs = 0;
    this.#pump();
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#queue = [];
  }

  #takeFrame(frame: PeerFrame): void {
    const { effect, counters, late, random } = this.#host;
    this.#enqueue(frame.bytes);
    if (frame.type <= FrameType.lastOfHandshake) return;
    this.#established = true;
    if (effect?.kind !== "repeat") return;
    if (frame.type === FrameType.raft) {
      if (random() < effect.twice) {
        this.#enqueue(frame.bytes);
        counters.repeatedFrames++;
      }
      if (random() < effect.late) late.keep(this, frame.bytes.slice());
    }
    for (const bytes of late.dueFor(this)) {
      this.#enqueue(bytes);
      counters.lateFrames++;
    }
  }

  /** True after the handshake. Frames from other connections may be injected only then. */
  get established(): boolean {
    return this.#established;
  }

  #enqueue(bytes: Uint8Array | undefined): void {
    const { effect } = this.#host;
    const isNarrow = effect?.kind === "slow" && effect.bytesPerSecond !== undefined;
    for (const piece of isNarrow && bytes ? splitIntoSegments(bytes) : [bytes]) {
      this.#queue.push({ bytes: piece, dueMs: this.#dueMs(piece?.length ?? 0) });
    }
    this.#queuedBytes += bytes?.length ?? 0;
    this.#pump();
  }

  #dueMs(lengthBytes: number): number {
    const { effect, counters, random } = this.#host;
    if (effect?.kind === "hold") {
      counters.heldBytes += lengthBytes;
      return Infinity;
    }
    if (effect?.kind !== "slow") return 0;
    if (effect.isForwardOnly && this.#direction === "backward") return 0;
    counters.delayedBytes += lengthBytes;
    const { resend } = effect;
    const resendMs = resend !== undefined && random() < resend.chance ? resend.afterMs : 0;
    const passageMs = effect.delayMs + random() * effect.jitterMs + resendMs;
    const transferMs = 1000 * lengthBytes / (effect.bytesPerSecond ?? Infinity);
    const nowMs = performance.now();
    // A chunk cannot leave before its predecessor. This preserves order and enforces the bandwidth.
    this.#lastDueMs = Math.max(nowMs + passageMs, Math.max(this.#lastDueMs, nowMs) + transferMs);
    return this.#lastDueMs;
  }

  #pump(): void {
    clearTimeout(this.#timer);
    const nowMs = performance.now();
    for (let head = this.#queue[0]; head !== undefined; head = this.#queue[0]) {
      const leftMs = head.dueMs - nowMs;
      if (leftMs > 0) {
        if (leftMs < Infinity) this.#timer = setTimeout(() => this.#pump(), leftMs);
        break;
      }
      // Dequeue first, because a socket write may call back into this method.
      this.#queue.shift();
      this.#send(head.bytes);
    }
    this.#throttle();
  }

  #send(bytes: Uint8Array | undefined): void {
    if (bytes === undefined) {
      this.#to.end();
      return;
    }
    this.#queuedBytes -= bytes.length;
    this.#host.counters.forwardedBytes += bytes.length;
    if (!this.#to.destroyed && !this.#to.write(bytes)) this.#full = true;
  }

  #throttle(): void {
    if (this.#full || this.#queuedBytes > QUEUE_BYTES_MAX) this.#from.pause();
    else if (this.#from.isPaused()) this.#from.resume();
  }
}
