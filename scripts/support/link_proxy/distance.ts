// Emulates the distance between sites for one direction of a TCP connection: a propagation delay,
// and lines whose bandwidth all connections share. Connections take turns on a line, as under fair
// queuing, so that a bulk transfer delays another connection's heartbeat only briefly.

import type { Clock, TimerHandle } from "../../../src/platform/ports.ts";
import type { LinkSites, Site } from "./types.ts";

/** Bytes in flight above which the proxy stops reading from the sender, like a TCP window. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/** How far ahead a connection may reserve a line. This keeps the line busy if a timer is late. */
const RESERVE_AHEAD_MS = 10;
/** Length of a connection's turn on a line, unless a single packet takes longer. */
const TURN_MS = 2;
const PACKET_BYTES = 1460;

type Timers = Pick<Clock, "monotonicMs" | "setTimer">;

const REAL_TIMERS: Timers = {
  monotonicMs: () => performance.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** One direction of a site's line. */
class Line {
  #freeAtMs = 0;

  constructor(readonly bytesPerSecond: number) {}

  /** Reserves the next turn, and returns the time at which its last byte is sent. */
  reserve(lengthBytes: number, nowMs: number): number {
    this.#freeAtMs = Math.max(this.#freeAtMs, nowMs) + 1000 * lengthBytes / this.bytesPerSecond;
    return this.#freeAtMs;
  }
}

/** The one-way delay and the lines of one direction of a link. */
export interface Path {
  readonly delayMs: number;
  readonly lines: readonly Line[];
}

export interface LinkPaths {
  readonly forward: Path;
  readonly backward: Path;
}

/** The lines of all sites that have a bandwidth. */
export class SiteLines {
  readonly #lines = new Map<string, Line>();

  findPaths({ from, to }: LinkSites): LinkPaths {
    const delayMs = ((from?.roundTripMs ?? 0) + (to?.roundTripMs ?? 0)) / 2;
    return {
      forward: { delayMs, lines: [...this.#find(from, "up"), ...this.#find(to, "down")] },
      backward: { delayMs, lines: [...this.#find(to, "up"), ...this.#find(from, "down")] },
    };
  }

  #find(site: Site | undefined, direction: "up" | "down"): Line[] {
    if (site?.bytesPerSecond === undefined) return [];
    const key = `${site.name} ${direction}`;
    if (!this.#lines.has(key)) this.#lines.set(key, new Line(site.bytesPerSecond));
    return [this.#lines.get(key)!];
  }
}

/** A source of bytes that obeys backpressure. */
export interface Sender {
  pause(): void;
  resume(): void;
  isPaused(): boolean;
}

export interface Receiver {
  take(chunk: Uint8Array): void;
  end(): void;
}

/** Carries a stream over a path. It is the receiver of one stage and the sender of the next. */
export class DistantStream implements Sender, Receiver {
  readonly #path: Path;
  readonly #from: Sender;
  readonly #to: Receiver;
  readonly #clock: Timers;
  readonly #turnBytes: number;
  /** Chunks that wait for their turn on the lines. Undefined is the end of the stream. */
  #unsent: (Uint8Array | undefined)[] = [];
  #inFlight: { readonly bytes: Uint8Array | undefined; readonly dueMs: number }[] = [];
  #inFlightBytes = 0;
  /** The time at which the last reserved turn ends. */
  #sentMs = 0;
  #timer: TimerHandle | undefined;
  #isPaused = false;

  constructor(path: Path, from: Sender, to: Receiver, clock = REAL_TIMERS) {
    this.#path = path;
    this.#from = from;
    this.#to = to;
    this.#clock = clock;
    const bytesPerSecond = Math.min(...path.lines.map((line) => line.bytesPerSecond));
    this.#turnBytes = Math.max(PACKET_BYTES, Math.floor(bytesPerSecond * TURN_MS / 1000));
  }

  take(chunk: Uint8Array): void {
    this.#unsent.push(chunk);
    this.#pump();
  }

  end(): void {
    this.#unsent.push(undefined);
    this.#pump();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#wakeIn(0);
  }

  isPaused(): boolean {
    return this.#isPaused;
  }

  close(): void {
    this.#timer?.cancel();
    this.#unsent = [];
    this.#inFlight = [];
  }

  /** The time at which the next turn may be reserved. */
  get #nextSendMs(): number {
    const canSend = this.#unsent.length > 0 && this.#inFlightBytes < WINDOW_BYTES;
    return canSend ? this.#sentMs - RESERVE_AHEAD_MS : Infinity;
  }

  get #nextDeliveryMs(): number {
    return this.#isPaused ? Infinity : this.#inFlight[0]?.dueMs ?? Infinity;
  }

  #pump(): void {
    const nowMs = this.#clock.monotonicMs();
    while (this.#nextDeliveryMs <= nowMs) this.#deliver();
    while (this.#nextSendMs <= nowMs) this.#send(nowMs);
    this.#wakeIn(Math.min(this.#nextSendMs, this.#nextDeliveryMs) - nowMs);
    if (this.#unsent.length > 0) this.#from.pause();
    else if (this.#from.isPaused()) this.#from.resume();
  }

  #wakeIn(waitMs: number): void {
    this.#timer?.cancel();
    if (waitMs < Infinity) this.#timer = this.#clock.setTimer(waitMs, () => this.#pump());
  }

  #send(nowMs: number): void {
    let bytes = this.#unsent.shift();
    if (bytes !== undefined && bytes.length > this.#turnBytes) {
      this.#unsent.unshift(bytes.subarray(this.#turnBytes));
      bytes = bytes.subarray(0, this.#turnBytes);
    }
    const lengthBytes = bytes?.length ?? 0;
    const { lines, delayMs } = this.#path;
    this.#sentMs = Math.max(nowMs, ...lines.map((line) => line.reserve(lengthBytes, nowMs)));
    this.#inFlight.push({ bytes, dueMs: this.#sentMs + delayMs });
    this.#inFlightBytes += lengthBytes;
  }

  #deliver(): void {
    const { bytes } = this.#inFlight.shift()!;
    if (bytes === undefined) return this.#to.end();
    this.#inFlightBytes -= bytes.length;
    this.#to.take(bytes);
  }
}
