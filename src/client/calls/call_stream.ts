// Long-lived duplex `POST /calls` stream that multiplexes batches to one node. It carries calls
// only after the node has responded, because a buffering proxy would hold the request until it
// ends, and only while it passes the latency check of `stream_probe.ts`.

import { type BatchHandle, type BatchReceiver, LineReader } from "./batch_framing.ts";
import { DuplexPost } from "./duplex_post.ts";
import { Progress } from "./progress.ts";
import { StreamProbe } from "./stream_probe.ts";

/** Time limit for the node's first response. */
const OPENING_MS_MAX = 5000;
/**
 * Idle time after which the stream is replaced, since a proxy or NAT may have dropped the
 * connection.
 */
const IDLE_MS_MAX = 10_000;
/** A timeout closes the stream if nothing has been received for this long. */
const SILENCE_MS_MAX = 2000;
/** Batch number of a ping. Other batches count from 1, and the node's greeting has number 0. */
const PING_LINE = -1;
/** A ping is a call that needs no role and no partition, and that every release can answer. */
const PING = `{"line":${PING_LINE},"calls":[["GET","/health/live",1000]]}\n`;

interface SentLine {
  readonly receiver: BatchReceiver;
  left: number;
}

export class CallStream {
  readonly #post: DuplexPost;
  readonly #url: string;
  readonly #probe: StreamProbe | undefined;
  readonly #progress = new Progress();
  readonly #lines = new Map<number, SentLine>();
  /** Batches that wait for the socket to drain, by batch number. */
  readonly #unwritten = new Map<number, string>();
  #lastLine = 0;
  #isFull = false;
  #isRetired = false;
  #isOver = false;
  /** Whether the node has responded. */
  wasAccepted = false;
  /** Whether the stream was given up because it delayed or withheld responses. */
  wasSlow = false;
  /** Time at which data last arrived, or a batch was sent on the idle stream. */
  #aliveMs: number;

  /**
   * Opens the stream. Throws if `authorization` is not a valid header value.
   *
   * @param fetchMs Returns the latency of a separate request. Without it, latency is not checked.
   */
  constructor(
    url: string,
    authorization: string | undefined,
    nowMs: number,
    fetchMs?: () => number,
  ) {
    this.#probe = fetchMs && new StreamProbe(() => this.#ping(), fetchMs);
    this.#url = url;
    this.#aliveMs = nowMs;
    const lines = new LineReader((text) => this.#read(text));
    this.#post = new DuplexPost(url, authorization, {
      received: (bytes) => {
        const nowMs = performance.now();
        if (this.#lines.size > 0) this.#probe?.recordWait(nowMs - this.#aliveMs, nowMs);
        this.#aliveMs = nowMs;
        this.#progress.recordArrival(bytes.length, nowMs);
        lines.push(bytes);
      },
      drained: () => this.#writeOn(),
      ended: (error) => this.#end(error),
    });
  }

  get isReady(): boolean {
    return this.wasAccepted && !this.#isOver && (this.#probe?.hasPassed ?? true);
  }

  /** Whether a batch is waiting for responses. */
  get isBusy(): boolean {
    return this.#lines.size > 0;
  }

  /** Returns whether the stream is usable or may still become usable. */
  isAlive(nowMs: number): boolean {
    const quietMs = nowMs - this.#aliveMs;
    this.wasSlow ||= this.#probe?.hasFailed(nowMs) === true;
    if (this.#isOver || this.wasSlow) return false;
    if (!this.wasAccepted) return quietMs <= OPENING_MS_MAX;
    return this.#lines.size > 0 || quietMs <= IDLE_MS_MAX;
  }

  /** Closes the stream once its pending batches have finished. */
  retire(): void {
    this.#isRetired = true;
    if (this.#lines.size === 0) this.#end();
  }

  carry(line: string, count: number, receiver: BatchReceiver): BatchHandle {
    const number = ++this.#lastLine;
    if (this.#lines.size === 0) {
      this.#post.wake();
      this.#aliveMs = performance.now();
    }
    this.#lines.set(number, { receiver, left: count });
    this.#unwritten.set(number, `{"line":${number},${line}\n`);
    this.#writeOn(this.#isFull);
    return { progress: this.#progress, abandon: (isLate) => this.#abandon(number, isLate) };
  }

  /** Sends a ping. Unlike a call, it does not keep the process alive. */
  #ping(): void {
    if (this.#isOver) return;
    this.#unwritten.set(PING_LINE, PING);
    this.#writeOn(this.#isFull);
  }

  /** Writes queued batches until the socket signals backpressure. */
  #writeOn(isFull = false): void {
    this.#isFull = isFull;
    for (const [number, text] of this.#unwritten) {
      if (this.#isFull) return;
      this.#unwritten.delete(number);
      this.#isFull = !this.#post.write(text);
    }
  }

  #abandon(number: number, isLate: boolean): void {
    this.#unwritten.delete(number);
    const isSilent = isLate && performance.now() - this.#aliveMs > SILENCE_MS_MAX;
    if (!this.#lines.has(number)) return;
    this.#forget(number);
    if (!isSilent) return;
    this.wasSlow = true;
    this.#end(new Error(`${this.#url} stopped responding`));
  }

  #forget(number: number): void {
    this.#lines.delete(number);
    if (this.#lines.size > 0) return;
    this.#post.rest();
    if (this.#isRetired) this.#end();
  }

  #read(text: string): void {
    const { line: number, answers, overloaded } = JSON.parse(text);
    if (!this.wasAccepted) this.#probe?.start(this.#aliveMs);
    else if (number === PING_LINE) this.#probe?.onResponse(this.#aliveMs);
    this.wasAccepted = true;
    const line = this.#lines.get(number);
    if (line === undefined) return;
    line.left -= answers.length;
    if (line.left === 0) this.#forget(number);
    line.receiver.onResponse(answers, text, overloaded);
  }

  /**
   * Closes the stream and fails its pending batches, which may have been applied (invariant:
   * lost-stream-is-unknown).
   */
  #end(error: Error = new Error(`${this.#url} closed the connection`)): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#post.destroy();
    const lines = [...this.#lines.values()];
    this.#lines.clear();
    this.#unwritten.clear();
    for (const { receiver } of lines) receiver.lost(error);
  }

  /** Closes the stream, and resolves when the socket is closed. */
  close(): Promise<void> {
    this.#end();
    return this.#post.closed;
  }
}
