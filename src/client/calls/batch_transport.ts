// Transport for batches of calls. Uses one long-lived duplex request per node if the runtime has
// sockets, the connection is direct and the stream is prompt. Otherwise each batch is a separate
// `POST /calls`, sent with `fetch`.

import { BATCHES_BEFORE_STREAM } from "../limits.ts";
import { HttpResponse } from "./attempt.ts";
import { type BatchHandle, type BatchReceiver, LineReader } from "./batch_framing.ts";
import { CallStream } from "./call_stream.ts";
import { canStream } from "./duplex_post.ts";
import { isFetchDirect } from "./fetch_route.ts";
import { Progress } from "./progress.ts";

export interface BatchTransportDeps {
  readonly fetch: typeof fetch;
  /**
   * Whether `fetch` is the runtime's own. A custom `fetch` must see all traffic, so it disables
   * streams.
   */
  readonly isPlain: boolean;
  /** Returns whether a member advertises the URL. Any other address may be a reverse proxy. */
  isMember(url: string): boolean;
  /** Returns the `Authorization` header, if a bearer token is configured. */
  authorization(): string | undefined;
}

/** Delay before opening another stream, after one could not be opened or the token changed. */
const RETRY_MS = 60_000;
/**
 * The same delay after the first slow stream, whose node may only have been busy. It doubles with
 * each slow stream, up to `RETRY_MS`, and starts anew once no stream has been slow for that long.
 */
const SLOW_RETRY_MS = 2000;

/** Stream state for one node. */
interface NodeStreamState {
  lines: number;
  open: CallStream | undefined;
  /** `Authorization` header with which the stream was opened. */
  authorization: string | undefined;
  /** Global `fetch` at the time when the stream was opened. */
  fetch: typeof fetch;
  retryAtMs: number;
  slowRetryMs: number;
  /** Shortest time until the response to a separate request started. */
  fetchMs: number;
}

export class BatchTransport {
  readonly #deps: BatchTransportDeps;
  readonly #streams = new Map<string, NodeStreamState>();
  readonly #mayOpen: boolean;

  constructor(deps: BatchTransportDeps) {
    this.#deps = deps;
    this.#mayOpen = deps.isPlain && canStream();
  }

  /**
   * Sends a batch of `count` calls. `line` is the JSON body of `POST /calls` without its opening
   * brace. An urgent batch avoids a busy stream, which the node may have stopped reading.
   */
  send(
    url: string,
    line: string,
    count: number,
    receiver: BatchReceiver,
    isUrgent = false,
  ): BatchHandle {
    const open = this.#mayOpen ? this.#openTo(url) : undefined;
    return open === undefined || isUrgent && open.isBusy
      ? this.#request(url, line, count, receiver)
      : open.carry(line, count, receiver);
  }

  /**
   * Returns the node's stream if it is ready. Otherwise may start to open one for later batches.
   */
  #openTo(url: string): CallStream | undefined {
    const nowMs = performance.now();
    const authorization = this.#deps.authorization();
    let way = this.#streams.get(url);
    if (way === undefined) {
      const times = { retryAtMs: 0, slowRetryMs: SLOW_RETRY_MS, fetchMs: Infinity };
      this.#streams.set(url, way = { lines: 0, open: undefined, authorization, fetch, ...times });
    }
    const { open } = way;
    const isCurrent = way.authorization === authorization && way.fetch === fetch;
    if (open !== undefined && !(open.isAlive(nowMs) && isCurrent)) {
      if (!open.wasAccepted || way.authorization !== authorization) {
        way.retryAtMs = nowMs + RETRY_MS;
      } else if (open.wasSlow) {
        if (nowMs - way.retryAtMs > RETRY_MS) way.slowRetryMs = SLOW_RETRY_MS;
        way.retryAtMs = nowMs + way.slowRetryMs;
        way.slowRetryMs = Math.min(RETRY_MS, 2 * way.slowRetryMs);
      }
      open.retire();
      way.open = undefined;
    }
    if (way.open === undefined && ++way.lines > BATCHES_BEFORE_STREAM && nowMs >= way.retryAtMs) {
      way.authorization = authorization;
      way.fetch = fetch;
      way.open = this.#tryOpen(url, way, nowMs);
      if (way.open === undefined) way.retryAtMs = nowMs + RETRY_MS;
    }
    return way.open?.isReady ? way.open : undefined;
  }

  #tryOpen(url: string, way: NodeStreamState, nowMs: number): CallStream | undefined {
    try {
      if (!this.#deps.isMember(url) || !isFetchDirect(url)) return undefined;
      const fetchMs = () => way.fetchMs < Infinity ? way.fetchMs : 0;
      return new CallStream(`${url}/calls`, way.authorization, nowMs, fetchMs);
    } catch {
      // The token may be an invalid header value, for example. The `fetch` fallback reports that.
      return undefined;
    }
  }

  #request(url: string, line: string, count: number, receiver: BatchReceiver): BatchHandle {
    const controller = new AbortController();
    const progress = new Progress();
    let left = count;
    const run = async () => {
      const sentMs = performance.now();
      const response = await this.#deps.fetch(`${url}/calls`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: `{${line}`,
        signal: controller.signal,
      });
      if (response.status !== 200) return receiver.refused(await HttpResponse.of(response));
      const way = this.#streams.get(url);
      if (way !== undefined) way.fetchMs = Math.min(way.fetchMs, performance.now() - sentMs);
      const lines = new LineReader((text) => {
        const { answers, overloaded } = JSON.parse(text);
        left -= answers.length;
        receiver.onResponse(answers, text, overloaded);
      });
      // Process responses as they arrive, so that a slow call does not block the others.
      const reader = response.body!.getReader();
      for (;;) {
        const { done, value } = await reader.read();
        if (done) break;
        progress.recordArrival(value.length);
        lines.push(value);
      }
      if (left > 0) {
        receiver.lost(new Error(`${url} closed the response before all calls had a result`));
      }
    };
    run().catch((error) => receiver.lost(error));
    return {
      progress,
      abandon: () => {
        if (left > 0) controller.abort();
      },
    };
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#streams.values(), ({ open }) => open?.close()));
  }
}
