// Checks with sequential pings that a `POST /calls` stream delivers promptly in both directions.
// HTTP does not promise that: HAProxy delays each exchange by up to 400 ms.

/** Delay, beyond the latency of `fetch`, from which an exchange on the stream counts as slow. */
const SLOW_MS = 100;
/** Number of consecutive prompt pings that pass the check. */
const PROMPT_PINGS = 3;
/** Number of slow pings that fail the check. Fewer may be due to a busy machine. */
const SLOW_PINGS = 4;
/** Time after which an unanswered ping fails the check. */
const PING_MS_MAX = 2000;

export class StreamProbe {
  readonly #ping: () => void;
  readonly #fetchMs: () => number;
  /** Time at which the unanswered ping was sent, or `Infinity` if no check is running. */
  #sentMs = Infinity;
  #prompt = 0;
  #slow = 0;
  /** Whether the stream has passed a check. */
  hasPassed = false;

  /**
   * @param ping Sends a ping, whose response must be reported to `onResponse`.
   * @param fetchMs Returns the latency of a separate request to the same node.
   */
  constructor(ping: () => void, fetchMs: () => number) {
    this.#ping = ping;
    this.#fetchMs = fetchMs;
  }

  hasFailed(nowMs: number): boolean {
    return this.#slow >= SLOW_PINGS || nowMs - this.#sentMs > PING_MS_MAX;
  }

  /** Starts a check, unless one is running or has failed. */
  start(nowMs: number): void {
    if (this.#sentMs < Infinity || this.#slow >= SLOW_PINGS) return;
    this.#prompt = this.#slow = 0;
    this.#send(nowMs);
  }

  /** Starts a check if calls have waited long, since the cause may be the stream or the calls. */
  recordWait(durationMs: number, nowMs: number): void {
    if (this.#isSlow(durationMs)) this.start(nowMs);
  }

  onResponse(nowMs: number): void {
    if (this.#isSlow(nowMs - this.#sentMs)) {
      this.#prompt = 0;
      this.#slow++;
    } else this.#prompt++;
    this.#sentMs = Infinity;
    if (this.#prompt === PROMPT_PINGS) this.hasPassed = true;
    else if (this.#slow < SLOW_PINGS) this.#send(nowMs);
  }

  #isSlow(durationMs: number): boolean {
    return durationMs > SLOW_MS && durationMs > SLOW_MS + this.#fetchMs();
  }

  #send(nowMs: number): void {
    this.#sentMs = nowMs;
    this.#ping();
  }
}
