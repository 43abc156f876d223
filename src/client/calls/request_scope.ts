// Support for runtimes in which every timer, connection and abort signal belongs to the incoming
// request that created it, as in Cloudflare's workerd. Other requests must not use such an object,
// and when its request ends, its callbacks are dropped without notice.
//
// A client that several requests share therefore shares only data there: the cluster map, the
// session and cached entries. No call waits for work that another request has started.

/** Returns whether I/O belongs to incoming requests. Only workerd has `WebSocketPair`. */
export function isRequestScoped(): boolean {
  return "WebSocketPair" in globalThis;
}

/** Returns whether a module is being evaluated outside any request, where I/O is forbidden. */
export function isOutsideRequest(): boolean {
  if (!isRequestScoped()) return false;
  try {
    crypto.getRandomValues(new Uint8Array(1));
    return false;
  } catch {
    return true;
  }
}

/**
 * Number of microtask steps without a new call after which a turn counts as over. Calls that start
 * together, or that continue after one response, are a few steps apart.
 */
export const QUIET_STEPS = 8;

/** Shares work among the calls of one turn, because only those are known to have one request. */
export class TurnSharing<T> {
  readonly #open = new Map<unknown, { readonly work: Promise<T>; quietSteps: number }>();

  /** Returns the work that this turn has started for `key`, or else starts it. */
  join(start: () => Promise<T>, key?: unknown): Promise<T> {
    const shared = this.#open.get(key) ?? { work: start(), quietSteps: 0 };
    shared.quietSteps = 0;
    if (!this.#open.has(key)) {
      this.#open.set(key, shared);
      this.#closeAfterTurn(key, shared);
    }
    return shared.work;
  }

  async #closeAfterTurn(key: unknown, shared: { quietSteps: number }): Promise<void> {
    while (shared.quietSteps++ < QUIET_STEPS) await undefined;
    this.#open.delete(key);
  }
}

/** Releases the shared resources of work whose request ended before the work did. */
export class OrphanReaper {
  /** For each cleanup function, the time by which its work would have finished or renewed it. */
  readonly #expiries = new Map<() => void, number>();
  #nextReapMs = 0;

  /** Registers or renews a cleanup that runs unless it is forgotten before `expiryMs`. */
  track(release: () => void, expiryMs: number): void {
    this.#expiries.set(release, expiryMs);
  }

  /** Cancels a cleanup. Returns false if it has already run. */
  forget(release: () => void): boolean {
    return this.#expiries.delete(release);
  }

  /** Runs the overdue cleanups, at most once per second. */
  reap(nowMs: number): void {
    if (nowMs < this.#nextReapMs) return;
    this.#nextReapMs = nowMs + 1000;
    for (const [release, expiryMs] of this.#expiries) {
      if (expiryMs < nowMs && this.forget(release)) release();
    }
  }
}
