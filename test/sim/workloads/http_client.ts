// Simulated HTTP client for one attempt against one node. It models delays, refused connections,
// timeouts, disconnects and node crashes, and classifies each attempt as decided, not applied or
// unknown.

import type { FailedRequest } from "./api/environment.ts";
import type { Incarnation, Scheduler } from "../world/clock.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimNode } from "../world/sim_node.ts";
import type { HttpResponse } from "./workload.ts";

const TIMEOUT_MS = 3000;
const SERVER_TIMEOUT_MS = 1500;
const SHORT_TIMEOUTS_MS = [2, 10, 60, 120];
/** Maximum delay before a client disconnects, so that it does so before or during the response. */
const HANG_UP_MS_MAX = 20;
/** Fraction of impatient clients that disconnect. The rest stay connected but stop reading. */
const LEAVES_SHARE = 0.7;
const ABANDONED = ["hung up", "stopped reading"];

/** State of a client that abandons its response. */
interface AbandonedRequest {
  readonly connection: AbortController;
  hasStopped: boolean;
}

/** Result of one attempt. `none` means that it definitely had no effect. */
export type Attempt =
  | { readonly kind: "decided"; readonly response: HttpResponse }
  | { readonly kind: "none"; readonly reason: string; readonly body?: string }
  | { readonly kind: "unknown"; readonly reason: string; readonly body?: string };

export interface HttpCall {
  readonly method: string;
  /** Path and query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  /** Keys of all partitions that the call needs, which narrows its excuses. */
  readonly keys?: readonly string[] | undefined;
  /** Replaces the usual timeout. The call may still draw one that is too short. */
  readonly timeoutMs?: number | undefined;
}

/** The state that all clients of a run's load share. */
export interface Load {
  /** Probability that a request has a deadline that is too short, which excuses its error. */
  shortDeadlineChance: number;
  /** Returns the pause to make between two requests, given the usual one. */
  pace(pauseMs: number): number;
  /** Reports a failed request, and fails the run if nothing justifies the error. */
  onError(message: string, request?: FailedRequest): void;
}

export class HttpClient {
  readonly #scheduler: Scheduler;
  readonly #random: SeededRandom;
  /** Separate random stream, so that disconnects do not change runs that have none. */
  readonly #hangUps: SeededRandom;
  readonly #deadlines: SeededRandom;
  #hangUpChance: number;
  readonly #load: Load | undefined;

  constructor(scheduler: Scheduler, random: SeededRandom, hangUpChance = 0, load?: Load) {
    this.#load = load;
    this.#scheduler = scheduler;
    this.#random = random;
    this.#hangUps = random.stream("hang-ups");
    this.#deadlines = random.stream("deadlines");
    this.#hangUpChance = hangUpChance;
  }

  /** Stops abandoning responses. */
  disableHangUps(): void {
    this.#hangUpChance = 0;
  }

  pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#scheduler.schedule(delayMs, resolve));
  }

  /** Pauses between two requests of the load. */
  think(delayMs: number): Promise<void> {
    return this.pause(this.#load?.pace(delayMs) ?? delayMs);
  }

  #delayMs(): number {
    return 0.1 + this.#random.float();
  }

  /** Sends a request and waits for the complete response. Never rejects. */
  send(node: SimNode, call: HttpCall): Promise<Attempt> {
    const scheduler = this.#scheduler;
    const leaving: AbandonedRequest | undefined = this.#hangUps.chance(this.#hangUpChance)
      ? { connection: new AbortController(), hasStopped: false }
      : undefined;
    const isShort = this.#deadlines.chance(this.#load?.shortDeadlineChance ?? 0);
    const usualMs = call.timeoutMs ?? SERVER_TIMEOUT_MS;
    const timeoutMs = isShort ? this.#deadlines.pick(SHORT_TIMEOUTS_MS) : usualMs;
    const request = buildRequest(call, timeoutMs, leaving?.connection.signal);
    const ownTimeoutMs = Number(call.headers?.["pontoon-timeout-ms"] ?? usualMs);
    // A call's own timeout may also be too short to outwait an election.
    const isHurried = isShort || ownTimeoutMs < SERVER_TIMEOUT_MS;
    const waitMs = TIMEOUT_MS + Math.max(0, ownTimeoutMs - SERVER_TIMEOUT_MS);
    const sentMs = scheduler.nowMs;
    return new Promise((resolve) => {
      let open = true;
      const settle = (attempt: Attempt) => {
        if (!open) return;
        open = false;
        timeout.cancel();
        const error = !isHurried && describeFailure(attempt);
        const elapsedMs = scheduler.nowMs - sentMs;
        if (error) {
          const { method, path, keys } = call;
          this.#load?.onError(`${error} (${method} ${path})`, { node, elapsedMs, keys });
        }
        resolve(attempt);
      };
      const lost = (reason: string) => settle({ kind: "unknown", reason });
      const timeout = scheduler.schedule(waitMs, () => lost("no answer"));
      scheduler.schedule(this.#delayMs(), () => {
        const process = node.process;
        const handler = process?.handler;
        // Nothing is listening, so the request was not received.
        if (process === undefined || handler === undefined) {
          return settle({ kind: "none", reason: "refused" });
        }
        process.incarnation.onDeath(() => {
          if (open) scheduler.schedule(this.#delayMs(), () => lost("connection lost"));
        });
        process.incarnation.run(() => {
          serve(handler, request, leaving).then((attempt) => {
            scheduler.schedule(this.#delayMs(), () => settle(attempt));
          });
        });
        if (leaving === undefined) return;
        const moment = this.#hangUps.float();
        scheduler.schedule(moment * HANG_UP_MS_MAX, () => {
          if (!open) return;
          lost(moment < LEAVES_SHARE ? "hung up" : "stopped reading");
          if (moment >= LEAVES_SHARE) leaving.hasStopped = true;
          else process.incarnation.run(() => leaving.connection.abort());
        });
      });
    });
  }

  /** Opens a streaming response. Returns undefined if the node does not respond. Never rejects. */
  open(node: SimNode, call: HttpCall): Promise<EventStream | undefined> {
    const request = buildRequest(call, SERVER_TIMEOUT_MS);
    const process = node.process;
    const handler = process?.handler;
    if (process === undefined || handler === undefined) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      let isAwaited = true;
      const settle = (stream: EventStream | undefined) => {
        // Drop a response that arrives after the timeout.
        if (!isAwaited) return stream?.close();
        isAwaited = false;
        timeout.cancel();
        resolve(stream);
      };
      const timeout = this.#scheduler.schedule(TIMEOUT_MS, () => settle(undefined));
      process.incarnation.onDeath(() => settle(undefined));
      process.incarnation.run(() => {
        Promise.resolve(handler(request)).then((response) => {
          settle(new EventStream(response, process.incarnation, () => this.#travel()));
        });
      });
    });
  }

  /** Waits for one network delay, then returns the fraction of the pending bytes to deliver. */
  async #travel(): Promise<number> {
    await this.pause(this.#delayMs());
    return this.#random.chance(0.5) ? 1 : this.#random.float();
  }
}

/**
 * A response body delivered in fragments until it ends, its node dies or the client disconnects.
 */
export class EventStream {
  readonly status: number;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  readonly #incarnation: Incarnation;
  readonly #travel: () => Promise<number>;
  #isOver = false;
  /** Resolves the pending read with no data. */
  #endRead: () => void = () => {};
  /** Bytes received but not yet returned. */
  #rest: Uint8Array = new Uint8Array();

  constructor(response: Response, incarnation: Incarnation, travel: () => Promise<number>) {
    this.status = response.status;
    this.#reader = response.body?.getReader();
    this.#incarnation = incarnation;
    this.#travel = travel;
    // Bytes in flight are lost when the node dies.
    incarnation.onDeath(() => this.#end());
  }

  /** Whether the last fragment ended in the middle of a chunk written by the server. */
  get isMidway(): boolean {
    return this.#rest.length > 0;
  }

  /** Returns the next fragment, or undefined at the end of the stream. */
  async next(): Promise<Uint8Array | undefined> {
    if (this.#rest.length === 0) this.#rest = await this.#read();
    const share = await this.#travel();
    if (this.#isOver || this.#rest.length === 0) return undefined;
    const length = Math.ceil(share * this.#rest.length);
    const piece = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    return piece;
  }

  /** Reads the next chunk. Returns an empty array at the end of the stream. */
  #read(): Promise<Uint8Array> {
    const reader = this.#reader;
    const nothing = new Uint8Array();
    if (this.#isOver || reader === undefined) return Promise.resolve(nothing);
    return new Promise((resolve) => {
      this.#endRead = () => resolve(nothing);
      this.#incarnation.run(() => {
        reader.read().then(({ value = nothing }) => resolve(value));
      });
    });
  }

  #end(): void {
    this.#isOver = true;
    this.#endRead();
  }

  /** Disconnects the client. */
  close(): void {
    if (this.#isOver) return;
    this.#end();
    this.#incarnation.run(() => void this.#reader?.cancel());
  }
}

/** Returns the error of an attempt as `code (status): detail`, unless the client abandoned it. */
function describeFailure(attempt: Attempt): string | undefined {
  if (attempt.kind === "decided" || ABANDONED.includes(attempt.reason)) return undefined;
  if (!attempt.body?.startsWith("{")) return `connection: ${attempt.reason}`;
  const { code, detail } = JSON.parse(attempt.body);
  return `${code} (${attempt.reason}): ${detail}`;
}

function buildRequest(
  { method, path, headers, body }: HttpCall,
  timeoutMs: number,
  signal?: AbortSignal,
): Request {
  return new Request(`http://localhost${path}`, {
    method,
    headers: { "pontoon-timeout-ms": `${timeoutMs}`, ...headers },
    body,
    ...(signal && { signal }),
  });
}

async function serve(
  handler: (request: Request) => Response | Promise<Response>,
  request: Request,
  leaving?: AbandonedRequest,
): Promise<Attempt> {
  const response = await handler(request);
  const body = await (leaving === undefined ? response.text() : readBody(response, leaving));
  const { status, headers } = response;
  // 503 and 429 mean not applied. 504 and 500 mean unknown.
  if (status === 503 || status === 429) return { kind: "none", reason: String(status), body };
  if (status === 504 || status === 500) return { kind: "unknown", reason: String(status), body };
  return { kind: "decided", response: { status, headers, body } };
}

/**
 * Reads the body until it ends or the client disconnects. Never resolves if the client stops
 * reading.
 */
async function readBody({ body }: Response, leaving: AbandonedRequest): Promise<string> {
  if (body === null) return "";
  const reader = body.getReader();
  // Deno also cancels the response stream when a client disconnects.
  const leave = () => void reader.cancel();
  const gone = leaving.connection.signal;
  if (gone.aborted) leave();
  else gone.addEventListener("abort", leave);
  const decoder = new TextDecoder();
  let text = "";
  for (;;) {
    if (leaving.hasStopped) return new Promise<never>(() => {});
    const { done, value } = await reader.read();
    if (done) return text + decoder.decode();
    text += decoder.decode(value, { stream: true });
  }
}
