// Open-loop load generator. Requests are scheduled at a fixed rate regardless of responses, and
// latency is measured from the scheduled time, which avoids coordinated omission. It speaks
// HTTP/1.1 on raw connections, because a general client would use as much CPU as the nodes under
// test.

import { sleep } from "../../support/wait.ts";
import { quantile } from "./measure.ts";

/** A request to send. */
export interface Shot {
  /** Server address as host:port. */
  readonly host: string;
  readonly method: "PUT" | "GET";
  readonly path: string;
  readonly body?: Uint8Array;
}

/** Result of one request. */
export interface ShotResult {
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
  readonly shot: (n: number) => Shot;
  /** Time for which a failed request is retried. */
  readonly retryMs: number;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const TICK_MS = 2;
const RETRY_PAUSE_MS = 25;
/**
 * Maximum number of requests in flight. Exceeding it fails the run, because the machine is too
 * slow.
 */
const CONNECTIONS_MAX = 4000;

/** An HTTP/1.1 connection with one request in flight at a time. */
class Line {
  readonly #connection: Deno.TcpConn;
  readonly #buffer = new Uint8Array(16 * 1024);

  private constructor(connection: Deno.TcpConn) {
    this.#connection = connection;
  }

  static async open(host: string): Promise<Line> {
    const [hostname, port] = host.split(":");
    const connection = await Deno.connect({ hostname, port: Number(port) });
    connection.setNoDelay(true);
    return new Line(connection);
  }

  close(): void {
    try {
      this.#connection.close();
    } catch {
      // The connection is already closed.
    }
  }

  /** Sends a request and returns the response status. Throws if the connection fails. */
  async send({ host, method, path, body }: Shot): Promise<number> {
    const length = method === "PUT" ? `content-length: ${body?.length ?? 0}\r\n` : "";
    const type = method === "PUT" ? "content-type: text/plain\r\n" : "";
    const head = encoder.encode(
      `${method} ${path} HTTP/1.1\r\nhost: ${host}\r\n${type}${length}\r\n`,
    );
    const bytes = new Uint8Array(head.length + (body?.length ?? 0));
    bytes.set(head);
    if (body !== undefined) bytes.set(body, head.length);
    for (let sent = 0; sent < bytes.length;) {
      sent += await this.#connection.write(bytes.subarray(sent));
    }
    return await this.#answer();
  }

  async #answer(): Promise<number> {
    let text = "";
    for (;;) {
      const count = await this.#connection.read(this.#buffer);
      if (count === null) throw new Error("the connection was closed");
      text += decoder.decode(this.#buffer.subarray(0, count));
      const end = text.indexOf("\r\n\r\n");
      if (end < 0) continue;
      const length = Number(/\r\ncontent-length: (\d+)/i.exec(text)?.[1] ?? 0);
      // Response bodies are ASCII, so the character count equals the byte count.
      if (text.length >= end + 4 + length) return Number(text.slice(9, 12));
    }
  }
}

/** An open-loop load that runs until it is stopped. */
export class OpenLoop {
  readonly #options: OpenLoopOptions;
  readonly #idle = new Map<string, Line[]>();
  readonly #startedMs = performance.now();
  readonly #done: Promise<void>;
  readonly #open = new Set<Promise<void>>();
  #stopping = false;
  readonly results: ShotResult[] = [];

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

  async #attempt(shot: Shot): Promise<number> {
    const idle = this.#idle.get(shot.host) ?? [];
    this.#idle.set(shot.host, idle);
    let line: Line | undefined;
    try {
      line = idle.pop() ?? await Line.open(shot.host);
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
export function shotsRow(shots: readonly ShotResult[], ms: number) {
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
