// The process's budget of file descriptors. It keeps a reserve for storage, enforces the connection
// limit that all listeners share, and lends what is left to the cache of open value files.
//
// The limit is the process's descriptor limit minus the reserve. It is probed instead of counted,
// because the runtime has descriptors of its own. The reserved descriptors are held open. The HTTP
// server takes every free descriptor, so they are lent one by one, and released together only when
// that server has run out and paused. Clients are accepted again once the reserve is complete.

import type { DescriptorBudget } from "../ports.ts";
import { toDiskErrorCode } from "./disk_errors.ts";

/**
 * Size of the reserve, for WAL segments, snapshot transfers, peer links and lazily loaded modules.
 */
const COUNT = 32;
const RETRY_MS = 250;
/** Descriptors that refilling the reserve leaves to dials and imports, which cannot borrow any. */
const RUNTIME_HEADROOM = 8;
/**
 * Descriptors outside the reserve that Redis clients must leave for storage, peers and HTTP probes.
 */
const CLIENT_HEADROOM = 16;
/** Descriptors of the reserve that peers must leave for storage. */
const PEER_HEADROOM = 16;
/** Number of clients that one successful probe admits, which amortizes the cost of probing. */
const CLIENTS_PER_PROBE = 16;

/**
 * Descriptors that a cache must leave free. It exceeds the clients' headroom, so that a cache never
 * takes the descriptor for the next connection or for a call in flight.
 */
const CACHE_HEADROOM = 96;
/** Number of cached files that one successful probe admits. Each may have two descriptors. */
const CACHED_PER_PROBE = 8;

/** Admission check for a connection that a listener has just accepted. */
export interface ConnectionLimit {
  admits(): boolean;
  /** Reply to send to a rejected connection, if the protocol has one. */
  readonly rejection?: Uint8Array;
}

export class ReservedFds implements DescriptorBudget {
  /** Directory that is opened repeatedly to occupy descriptors. */
  readonly #path: string;
  readonly #files: Deno.FsFile[] = [];
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed = false;
  /** Number of clients that may be admitted before the next probe. */
  #credit = 0;
  /** Number of files that caches may open before the next probe. */
  #cacheCredit = 0;
  /** Monotonic time until which caches may not grow, because descriptors were short. */
  #cacheClosedUntilMs = 0;
  readonly #reclaimers: (() => void)[] = [];

  constructor(path: string) {
    this.#path = path;
    this.#take();
  }

  /** Whether the reserve is complete, which implies that connections may be accepted. */
  get isHeld(): boolean {
    return this.#files.length === COUNT;
  }

  /** Returns whether enough descriptors remain to keep a newly accepted client. */
  admitsClient(): boolean {
    if (!this.isHeld && !this.#closed) this.#take();
    if (!this.isHeld) return false;
    if (this.#credit === 0) {
      const targetCount = CLIENT_HEADROOM + CLIENTS_PER_PROBE - 1;
      let free = this.#countFree(targetCount);
      if (free < targetCount && this.#reclaim()) free = this.#countFree(targetCount);
      this.#credit = Math.max(0, free - CLIENT_HEADROOM + 1);
    }
    if (this.#credit === 0) return false;
    this.#credit--;
    return true;
  }

  /**
   * Returns whether a newly accepted peer may stay connected. Peers may use part of the reserve.
   */
  admitsPeer(): boolean {
    if (this.#countFree(PEER_HEADROOM) === PEER_HEADROOM) return true;
    return this.#files.length > PEER_HEADROOM && this.lend();
  }

  admitsCached(): boolean {
    if (this.#cacheCredit === 0) {
      if (!this.isHeld || performance.now() < this.#cacheClosedUntilMs) return false;
      if (this.#countFree(CACHE_HEADROOM) < CACHE_HEADROOM) {
        this.#cacheClosedUntilMs = performance.now() + RETRY_MS;
        return false;
      }
      this.#cacheCredit = CACHED_PER_PROBE;
    }
    this.#cacheCredit--;
    return true;
  }

  /** Calls `run` with `count` descriptors free, if necessary those of the reserve, or not at all. */
  runWithFree(count: number, run: () => void): void {
    const lackedCount = count - this.#countFree(count);
    if (lackedCount === 0) return run();
    if (lackedCount > this.#files.length) return;
    this.lend(lackedCount);
    if (this.#countFree(count) === count) run();
    this.#fill();
  }

  onShortage(reclaim: () => void): void {
    this.#reclaimers.push(reclaim);
  }

  /** Makes the caches close their idle files. Returns false if there is no cache. */
  #reclaim(): boolean {
    this.#cacheCredit = 0;
    for (const reclaim of this.#reclaimers) reclaim();
    return this.#reclaimers.length > 0;
  }

  /** Counts the descriptors that can be opened now, up to `countMax`. */
  #countFree(countMax: number): number {
    const files: Deno.FsFile[] = [];
    try {
      while (files.length < countMax) files.push(Deno.openSync(this.#path));
    } catch (cause) {
      // Other errors are unrelated to the descriptor limit and must not lock out all clients.
      if (toDiskErrorCode(cause) !== "no-files") return countMax;
    } finally {
      for (const file of files) file.close();
    }
    return files.length;
  }

  /** Completes the reserve if that leaves some headroom, and otherwise tries again later. */
  #take(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const neededCount = COUNT - this.#files.length + RUNTIME_HEADROOM;
    if (this.#countFree(neededCount) === neededCount) this.#fill();
    if (!this.isHeld) this.#reportShortage();
  }

  #fill(): void {
    try {
      while (!this.isHeld) this.#files.push(Deno.openSync(this.#path));
    } catch {
      // The reserve stays incomplete.
    }
  }

  #reportShortage(): void {
    this.#reclaim();
    this.#credit = 0;
    if (this.#timer !== undefined || this.#closed) return;
    this.#timer = setTimeout(() => this.#take(), RETRY_MS);
    Deno.unrefTimer(this.#timer);
  }

  /** Frees descriptors of the reserve until they can be reacquired. Returns false if it is empty. */
  lend(count = 1): boolean {
    const files = this.#files.splice(0, count);
    for (const file of files) file.close();
    this.#reportShortage();
    return files.length > 0;
  }

  /** Lends the whole reserve. The HTTP server must not be accepting connections. */
  release(): void {
    this.lend(COUNT);
  }

  close(): void {
    this.#closed = true;
    this.release();
    clearTimeout(this.#timer);
  }
}
