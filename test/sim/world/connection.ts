// Simulated TCP connection with delays, bandwidth, fragmentation, merged writes, backpressure, FIN
// and RST. Bytes are never lost or reordered while the connection is open.

import { assert } from "../../../src/base/assert.ts";
import { assertAttached } from "../../../src/base/bytes.ts";
import { copyRange } from "../../../src/base/bytes.ts";
import type { Address, Connection } from "../../../src/platform/ports.ts";
import type { Bottleneck } from "./bottleneck.ts";
import type { Incarnation, Scheduler } from "./clock.ts";
import type { Geography } from "./geography.ts";
import { type DirectedLink, isTunnelTraffic } from "./link.ts";
import type { SeededRandom } from "./random.ts";

/** Size of the shared buffers that hold bytes in flight. */
const SLAB_BYTES = 64 * 1024;
let slab = new Uint8Array(SLAB_BYTES);
let slabUsed = 0;

/**
 * The range `bytes[start, end)`. Creating a typed array view would cost more than delivering it.
 */
interface Piece {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** Returns an immutable copy of `bytes`. Small copies share a slab to save allocations. */
function copyToSlab(bytes: Uint8Array): Piece {
  const { length } = bytes;
  if (length > SLAB_BYTES / 8) return { bytes: bytes.slice(), start: 0, end: length };
  if (slabUsed + length > SLAB_BYTES) {
    slab = new Uint8Array(SLAB_BYTES);
    slabUsed = 0;
  }
  slab.set(bytes, slabUsed);
  slabUsed += length;
  return { bytes: slab, start: slabUsed - length, end: slabUsed };
}

/** The parts of the network that a connection uses. */
export interface Wire {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly geography: Geography;
  readonly options: {
    readonly splitChance: number;
    readonly mergesWrites?: boolean | undefined;
    readonly bufferBytes: number;
    readonly slowWriteChance: number;
  };
  delayMs(link: DirectedLink): number;
  isOff(name: string): boolean;
  /** Observer of writes, called with complete frames. Undefined if traffic is not recorded. */
  readonly onSend:
    | ((link: DirectedLink, forward: boolean, bytes: Uint8Array) => Sent | undefined)
    | undefined;
}

/** An observer's record of one write. */
export interface Sent {
  /** Time at which the last byte was delivered. */
  deliveredMs: number | undefined;
}

/** A segment in flight: data or the end of the stream. */
interface Chunk {
  readonly piece: Piece | "end";
  arrived: boolean;
  /** Observer's record, set on the last chunk of a write if traffic is recorded. */
  sent: Sent | undefined;
}

/** One end of a connection. It holds its own inbound data, both in flight and unread. */
export class SimConnection implements Connection {
  readonly remote: Address;
  readonly #wire: Wire;
  readonly #link: DirectedLink;
  readonly #owner: Incarnation;
  /** The owner's open connections, including this one. */
  readonly #siblings: Set<SimConnection>;
  readonly #isDialler: boolean;
  /** The link that has limited this end's latest write, if any. */
  #bottleneck: Bottleneck | undefined;
  #peer: SimConnection | null = null;
  /** Chunks in flight to this end, in order. */
  readonly #coming: Chunk[] = [];
  /** Data that was delivered but not yet read. */
  readonly #unread: Piece[] = [];
  #unreadOffset = 0;
  /** Bytes in flight or unread. The peer's writes block while this exceeds the buffer size. */
  #pendingBytes = 0;
  /** Whether this end writes another connection's bytes, which must not be read as frames. */
  #isTunnel = false;
  #ended = false;
  #closed = false;
  #broken: Error | null = null;
  #reading: {
    into: Uint8Array;
    resolve: (count: number | null) => void;
    reject: (cause: Error) => void;
  } | null = null;
  /** Callback that resumes the peer's write when it is blocked on this end's buffer. */
  #blockedWriter: (() => void) | null = null;

  constructor(
    wire: Wire,
    link: DirectedLink,
    owner: Incarnation,
    siblings: Set<SimConnection>,
    isDialler: boolean,
    remote: Address,
  ) {
    this.#wire = wire;
    this.#link = link;
    this.#owner = owner;
    this.#siblings = siblings;
    this.#isDialler = isDialler;
    this.remote = remote;
    link.connections.add(this);
    siblings.add(this);
  }

  /** Creates the accepting end of this dialled connection. */
  accepted(owner: Incarnation, siblings: Set<SimConnection>): SimConnection {
    const remote = `${this.#owner.name}:0`;
    const far = new SimConnection(this.#wire, this.#link, owner, siblings, false, remote);
    this.#peer = far;
    far.#peer = this;
    return far;
  }

  #forget(): void {
    this.#link.connections.delete(this);
    this.#siblings.delete(this);
  }

  /** Whether delivery to this end is blocked. */
  get #isBlocked(): boolean {
    return this.#isDialler ? this.#link.backwardBlocked : this.#link.forwardBlocked;
  }

  read(into: Uint8Array): Promise<number | null> {
    assert(this.#reading === null, "only one read may be pending");
    assert(into.length > 0, "the read buffer must not be empty");
    if (this.#closed) return Promise.reject(new Error("connection closed"));
    return new Promise((resolve, reject) => {
      this.#reading = { into, resolve, reject };
      this.#serveRead();
    });
  }

  write(bytes: Uint8Array): Promise<void> {
    const peer = this.#peer;
    assert(peer !== null, "the connection must have a peer");
    if (this.#closed) return Promise.reject(new Error("connection closed"));
    if (this.#broken !== null) return Promise.reject(this.#broken);
    assert(peer.#blockedWriter === null, "only one write may be pending");
    assertAttached(bytes);
    this.#send(copyToSlab(bytes));
    if (this.#link.keepsFrames || this.#wire.onSend) this.#isTunnel ||= isTunnelTraffic(bytes);
    if (!this.#isTunnel) {
      this.#notifyObserver(bytes);
      if (this.#isDialler && this.#link.keepsFrames) this.#sendLate(bytes);
    }
    const { random, options } = this.#wire;
    const hasRoom = peer.#pendingBytes <= options.bufferBytes;
    if (hasRoom && !random.chance(options.slowWriteChance)) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const complete = () => {
        assertAttached(bytes);
        if (this.#broken !== null) reject(this.#broken);
        else if (this.#closed) reject(new Error("connection closed"));
        else resolve();
      };
      const proceed = () => this.#owner.schedule(0, complete);
      if (hasRoom) proceed();
      else peer.#blockedWriter = proceed;
    });
  }

  #notifyObserver(bytes: Uint8Array): void {
    const { onSend } = this.#wire;
    const peer = this.#peer;
    if (onSend === undefined || peer === null) return;
    const sent = onSend(this.#link, this.#isDialler, bytes);
    // Behind a bottleneck, the write has no chunk yet.
    const last = this.#bottleneck === undefined ? peer.#coming.at(-1) : undefined;
    if (last !== undefined) last.sent = sent;
  }

  /**
   * Resends earlier Raft frames as late duplicates, then remembers the complete frames in `bytes`.
   */
  #sendLate(bytes: Uint8Array): void {
    for (const frame of this.#link.lateFrames(bytes[4], this.#wire.random)) {
      this.#send({ bytes: frame, start: 0, end: frame.length });
      this.#notifyObserver(frame);
    }
    this.#link.noteFrames(bytes);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#forget();
    if (this.#broken === null) this.#dispatch("end");
    const reading = this.#reading;
    this.#reading = null;
    if (reading !== null) this.#owner.run(() => reading.resolve(null));
    this.#wakeWriters();
  }

  /**
   * Handles the death of the owning process. Its kernel sends a FIN unless the machine died too.
   */
  ownerDied(silently: boolean): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#forget();
    this.#reading = null;
    if (silently) this.#bottleneck?.drop(this);
    else if (this.#broken === null) this.#dispatch("end");
  }

  /** Breaks both ends of the connection, like an RST. */
  reset(): void {
    const peer = this.#peer;
    this.#break();
    if (peer !== null) peer.#break();
  }

  /** Delivers the data that arrived while the path was blocked. */
  pathOpened(): void {
    this.#deliver();
  }

  #break(): void {
    if (this.#broken !== null) return;
    this.#broken = new Error("connection reset by peer");
    this.#bottleneck?.drop(this);
    this.#forget();
    this.#serveRead();
    this.#wakeWriters();
  }

  /** Wakes blocked writes at both ends so that they observe the close or reset. */
  #wakeWriters(): void {
    this.#wakeWriter();
    const peer = this.#peer;
    if (peer !== null) peer.#wakeWriter();
  }

  #wakeWriter(): void {
    const proceed = this.#blockedWriter;
    this.#blockedWriter = null;
    proceed?.();
  }

  /** Splits `piece` at random offsets and sends the fragments. */
  #send(piece: Piece): void {
    const { random, options } = this.#wire;
    const { bytes, end } = piece;
    let { start } = piece;
    while (end - start > 1 && random.chance(options.splitChance)) {
      const cut = start + 1 + random.int(end - start - 1);
      this.#dispatch({ bytes, start, end: cut });
      start = cut;
    }
    if (end > start) this.#dispatch(start === piece.start ? piece : { bytes, start, end });
  }

  #dispatch(piece: Piece | "end"): void {
    const peer = this.#peer;
    assert(peer !== null, "the connection must have a peer");
    if (piece !== "end") peer.#pendingBytes += piece.end - piece.start;
    // Bytes that took another path could overtake the backlog.
    if (!this.#bottleneck?.holds(this)) this.#bottleneck = this.#findBottleneck();
    if (this.#bottleneck === undefined) return this.#transmit(peer, piece);
    if (piece === "end") return this.#bottleneck.send(this, 0, () => this.#transmit(peer, piece));
    const { bytes, start: offset } = piece;
    this.#bottleneck.send(this, piece.end - offset, (start, end) => {
      this.#transmit(peer, { bytes, start: offset + start, end: offset + end });
    });
  }

  #findBottleneck(): Bottleneck | undefined {
    const { from, to } = this.#link;
    const { geography } = this.#wire;
    return this.#isDialler
      ? geography.findBottleneck(from, to)
      : geography.findBottleneck(to, from);
  }

  #transmit(peer: SimConnection, piece: Piece | "end"): void {
    const chunk: Chunk = { piece, arrived: false, sent: undefined };
    peer.#coming.push(chunk);
    this.#wire.scheduler.schedule(this.#wire.delayMs(this.#link), () => {
      chunk.arrived = true;
      peer.#deliver();
    });
  }

  /** Delivers arrived chunks in order, unless the path is blocked. */
  #deliver(): void {
    while (this.#coming.length > 0 && this.#coming[0].arrived && !this.#isBlocked) {
      const { piece, sent } = this.#coming.shift()!;
      if (sent !== undefined) sent.deliveredMs = this.#wire.scheduler.nowMs;
      if (piece === "end") this.#ended = true;
      else {
        if (this.#isDialler) this.#link.backwardBytes += piece.end - piece.start;
        else this.#link.forwardBytes += piece.end - piece.start;
        if (this.#closed) this.#sendReset();
        else this.#unread.push(piece);
      }
    }
    this.#serveRead();
  }

  /** Sends an RST in response to data that arrived at a closed end. */
  #sendReset(): void {
    const peer = this.#peer;
    if (peer === null || peer.#broken !== null || this.#wire.isOff(this.#owner.name)) return;
    this.#wire.scheduler.schedule(this.#wire.delayMs(this.#link), () => {
      if (!peer.#isBlocked) peer.#break();
    });
  }

  #serveRead(): void {
    const reading = this.#reading;
    if (reading === null || this.#closed) return;
    if (this.#broken !== null) {
      const broken = this.#broken;
      this.#reading = null;
      this.#owner.run(() => reading.reject(broken));
    } else if (this.#unread.length > 0) {
      this.#reading = null;
      this.#owner.run(() => reading.resolve(this.#take(reading.into)));
    } else if (this.#ended) {
      this.#reading = null;
      this.#owner.run(() => reading.resolve(null));
    }
  }

  /** Copies unread bytes to `into`. A read may end within a write, and may span several. */
  #take(into: Uint8Array): number {
    const { random, options } = this.#wire;
    let total = 0;
    for (let isCut = false; !isCut && total < into.length && this.#unread.length > 0;) {
      const { bytes, start, end } = this.#unread[0];
      const from = start + this.#unreadOffset;
      let count = Math.min(into.length - total, end - from);
      if (count > 1 && random.chance(options.splitChance)) count = 1 + random.int(count - 1);
      copyRange(bytes, from, from + count, into, total);
      total += count;
      this.#unreadOffset += count;
      isCut = from + count < end || !options.mergesWrites;
      if (from + count < end) continue;
      this.#unread.shift();
      this.#unreadOffset = 0;
    }
    this.#pendingBytes -= total;
    if (this.#pendingBytes <= options.bufferBytes) this.#wakeWriter();
    return total;
  }
}
