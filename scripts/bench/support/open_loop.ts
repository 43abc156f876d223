// Open-loop load generator. Requests are scheduled at a fixed rate regardless of responses, and
// latency is measured from the scheduled time, which avoids coordinated omission.
//
// A pause of the generator therefore counts as latency, and so does the time to open a connection.
// Results are kept in arrays of numbers, which the garbage collector need not trace. The caller
// should open its connections in advance, and each result indicates how late its request was sent.

import { sleep } from "../../support/wait.ts";
import { quantile } from "./measure.ts";

/** Result of one request. */
export interface RequestResult {
  /** Scheduled time, relative to the start of the load. */
  readonly dueMs: number;
  /** Time from `dueMs` until the generator sent the request. */
  readonly lateMs: number;
  /** Time from `dueMs` to the final response. */
  readonly latencyMs: number;
  /** Whether the first attempt failed. */
  readonly isRetried: boolean;
  readonly isFailed: boolean;
}

export interface OpenLoopOptions {
  readonly perSecond: number;
  /** Sends the `n`th request, and resolves to whether it succeeded. */
  readonly send: (n: number) => Promise<boolean>;
  /** Time for which a failed request is retried. Default: 0. */
  readonly retryMs?: number;
}

const RETRY_PAUSE_MS = 25;
/** Number of requests in flight at which further requests wait, and their latency grows. */
const IN_FLIGHT_MAX = 4000;

/** An open-loop load that runs until it is stopped. */
export class OpenLoop {
  readonly #options: OpenLoopOptions;
  readonly #intervalMs: number;
  readonly #startedMs = performance.now();
  readonly #lateMs: number[] = [];
  /** Latency by request number. It is NaN while the request is in flight. */
  readonly #latencyMs: number[] = [];
  readonly #retried = new Set<number>();
  readonly #failed = new Set<number>();
  readonly #done: Promise<void>;
  #inFlight = 0;
  #stopMs = Infinity;

  constructor(options: OpenLoopOptions) {
    this.#options = options;
    this.#intervalMs = 1000 / options.perSecond;
    this.#done = this.#run();
  }

  /** Returns the time since the load started. */
  nowMs(): number {
    return performance.now() - this.#startedMs;
  }

  /** Returns the results of the finished requests that were due in the given range. */
  results(fromMs = 0, toMs = Infinity): RequestResult[] {
    return this.#latencyMs.flatMap((latencyMs, n) => {
      const dueMs = n * this.#intervalMs;
      if (dueMs < fromMs || dueMs >= toMs || Number.isNaN(latencyMs)) return [];
      const [isRetried, isFailed] = [this.#retried.has(n), this.#failed.has(n)];
      return [{ dueMs, lateMs: this.#lateMs[n], latencyMs, isRetried, isFailed }];
    });
  }

  /** Resolves when all requests that were due until now have finished. */
  stop(): Promise<void> {
    this.#stopMs = this.nowMs();
    return this.#done;
  }

  async #run(): Promise<void> {
    for (let n = 0; n * this.#intervalMs < this.#stopMs || this.#inFlight > 0; await sleep(0)) {
      const untilMs = Math.min(this.nowMs(), this.#stopMs);
      while (n * this.#intervalMs < untilMs && this.#inFlight < IN_FLIGHT_MAX) this.#request(n++);
    }
  }

  async #request(n: number): Promise<void> {
    const { send, retryMs = 0 } = this.#options;
    const dueMs = n * this.#intervalMs;
    this.#inFlight++;
    this.#lateMs.push(this.nowMs() - dueMs);
    this.#latencyMs.push(NaN);
    let deadlineMs: number | undefined;
    while (!await send(n)) {
      deadlineMs ??= this.nowMs() + retryMs;
      if (this.nowMs() >= deadlineMs) {
        this.#failed.add(n);
        break;
      }
      this.#retried.add(n);
      await sleep(RETRY_PAUSE_MS);
    }
    this.#latencyMs[n] = this.nowMs() - dueMs;
    this.#inFlight--;
  }
}

/** Summarizes the requests scheduled in a window of `ms` milliseconds as a table row. */
export function latencyRow(results: readonly RequestResult[], ms: number) {
  const latencies = results.map(({ latencyMs }) => latencyMs);
  return {
    "per second": Math.round(results.length * 1000 / ms),
    "p50 ms": quantile(latencies, 0.5).toFixed(2),
    "p99 ms": quantile(latencies, 0.99).toFixed(2),
    "p99.9 ms": quantile(latencies, 0.999).toFixed(2),
    "max ms": quantile(latencies, 1).toFixed(0),
    "sent late, p99 ms": quantile(results.map(({ lateMs }) => lateMs), 0.99).toFixed(2),
    retried: results.filter(({ isRetried }) => isRetried).length,
    failed: results.filter(({ isFailed }) => isFailed).length,
  };
}
