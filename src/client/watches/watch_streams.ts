// Multiplexes a client's watches over one event stream per node, because browsers allow only six
// connections per host. Falls back to one connection per watch if a node cannot multiplex, or if
// requests cannot share a connection (see `request_scope.ts`).

import { isRequestScoped } from "../calls/request_scope.ts";
import type { Deadline, DeadlineTimer } from "../calls/deadline_timer.ts";
import { AttemptTimeout, HttpResponse } from "../calls/attempt.ts";
import { PontoonError } from "../error.ts";
import type { PooledNode } from "../calls/pooled_node.ts";
import type { OpenRequest } from "../calls/node_rules.ts";
import type { SilenceMonitor } from "../calls/silence_monitor.ts";
import { WATCH_WAITING_EVENTS_MAX, WATCH_WAITING_LENGTH_MAX } from "../limits.ts";
import { EventParser, type ServerEvent } from "./sse.ts";
import { decodeError } from "../calls/retry_policy.ts";

/** Silence after which a connection counts as lost. Nodes send progress every 20 s. */
export const SILENCE_MS_MAX = 45_000;
/** Interval of a node's heartbeats. */
const HEARTBEAT_MS = 1000;
/** The same limit as `SILENCE_MS_MAX`, for a node that sends heartbeats. */
const HEARTBEAT_SILENCE_MS_MAX = 5000;
/** Time after which multiplexing is tried again, since the node may have been upgraded. */
const MULTIPLEX_RETRY_MS = 60_000;

/** Error for a stream that ended normally, so that the watch can resume on another stream. */
export class StreamEnd extends Error {
  override readonly name = "StreamEnd";
}

/** Parameters of a watch request. */
interface WatchRequest {
  /** Selector, as `prefix=…` or `key=…`. */
  readonly query: string;
  readonly after: string | undefined;
  /** Time limit for the node's response. */
  readonly timeoutMs: number;
}

export class WatchStreams {
  readonly #deadlines: DeadlineTimer;
  readonly #fetch: typeof fetch;
  readonly #streams = new Map<PooledNode, Stream>();
  /** Time until which each watch gets a separate stream, for nodes that cannot multiplex. */
  readonly #aloneUntilMs = new Map<PooledNode, number>();
  readonly #attemptTimeoutMs: number;
  /** All open streams, including those that are not shared. */
  readonly #all = new Set<Stream>();
  readonly #silenceMonitor: SilenceMonitor | undefined;
  #names = 0;

  constructor(
    fetcher: typeof fetch,
    deadlines: DeadlineTimer,
    attemptTimeoutMs = SILENCE_MS_MAX,
    silenceMonitor?: SilenceMonitor,
  ) {
    this.#silenceMonitor = silenceMonitor;
    silenceMonitor?.addSource(() => this.#all);
    this.#attemptTimeoutMs = attemptTimeoutMs;
    this.#fetch = fetcher;
    this.#deadlines = deadlines;
  }

  /**
   * Yields batches of a watch's events from `node`. When the stream ends, throws `StreamEnd` or the
   * connection error. Throws `PontoonError` if the node rejects the watch. The node's time to
   * respond doubles with each of the earlier `failures`.
   */
  async *events(
    node: PooledNode,
    query: string,
    after: string | undefined,
    signal: AbortSignal,
    failures = 0,
  ): AsyncGenerator<ServerEvent[], never, void> {
    const timeoutMs = Math.min(SILENCE_MS_MAX, this.#attemptTimeoutMs * 2 ** failures);
    let position = after;
    for (;;) {
      const inbox = await this.#open(node, { query, after: position, timeoutMs }, signal);
      const leave = () => inbox.leave();
      signal.addEventListener("abort", leave, { once: true });
      try {
        if (signal.aborted) throw signal.reason;
        for (let events = await inbox.take(); events !== undefined; events = await inbox.take()) {
          position = events.findLast(({ id }) => id !== undefined)?.id ?? position;
          yield events;
        }
      } finally {
        signal.removeEventListener("abort", leave);
        leave();
      }
    }
  }

  /** Joins the node's shared stream, or opens a new stream. */
  async #open(node: PooledNode, options: WatchRequest, signal: AbortSignal): Promise<Inbox> {
    for (;;) {
      const shared = this.#streams.get(node);
      if (shared === undefined) {
        const isAlone = isRequestScoped() ||
          performance.now() < (this.#aloneUntilMs.get(node) ?? 0);
        const stream = new Stream(node, this.#fetch, this.#deadlines, () => {
          if (this.#streams.get(node) === stream) this.#streams.delete(node);
          this.#all.delete(stream);
        });
        if (!isRequestScoped()) this.#all.add(stream);
        this.#silenceMonitor?.wake();
        if (!isAlone) this.#streams.set(node, stream);
        const inbox = await stream.begin(options, isAlone ? undefined : this.#newName(), signal);
        if (inbox !== undefined) return inbox;
        this.#aloneUntilMs.set(node, performance.now() + MULTIPLEX_RETRY_MS);
        continue;
      }
      const inbox = await shared.join(options, this.#newName());
      if (inbox !== undefined) return inbox;
      if (this.#streams.get(node) !== shared) continue;
      // The address probably balances over several nodes, so the stream cannot be joined.
      this.#streams.delete(node);
      this.#aloneUntilMs.set(node, performance.now() + MULTIPLEX_RETRY_MS);
    }
  }

  #newName(): string {
    return `w${++this.#names}`;
  }
}

/** Buffer of one watch's undelivered events. */
class Inbox {
  /** Removes the watch from its stream. */
  readonly leave: () => void;
  #events: ServerEvent[] = [];
  #length = 0;
  #isOver = false;
  #end: unknown;
  #wake = () => {};

  constructor(leave: () => void) {
    this.leave = leave;
  }

  get isEmpty(): boolean {
    return this.#events.length === 0;
  }

  /** Buffers an event. Returns false if the buffer is full. */
  put(event: ServerEvent): boolean {
    this.#events.push(event);
    this.#length += event.data.length;
    this.#wake();
    // Every join starts with a progress event. If that could fill the buffer, the watch would
    // rejoin forever.
    if (this.#events.length === 1) return true;
    return this.#events.length < WATCH_WAITING_EVENTS_MAX &&
      this.#length < WATCH_WAITING_LENGTH_MAX;
  }

  /**
   * Closes the buffer with the error `end`, or without one if the watch is too slow and must
   * rejoin.
   */
  close(end?: unknown): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#end = end;
    this.#wake();
  }

  /**
   * Waits for events and returns all of them. Returns undefined if the watch must rejoin, and
   * throws the error that ended the stream.
   */
  async take(): Promise<ServerEvent[] | undefined> {
    while (this.#events.length === 0 && !this.#isOver) {
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    if (this.#events.length > 0) {
      const events = this.#events;
      this.#events = [];
      this.#length = 0;
      this.onTaken();
      return events;
    }
    if (this.#end !== undefined) throw this.#end;
    return undefined;
  }

  /** Callback by which the stream learns that the buffer was drained. */
  onTaken: () => void = () => {};
}

/** One event stream connection, and the watches on it by name. */
class Stream implements OpenRequest {
  readonly node: PooledNode;
  readonly attempt = undefined;
  /** Time at which the current wait for the node began. */
  sentMs = performance.now();
  waitMs = 0;
  progressMs = -Infinity;
  readonly #fetch: typeof fetch;
  readonly #deadlines: DeadlineTimer;
  readonly #onEnd: () => void;
  readonly #connection = new AbortController();
  readonly #inboxes = new Map<string, Inbox>();
  /**
   * Stream ID that the node assigned. Undefined if the stream is not multiplexed or failed to open.
   */
  readonly #id: Promise<string | undefined>;
  #named: (id: string | undefined) => void = () => {};
  /** Connection error that prevented the stream from opening. */
  #failure: unknown;
  #proceed = () => {};
  #isOver = false;

  constructor(
    node: PooledNode,
    fetcher: typeof fetch,
    deadlines: DeadlineTimer,
    onEnd: () => void,
  ) {
    this.node = node;
    this.#fetch = fetcher;
    this.#deadlines = deadlines;
    this.#onEnd = onEnd;
    this.#id = new Promise((resolve) => this.#named = resolve);
  }

  /**
   * Opens the stream with its first watch. Without `name`, the stream is not multiplexed. Returns
   * undefined if the node does not support names. Throws the node's rejection or the connection
   * error.
   */
  async begin(
    options: WatchRequest,
    name: string | undefined,
    signal: AbortSignal,
  ): Promise<Inbox | undefined> {
    const headers: Record<string, string> = { accept: "text/event-stream; heartbeat=true" };
    if (options.after !== undefined) headers["last-event-id"] = options.after;
    const query = name === undefined ? options.query : `${options.query}&name=${name}`;
    const abort = () => this.#connection.abort(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    const deadline = this.#armSilenceTimer(options.timeoutMs);
    try {
      if (signal.aborted) abort();
      const response = await this.#fetch(`${this.node.url}/watch?${query}`, {
        headers,
        signal: this.#connection.signal,
      });
      if (response.status !== 200) {
        const error = await readRejection(response);
        if (name !== undefined && error.code === "invalid-parameter") return undefined;
        throw error;
      }
      const inbox = this.#add(name ?? "");
      this.#named(response.headers.get("pontoon-stream") ?? undefined);
      this.#read(response.body!.getReader());
      return inbox;
    } catch (cause) {
      // Runtimes differ in what an aborted `fetch` throws.
      const error = this.#connection.signal.reason ?? cause;
      if (!(error instanceof PontoonError) && !signal.aborted) this.#failure = error;
      throw error;
    } finally {
      this.#deadlines.cancel(deadline);
      signal.removeEventListener("abort", abort);
      if (this.#inboxes.size === 0) this.#finish();
    }
  }

  /**
   * Adds a watch, or returns undefined if this stream cannot take it. Throws the node's rejection
   * or the connection error.
   */
  async join(options: WatchRequest, name: string): Promise<Inbox | undefined> {
    const id = await this.#id;
    // A connection error affects every waiting watch, but a rejection applies only to the first.
    if (this.#failure !== undefined) throw this.#failure;
    if (id === undefined || this.#isOver) return undefined;
    const inbox = this.#add(name);
    try {
      const after = options.after === undefined
        ? ""
        : `&after=${encodeURIComponent(options.after)}`;
      const response = await this.#sendControl(
        "POST",
        `stream=${id}&name=${name}&${options.query}${after}`,
      );
      if (response.status === 204) return inbox;
      const error = await readRejection(response);
      // Names are never reused, so the runtime has silently resent a request that succeeded.
      if (error.message.includes(`already has a watch named ${name}`)) return inbox;
      this.#drop(name);
      if (error.status === 404) return undefined;
      throw error;
    } catch (error) {
      // If the connection failed, the node may have added the watch.
      this.#leave(name);
      throw error;
    }
  }

  #sendControl(method: string, query: string): Promise<Response> {
    const { signal } = this.#connection;
    return this.#fetch(`${this.node.url}/watch?${query}`, { method, signal });
  }

  #add(name: string): Inbox {
    const inbox = new Inbox(() => this.#leave(name));
    inbox.onTaken = () => this.#proceed();
    this.#inboxes.set(name, inbox);
    this.#proceed();
    return inbox;
  }

  /** Removes a watch, and asks the node to stop sending its events. */
  #leave(name: string): void {
    this.#inboxes.get(name)?.close(new StreamEnd("the watch was closed"));
    if (!this.#drop(name) || this.#isOver) return;
    // Defer the request: if all watches close in this turn, closing the stream is enough.
    queueMicrotask(async () => {
      const id = await this.#id;
      if (this.#isOver) return;
      this.#sendControl("DELETE", `stream=${id}&name=${name}`)
        .then((response) => response.body?.cancel()).catch(() => {});
    });
  }

  /**
   * Removes a watch locally and returns whether it existed. Removing the last one closes the
   * stream.
   */
  #drop(name: string): boolean {
    const was = this.#inboxes.delete(name);
    if (was && this.#inboxes.size === 0) {
      this.#finish();
      this.#connection.abort(new StreamEnd("all watches were closed"));
    }
    return was;
  }

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#named(undefined);
    this.#proceed();
    this.#onEnd();
  }

  fail(reason: Error): void {
    this.#connection.abort(reason);
  }

  #armSilenceTimer(limitMs: number): Deadline {
    return this.#deadlines.set(
      performance.now() + limitMs,
      () => this.#connection.abort(new AttemptTimeout(`${this.node.url} stopped responding`)),
    );
  }

  async #read(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<void> {
    const parser = new EventParser();
    const decoder = new TextDecoder();
    let end: unknown;
    let silenceMsMax: number | undefined;
    try {
      while (!this.#isOver) {
        // With a single watch, apply backpressure: read only after its buffer is drained.
        while (this.#inboxes.size === 1 && ![...this.#inboxes.values()][0].isEmpty) {
          await new Promise<void>((resolve) => this.#proceed = resolve);
        }
        const deadline = this.#armSilenceTimer(silenceMsMax ?? SILENCE_MS_MAX);
        this.sentMs = performance.now();
        this.waitMs = silenceMsMax === HEARTBEAT_SILENCE_MS_MAX ? HEARTBEAT_MS : Infinity;
        const { done, value } = await reader.read().finally(() => this.#deadlines.cancel(deadline));
        this.progressMs = performance.now();
        this.waitMs = Infinity;
        if (done) {
          end = new StreamEnd(`${this.node.url} closed the stream`);
          break;
        }
        const text = decoder.decode(value, { stream: true });
        silenceMsMax ??= text.startsWith(":") ? HEARTBEAT_SILENCE_MS_MAX : SILENCE_MS_MAX;
        for (const event of parser.push(text)) this.#dispatch(event);
      }
    } catch (error) {
      const { signal } = this.#connection;
      end = signal.aborted ? signal.reason : error;
    }
    for (const inbox of this.#inboxes.values()) inbox.close(end);
    this.#finish();
  }

  #dispatch(event: ServerEvent): void {
    const name = event.watch ?? "";
    const inbox = this.#inboxes.get(name) ??
      (event.watch === undefined ? [...this.#inboxes.values()][0] : undefined);
    if (inbox === undefined || inbox.put(event) || this.#inboxes.size === 1) return;
    inbox.close();
    inbox.leave();
  }
}

async function readRejection(response: Response): Promise<PontoonError> {
  return decodeError(await HttpResponse.of(response), false);
}
