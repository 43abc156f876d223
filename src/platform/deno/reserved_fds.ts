// The process's budget of file descriptors. It keeps a reserve for storage, enforces the connection
// limit that all listeners share, and lends what is left to the cache of open value files.
//
// The limit is the process's descriptor limit minus the reserve. It is probed instead of counted,
// because the runtime has descriptors of its own. The reserved descriptors are held open, and
// are released when storage needs them or the HTTP server runs out. No listener accepts a client
// until the entire reserve has been reacquired.

import type { DescriptorBudget } from "../ports.ts";
import { toDiskErrorCode } from "./disk_errors.ts";

/**
 * Size of the reserve, for WAL segments, snapshot transfers, peer links and lazily loaded modules.
 */
const COUNT = 32;
const RETRY_MS = 250;
/**
 * Descriptors outside the reserve that Redis clients must leave for storage, peers and HTTP probes.
 */
const CLIENT_HEADROOM = 16;
/** Descriptors of the released reserve that peers must leave for storage. */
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
  #files: Deno.FsFile[] = [];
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

  /** Whether the reserve is currently held, which implies that connections may be accepted. */
  get isHeld(): boolean {
    return this.#files.length > 0;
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
    return this.release();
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

  /**
   * Calls `run` with `count` descriptors free, or not at all. If that needs the reserve, the reserve
   * is taken back before a listener can accept more connections, and topped up a little later.
   */
  runWithFree(count: number, run: () => void): void {
    if (this.#countFree(count) === count) return run();
    if (!this.isHeld) return;
    for (const file of this.#files.splice(0)) file.close();
    if (this.#countFree(count) === count) run();
    if (this.#fill()) return;
    if (!this.isHeld) this.release();
    else Deno.unrefTimer(setTimeout(() => this.isHeld && this.#fill(), RETRY_MS));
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

  #take(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (!this.#fill()) this.release();
  }

  /** Opens the descriptors that the reserve lacks, and returns whether it is complete. */
  #fill(): boolean {
    try {
      while (this.#files.length < COUNT) this.#files.push(Deno.openSync(this.#path));
      return true;
    } catch {
      return false;
    }
  }

  /** Releases the reserve until it can be reacquired. Returns false if it was already released. */
  release(): boolean {
    this.#reclaim();
    const files = this.#files;
    this.#files = [];
    this.#credit = 0;
    for (const file of files) file.close();
    if (this.#timer === undefined && !this.#closed) {
      const timer = setTimeout(() => this.#take(), RETRY_MS);
      Deno.unrefTimer(timer);
      this.#timer = timer;
    }
    return files.length > 0;
  }

  close(): void {
    this.#closed = true;
    this.release();
    clearTimeout(this.#timer);
  }
}
