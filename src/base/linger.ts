// Adaptive group commit: a batch waits briefly for the clients that were just answered.
//
// A round of replication costs nearly the same for any number of requests. Most clients send their
// next request as soon as they have a response. Without a wait, they would miss the next batch and
// split into groups that take turns. A linger therefore estimates the number of clients, and holds
// a batch until it has them all, but for no longer than these steps allow:
//
// 1. While earlier requests are in flight, the batch waits for up to `commitMs`.
// 2. It then waits for up to `returnMs` for their clients to come back.
// 3. While event loop iterations keep delivering requests, that wait extends to `LINGER_MS_MAX`.
//
// Open-loop, distant and slow clients do not come back on cue. After unsuccessful waits, the linger
// backs off exponentially (invariant: linger-is-bounded). `docs/internals/write-path.md` lists the
// batches that linger.

interface Timer {
  cancel(): void;
}

interface LingerClock {
  monotonicMs(): number;
  setTimer(delayMs: number, callback: () => void): Timer;
  defer(callback: () => void): Timer;
}

/** Default bound of step 1, and the largest that a caller may choose. */
const COMMIT_MS = 4;
export const COMMIT_MS_MAX = 20;
/** Default and least bound of step 2. */
const RETURN_MS = 1;
/** Default bound of steps 2 and 3 together. A slow CPU reads a full batch in this time. */
const LINGER_MS_MAX = 8;
/** Share of a known round's duration that step 2 may take. */
const RETURN_SHARE = 0.5;
/** Number of consecutive event loop iterations without a request that end step 3. */
const EMPTY_ITERATIONS = 3;
/** Size at which a batch is always full. A longer wait would save little and idle the disks. */
const FULL_MAX = 64;
/** Share of the clients that makes a batch full. Of many clients, a few are always late. */
const FULL_SHARE = 0.97;
/** Client count up to which a batch waits for all, because a straggler costs a whole round. */
const FEW_CLIENTS = 8;
/** Share of the clients that an expired wait must have gathered to count as successful. */
const PAID_SHARE = 0.9;
/** Number of misses that cause no backoff, and the number at which it stops doubling. */
const MISSES_FREE = 1;
const MISSES_MAX = 8;

export interface LingerOptions {
  /** Callback that asks the owner to call `holds` again. */
  readonly wake?: () => void;
  /** Share of the clients for which a batch waits even during a backoff. The default is none. */
  readonly backoffShare?: number;
  /** Bound of step 2, for clients whose way back leads through other nodes. */
  readonly returnMsMax?: number;
}

/** The wait of one batch. */
interface Wait {
  readonly sinceMs: number;
  /** Time since which no earlier request has been in flight. */
  idleSinceMs: number | undefined;
  /** Size of the batch at the first check and at the last. */
  readonly firstCount: number;
  lastCount: number;
  iterationsLeft: number;
}

export class Linger {
  readonly #clock: LingerClock;
  readonly #backoffShare: number;
  readonly #returnMsMax: number;
  #wake: (() => void) | undefined;
  /** Estimated number of clients. */
  #clients = 0;
  #returnMs = RETURN_MS;
  #wait: Wait | undefined;
  #timer: Timer | undefined;
  /** Number of unsuccessful waits, minus the successful waits since. */
  #misses = 0;
  /** The rest of the backoff, which lasts for a number of batches and for a time. */
  #backoffBatches = 0;
  #backoffUntilMs = -Infinity;

  constructor(
    clock: LingerClock,
    { wake, backoffShare = 0, returnMsMax = LINGER_MS_MAX }: LingerOptions = {},
  ) {
    this.#clock = clock;
    this.#wake = wake;
    this.#backoffShare = backoffShare;
    this.#returnMsMax = returnMsMax;
  }

  get clients(): number {
    return this.#clients;
  }

  get isBackingOff(): boolean {
    return this.#backoffBatches > 0;
  }

  /** Whether a batch is waiting, and `wake` will be called. */
  get isWaiting(): boolean {
    return this.#timer !== undefined;
  }

  /** Records that this many clients have a request queued or in flight. */
  observe(count: number): void {
    if (count > this.#clients) this.#clients = count;
  }

  /** Records the duration of the last round, which justifies a longer wait for its clients. */
  noteRound(roundMs: number): void {
    const returnMs = Math.floor(RETURN_SHARE * roundMs);
    this.#returnMs = Math.min(Math.max(RETURN_MS, returnMs), this.#returnMsMax);
  }

  /** Returns whether no further request can be expected. Of many clients, one is always near. */
  isComplete(queued: number, inFlight: number): boolean {
    this.observe(queued + inFlight);
    return queued >= FULL_MAX || this.#clients <= FEW_CLIENTS && queued >= this.#clients;
  }

  /**
   * Returns whether a batch of `queued` requests should wait. If not, the caller must send it. If
   * so, the caller checks again on `wake`, when the batch grows, and when `inFlight` falls to 0.
   */
  holds(queued: number, inFlight: number, commitMs = COMMIT_MS): boolean {
    this.observe(queued + inFlight);
    if (queued >= this.#countFull()) return this.#end(queued, !this.#hasTrickledIn(queued));
    const nowMs = this.#clock.monotonicMs();
    const wait = this.#wait ??= {
      sinceMs: nowMs,
      idleSinceMs: undefined,
      firstCount: queued,
      lastCount: queued,
      iterationsLeft: 0,
    };
    if (inFlight > 0) {
      wait.idleSinceMs = undefined;
      return this.#sleep(wait.sinceMs + commitMs - nowMs) || this.#end(queued, false);
    }
    if (wait.idleSinceMs === undefined) this.cancel();
    if (wait.idleSinceMs === undefined || queued > wait.lastCount) {
      wait.iterationsLeft = EMPTY_ITERATIONS;
    }
    wait.lastCount = queued;
    const idleMs = nowMs - (wait.idleSinceMs ??= nowMs);
    if (this.#sleep(this.#returnMs - idleMs)) return true;
    if (idleMs < LINGER_MS_MAX && wait.iterationsLeft-- > 0) {
      this.#timer ??= this.#clock.defer(this.#onTimer);
      return true;
    }
    const hasPaid = queued >= PAID_SHARE * this.#clients;
    // Some clients have left or slowed down.
    this.#clients = (this.#clients + queued) / 2;
    return this.#end(queued, hasPaid);
  }

  /**
   * Waits after a round that took `roundMs`, until `countQueued` reaches `clients` or the wait
   * expires. The owner calls `noteArrival` when the count may have grown.
   */
  gather(clients: number, roundMs: number, countQueued: () => number): Promise<void> | undefined {
    if (RETURN_SHARE * roundMs < RETURN_MS) return undefined;
    this.#clients = clients;
    this.noteRound(roundMs);
    if (!this.holds(countQueued(), 0)) return undefined;
    return new Promise((resolve) => {
      this.#wake = () => {
        if (this.holds(countQueued(), 0)) return;
        this.#wake = undefined;
        resolve();
      };
    });
  }

  noteArrival(): void {
    this.#wake?.();
  }

  /** Cancels the call of `wake`. The batch keeps its place in the steps. */
  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Records that a batch was sent without a wait. */
  skip(): void {
    // The last batch of a backoff lasts until its time is over too.
    const isLast = this.#backoffBatches === 1;
    if (isLast && this.#clock.monotonicMs() < this.#backoffUntilMs) return;
    if (this.#backoffBatches > 0) this.#backoffBatches--;
  }

  #countFull(): number {
    const clients = this.#clients;
    if (this.isBackingOff) return Math.min(FULL_MAX, Math.floor(clients * this.#backoffShare));
    if (clients <= FEW_CLIENTS) return Math.round(clients);
    return Math.min(FULL_MAX, Math.floor(clients * FULL_SHARE));
  }

  /** Returns whether a batch is full only by its size, which any open loop reaches in time. */
  #hasTrickledIn(queued: number): boolean {
    return this.#wait !== undefined && queued < PAID_SHARE * this.#clients &&
      this.#clock.monotonicMs() - this.#wait.sinceMs > LINGER_MS_MAX;
  }

  /** Calls `wake` after `delayMs`, unless a call is due. Returns false if no time is left. */
  #sleep(delayMs: number): boolean {
    if (delayMs <= 0) return false;
    // Round up, because a fraction of a millisecond may not advance the clock.
    this.#timer ??= this.#clock.setTimer(Math.ceil(delayMs), this.#onTimer);
    return true;
  }

  readonly #onTimer = (): void => {
    this.#timer = undefined;
    this.#wake?.();
  };

  /** Ends the batch's wait, if it had one, and adjusts the backoff. */
  #end(queued: number, hasPaid: boolean): false {
    const wait = this.#wait;
    this.#wait = undefined;
    this.cancel();
    if (wait === undefined || this.isBackingOff) this.skip();
    else if (hasPaid && queued > wait.firstCount) this.#misses = Math.max(0, this.#misses - 1);
    else if ((this.#misses = Math.min(this.#misses + 1, MISSES_MAX)) > MISSES_FREE) {
      const nowMs = this.#clock.monotonicMs();
      const factor = this.#backoffBatches = 2 ** (this.#misses - MISSES_FREE);
      // A process that was paused during the wait must not back off for as much longer.
      const waitedMs = Math.min(nowMs - wait.sinceMs, COMMIT_MS_MAX + LINGER_MS_MAX);
      this.#backoffUntilMs = nowMs + factor * waitedMs;
    }
    return false;
  }
}
