// Fixed-window rate limiter for one kind of log line, so that logging does not worsen an overload.

const LINES_PER_SECOND_MAX = 10;
const SECOND_MS = 1000;

export class LogRateLimiter {
  #secondFromMs = -Infinity;
  #lines = 0;
  #left = 0;

  /**
   * Takes a permit to write one line at the monotonic time `nowMs`.
   *
   * @returns the number of lines suppressed since the last permit, or undefined to suppress this
   * line
   */
  take(nowMs: number): number | undefined {
    if (nowMs - this.#secondFromMs >= SECOND_MS) {
      this.#secondFromMs = nowMs;
      this.#lines = 0;
    }
    if (this.#lines >= LINES_PER_SECOND_MAX) {
      this.#left++;
      return undefined;
    }
    this.#lines++;
    const left = this.#left;
    this.#left = 0;
    return left;
  }
}
