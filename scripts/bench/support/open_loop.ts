// Open-loop load generator. Requests are scheduled at a fixed rate regardless of responses, and
// latency is measured from the scheduled time, which avoids coordinated omission.

import { sleep } from "../../support/wait.ts";
import { HttpConnection, type HttpRequest } from "./http_connection.ts";
import { quantile } from "./measure.ts";

/** Result of one request. */
export interface RequestResult {
  /** Scheduled time, relative to the start of the load. */
  readonly dueMs: number;
  /** Time from `dueMs` to the final response. */
  readonly latencyMs: number;
  /** Whether the first attempt failed. */
  readonly retried: boolean;
  /** HTTP status of the last attempt, or 0 if the connection failed. */
  readonly status: number;
}

export interface OpenLoopOptions {
  readonly perSecond: number;
  /** Returns the `n`th request. */
  readonly shot: (n: number) => HttpRequest;
  /** Time for which a failed request is retried. */
  readonly retryMs: number;
}

const TICK_MS = 2;
const RETRY_PAUSE_MS = 25;
/**
 * Maximum number of requests in flight. Exceeding it fails the run, because the machine is too
 * slow.
 */
const CONNECTIONS_MAX = 4000;

/** An open-loop load that runs until it is stopped. */
export class OpenLoop {
  readonly #options: OpenLoopOptions;
  readonly #idle = new Map<string, HttpConnection[]>();
  readonly #startedMs = performance.now();
  readonly #done: Promise<void>;
  readonly #open = new Set<Promise<void>>();
  #stopping = false;
  readonly results: RequestResult[] = [];

  constructor(options: OpenLoopOptions) {
    this.#options = options;
    this.#done = this.#run();
  }

  /** Returns the time since the load started. */
  nowMs(): number {
    return performance.now() - this.#startedMs;
  }

  async #run(): Promise<void> {
    const intervalMs = 1000 / this.#options.perSecond;
    let next = 0;
    while (!this.#stopping) {
      while (next * intervalMs <= this.nowMs()) {
        if (this.#open.size >= CONNECTIONS_MAX) {
          throw new Error(
            `Cannot sustain the request rate: ${CONNECTIONS_MAX} requests are in flight`,
          );
        }
        const shot = this.#shoot(next, next * intervalMs).finally(() => this.#open.delete(shot));
        this.#open.add(shot);
        next++;
      }
      await sleep(TICK_MS);
    }
    await Promise.all(this.#open);
  }

  async #shoot(n: number, dueMs: number): Promise<void> {
    const shot = this.#options.shot(n);
    let status = await this.#attempt(shot);
    const retried = !isGood(status);
    const failedMs = this.nowMs();
    while (!isGood(status) && this.nowMs() - failedMs < this.#options.retryMs) {
      await sleep(RETRY_PAUSE_MS);
      status = await this.#attempt(shot);
    }
    this.results.push({ dueMs, latencyMs: this.nowMs() - dueMs, retried, status });
  }

  async #attempt(shot: HttpRequest): Promise<number> {
    const idle = this.#idle.get(shot.host) ?? [];
    this.#idle.set(shot.host, idle);
    let line: HttpConnection | undefined;
    try {
      line = idle.pop() ?? await HttpConnection.open(shot.host);
      const status = await line.send(shot);
      idle.push(line);
      return status;
    } catch {
      line?.close();
      return 0;
    }
  }

  /** Stops scheduling requests and resolves when all requests in flight have finished. */
  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#done;
    for (const line of [...this.#idle.values()].flat()) line.close();
  }
}

function isGood(status: number): boolean {
  return status >= 200 && status < 300;
}

/** Summarizes the requests scheduled in a window of `ms` milliseconds as a table row. */
export function latencyRow(shots: readonly RequestResult[], ms: number) {
  const latencies = shots.map(({ latencyMs }) => latencyMs);
  return {
    "a second": Math.round(shots.length * 1000 / ms),
    "p50 ms": quantile(latencies, 0.5).toFixed(2),
    "p99 ms": quantile(latencies, 0.99).toFixed(2),
    "p99.9 ms": quantile(latencies, 0.999).toFixed(2),
    "max ms": quantile(latencies, 1).toFixed(0),
    retried: shots.filter(({ retried }) => retried).length,
    failed: shots.filter(({ status }) => !isGood(status)).length,
  };
}
