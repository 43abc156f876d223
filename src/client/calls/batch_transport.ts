// Transport for batches of calls. Uses one long-lived duplex request per node if the runtime has
// sockets and the node has accepted the stream. Otherwise each batch is a separate `POST /calls`.

import { HttpResponse } from "./attempt.ts";
import { type BatchHandle, type BatchReceiver, LineReader } from "./batch_framing.ts";
import { CallStream } from "./call_stream.ts";
import { canStream } from "./duplex_post.ts";

export interface BatchTransportDeps {
  readonly fetch: typeof fetch;
  /**
   * Whether `fetch` is the runtime's own. A custom `fetch` must see all traffic, so it disables
   * streams.
   */
  readonly isPlain: boolean;
  /** Returns the `Authorization` header, if a bearer token is configured. */
  authorization(): string | undefined;
}

/** Number of batches sent to a node before a stream is opened. Most short scripts send no more. */
const BATCHES_BEFORE_STREAM = 2;
/** Delay before opening another stream, after one failed to open or the bearer token changed. */
const RETRY_MS = 60_000;

/** Stream state for one node. */
interface NodeStreamState {
  lines: number;
  open: CallStream | undefined;
  /** `Authorization` header with which the stream was opened. */
  authorization: string | undefined;
  retryAtMs: number;
}

export class BatchTransport {
  readonly #deps: BatchTransportDeps;
  readonly #streams = new Map<string, NodeStreamState>();
  readonly #mayOpen: boolean;

  constructor(parts: BatchTransportDeps) {
    this.#deps = parts;
    this.#mayOpen = parts.isPlain && canStream();
  }

  /**
   * Sends a batch of `count` calls. `line` is the JSON body of `POST /calls` without its opening
   * brace.
   */
  send(url: string, line: string, count: number, receiver: BatchReceiver): BatchHandle {
    const open = this.#mayOpen ? this.#openTo(url) : undefined;
    return open?.carry(line, count, receiver) ?? this.#request(url, line, count, receiver);
  }

  /**
   * Returns the node's stream if it is ready. Otherwise may start to open one for later batches.
   */
  #openTo(url: string): CallStream | undefined {
    const nowMs = performance.now();
    const authorization = this.#deps.authorization();
    let way = this.#streams.get(url);
    if (way === undefined) {
      way = { lines: 0, open: undefined, authorization, retryAtMs: 0 };
      this.#streams.set(url, way);
    }
    const { open } = way;
    if (open !== undefined && !(open.isAlive(nowMs) && way.authorization === authorization)) {
      if (!open.wasReady || way.authorization !== authorization) way.retryAtMs = nowMs + RETRY_MS;
      open.retire();
      way.open = undefined;
    }
    if (way.open === undefined && ++way.lines > BATCHES_BEFORE_STREAM && nowMs >= way.retryAtMs) {
      way.authorization = authorization;
      try {
        way.open = new CallStream(`${url}/calls`, authorization, nowMs);
      } catch {
        // The token may be an invalid header value, for example. The `fetch` fallback reports the
        // error.
        way.retryAtMs = nowMs + RETRY_MS;
      }
    }
    return way.open?.isReady ? way.open : undefined;
  }

  #request(url: string, line: string, count: number, receiver: BatchReceiver): BatchHandle {
    const controller = new AbortController();
    let left = count;
    const run = async () => {
      const response = await this.#deps.fetch(`${url}/calls`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: `{${line}`,
        signal: controller.signal,
      });
      if (response.status !== 200) return receiver.refused(await HttpResponse.of(response));
      const lines = new LineReader((text) => {
        const { answers } = JSON.parse(text);
        left -= answers.length;
        receiver.answered(answers, text);
      });
      // Process responses as they arrive, so that a slow call does not block the others.
      const reader = response.body!.getReader();
      for (;;) {
        const { done, value } = await reader.read();
        if (done) break;
        lines.push(value);
      }
      if (left > 0) {
        receiver.lost(new Error(`${url} closed the response before all calls had a result`));
      }
    };
    run().catch((error) => receiver.lost(error));
    return {
      abandon: () => {
        if (left > 0) controller.abort();
      },
    };
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#streams.values(), ({ open }) => open?.close()));
  }
}
