// Tells a slow transfer from a dead one. An attempt that makes progress outlives its timeout, until
// the progress stalls or its call's deadline passes.
//
// Progress is a byte that arrives on the connection that carries the attempt. A batch or a stream
// has one `Progress` for all of its calls: a node responds to every call within the call's timeout,
// so a response that is late there is queued behind the bytes that are arriving.

/** Time limits of an attempt, on the `performance.now()` clock. */
export interface AttemptLimits {
  /** Time at which the client stops waiting, unless the attempt is making progress. */
  readonly deadlineMs: number;
  /** Time at which the client stops waiting in any case. */
  readonly hardDeadlineMs: number;
  /** Time without progress after which a transfer has stalled. */
  readonly stallMs: number;
}

/** Returns the time at which to abandon an attempt whose last progress was at `progressMs`. */
export function extendDeadline(limits: AttemptLimits, progressMs: number): number {
  const { deadlineMs, hardDeadlineMs, stallMs } = limits;
  return Math.max(deadlineMs, Math.min(hardDeadlineMs, progressMs + stallMs));
}

/** The progress of one HTTP exchange. */
export class Progress {
  /** Size of the response body so far. */
  receivedBytes = 0;
  /** Returns the last sign that the request is still being sent (`upload_monitor.ts`). */
  findUploadMs: (() => number) | undefined = undefined;
  #firstArrivalMs = -Infinity;
  #lastArrivalMs = -Infinity;

  /** Records a part of the response. Its head has the size 0. */
  recordArrival(sizeBytes: number, nowMs: number = performance.now()): void {
    if (!this.hasResponse) this.#firstArrivalMs = nowMs;
    this.#lastArrivalMs = nowMs;
    this.receivedBytes += sizeBytes;
  }

  get hasResponse(): boolean {
    return this.#lastArrivalMs > -Infinity;
  }

  /** Time of the last progress, or `-Infinity` if there has been none. */
  get lastMs(): number {
    return this.hasResponse ? this.#lastArrivalMs : this.findUploadMs?.() ?? -Infinity;
  }

  /** Time between the first and the last arrival. */
  get receivingMs(): number {
    return this.hasResponse ? this.#lastArrivalMs - this.#firstArrivalMs : 0;
  }
}
