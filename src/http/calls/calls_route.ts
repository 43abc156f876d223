// Handles `POST /calls`, the SDK's multiplexed batch protocol over NDJSON.
//
// Each request line is a batch of calls, and each response line carries results of one batch as
// they complete. A request with `Content-Length` holds a single batch. Without it, the request is a
// full-duplex stream that stays open for further batches.
//
// Backpressure: the node stops reading while the client has too many unread results or unfinished
// batches.

import {
  CALLS_LINE_SIZE_BYTES_MAX,
  CALLS_OPEN_LENGTH_MAX,
  CALLS_UNREAD_LENGTH_MAX,
} from "../../base/limits.ts";
import type { StreamedResponse } from "../../node/api/response_budget.ts";
import { errorResponse, problem, RequestError } from "../problem.ts";
import { RequestHeaders, requireJson } from "../request_headers.ts";
import { parseQuery } from "../request_key.ts";
import type { RouteHost } from "../route.ts";
import type { RouteContext } from "../route_context.ts";
import type { CallDeps } from "./call.ts";
import { CallBatch } from "./call_batch.ts";
import { TimeSlices } from "../../node/api/time_slices.ts";
import { checkDepth, checkValueCount, mayHaveTooManyValues } from "../json/document.ts";
import { utf8Bytes } from "../../base/bytes.ts";

const LINES_TYPE: ResponseInit = { headers: { "content-type": "application/x-ndjson" } };
/** First response line of a stream. It shows the client that no proxy is buffering the response. */
const GREETING = '{"line":0,"answers":[]}\n';
/** Age at which an unfinished batch counts as stalled. */
const STALLED_AFTER_MS = 250;
/** Fixed overhead charged per batch, in addition to its length. */
const LINE_LENGTH_MIN = 1024;
/** Memory of the buffers that read a stream, and of a line that has arrived in part. */
const READER_BYTES = 192 * 1024;

/** Handles `POST /calls`. Rejects with `RequestError`. */
export async function handleCalls(
  request: Request,
  host: RouteHost,
  { query, gate, client }: RouteContext,
): Promise<Response> {
  try {
    parseQuery(query, []);
    const headers = new RequestHeaders(request.headers);
    requireJson(headers);
    const { contentLength } = headers;
    const exchange = new Exchange({ host, gate: gate!, request, client });
    if (contentLength === null) return exchange.open();
    const body = await host.bodies.read(request, contentLength, CALLS_LINE_SIZE_BYTES_MAX);
    return await exchange.respond(new TextDecoder().decode(body));
  } catch (error) {
    const rejection = error instanceof RequestError ? gate!.countMalformed() : undefined;
    if (rejection === undefined) throw error;
    return rejection;
  }
}

function checkLineLength(line: string): void {
  if (line.length <= CALLS_LINE_SIZE_BYTES_MAX) return;
  throw new RequestError(
    "value-too-large",
    `A line of calls exceeds the limit of ${CALLS_LINE_SIZE_BYTES_MAX} bytes`,
  );
}

class Exchange {
  readonly #deps: CallDeps;
  #out: StreamedResponse | undefined;
  /** Response lines that the client has not read yet, and their total length. */
  readonly #texts: string[] = [];
  #length = 0;
  /** Long results that have not been serialized yet, and the total length of their data. */
  readonly #deferred: { readonly length: number; finish(): void | Promise<void> }[] = [];
  #deferredLength = 0;
  /** One slice for all deferred results, because the queue can run empty many times in a turn. */
  readonly #serializerSlices: TimeSlices;
  /** Unfinished batches, oldest first, and their total length. */
  readonly #open = new Set<{ readonly sinceMs: number }>();
  #openLength = 0;
  /** Whether the request body has ended. */
  #isLast = false;
  #isOver = false;
  /** Aborts when the request or response breaks. The server's signal misses that on a stream. */
  readonly #broken = new AbortController();
  #signal: AbortSignal | undefined;
  /** Callbacks that wake the request reader, the serializer and the response writer. */
  #wake = () => {};
  #wakeSerializer = () => {};
  #wakeWriter = () => {};
  /** Cancels reading of the request body. */
  #stop = () => {};

  constructor(deps: CallDeps) {
    this.#deps = deps;
    this.#serializerSlices = new TimeSlices(deps.host.clock);
  }

  /**
   * Executes a single batch. The response is streamed unless all results are flushed together.
   * Rejects with `RequestError`.
   */
  respond(line: string): Promise<Response> {
    this.#isLast = true;
    return new Promise((resolve, reject) => {
      this.#begin(line, new TimeSlices(this.#deps.host.clock), (text, isLast) => {
        if (this.#out !== undefined) return this.#writeLine(text);
        const response = new Response(isLast ? this.#toBody(text) : this.#stream(), LINES_TYPE);
        // Behind a TCP load balancer, only a new connection can reach another node.
        if (this.#deps.host.service.isCutOff) response.headers.set("connection", "close");
        resolve(response);
        if (!isLast) this.#writeLine(text);
      }).catch(reject);
    });
  }

  #toBody(text: string): BodyInit {
    const { client, host: { responseBudget } } = this.#deps;
    const isWhole = responseBudget.maySendWhole(client, text.length);
    return isWhole ? text : responseBudget.open(client).streamWhole(text);
  }

  /** Executes batches until the client ends the request or the node stops. */
  open(): Response {
    const { connections } = this.#deps.host.responseBudget;
    if (!connections.fits("callStreams", READER_BYTES)) {
      const detail = "Cannot open the stream: too many are open. Send batches with Content-Length";
      return problem("overloaded", detail, { headers: { connection: "close" } });
    }
    const stream = this.#stream();
    this.#writeLine(GREETING);
    connections.count("callStreams", READER_BYTES);
    this.#read(this.#deps.request.body?.getReader())
      .finally(() => connections.count("callStreams", -READER_BYTES));
    return new Response(stream, LINES_TYPE);
  }

  #stream(): ReadableStream<Uint8Array> {
    this.#out = this.#deps.host.responseBudget.open(this.#deps.client);
    this.#out.countAs("callStreams");
    this.#out.signal.addEventListener("abort", () => {
      this.#isOver = true;
      this.#texts.length = 0;
      this.#broken.abort();
      this.#stop();
      this.#wake();
      this.#wakeSerializer();
      this.#wakeWriter();
    });
    return this.#out.stream({ next: () => this.#next() }, undefined, false);
  }

  async #next(): Promise<IteratorResult<string, void>> {
    while (this.#texts.length === 0) {
      if (this.#isOver || (this.#isLast && this.#openLength === 0)) {
        return { done: true, value: undefined };
      }
      await new Promise<void>((resolve) => this.#wakeWriter = resolve);
    }
    const value = this.#texts.shift()!;
    this.#length -= value.length;
    this.#out!.hold(this.#length);
    this.#wake();
    this.#wakeSerializer();
    return { done: false, value };
  }

  /** Length of the results that may be unread, which is a single line once the budget is spent. */
  get #unreadLengthMax(): number {
    const { buffers } = this.#deps.host.responseBudget;
    return buffers.measureFreeBytes("responses") > 0 ? CALLS_UNREAD_LENGTH_MAX : 1;
  }

  /** Whether the client has to read results before more calls start. */
  get #isBackedUp(): boolean {
    // Reach: CALLS_UNREAD_LENGTH_MAX
    return this.#length + this.#deferredLength >= this.#unreadLengthMax;
  }

  readonly #defer = (length: number, finish: () => void | Promise<void>): void => {
    this.#deferredLength += length;
    if (this.#deferred.push({ length, finish }) === 1) void this.#serializeDeferred();
  };

  /** Serializes the deferred results in time slices, as fast as the client reads them. */
  async #serializeDeferred(): Promise<void> {
    const slices = this.#serializerSlices;
    while (this.#deferred.length > 0) {
      if (slices.isOver) await slices.rest();
      while (!this.#isOver && this.#length >= this.#unreadLengthMax) {
        await new Promise<void>((resolve) => this.#wakeSerializer = resolve);
      }
      const [{ length, finish }] = this.#deferred;
      const finishing = finish();
      if (finishing !== undefined) await finishing;
      this.#deferred.shift();
      this.#deferredLength -= length;
      this.#wake();
    }
  }

  async #read(reader: ReadableStreamDefaultReader<Uint8Array> | undefined): Promise<void> {
    this.#stop = () => void reader?.cancel().catch(() => {});
    const forget = this.#deps.host.service.onStopping(this.#stop);
    const decoder = new TextDecoder();
    const { bodies, clock, log } = this.#deps.host;
    const say = (text: string) => this.#writeLine(text);
    let rest = "";
    try {
      while (reader !== undefined) {
        await this.#waitForCapacity();
        if (this.#isOver) break;
        // The calls in flight go on if the server has cut the body, but not if the client has left.
        const chunk = await reader.read().catch(() => {
          if (!bodies.mayBeCutByServer) this.#broken.abort();
        });
        if (chunk === undefined) rest = "";
        if (chunk === undefined || chunk.done) break;
        const lines = decoder.decode(chunk.value, { stream: true }).split("\n");
        lines[0] = rest + lines[0];
        rest = lines.pop()!;
        const slices = new TimeSlices(clock);
        for (const line of lines) {
          if (slices.isOver) await slices.rest();
          await this.#begin(line, slices, say);
        }
        checkLineLength(rest);
      }
      if (rest !== "") await this.#begin(rest, new TimeSlices(clock), say);
    } catch (error) {
      // Report the error and stop reading. Calls after this line get no result.
      const response = errorResponse(error, "POST", log);
      if (error instanceof RequestError) {
        this.#deps.gate.countMalformed();
        say(`{"line":0,"answers":[],"error":${await response.text()}}\n`);
      }
    }
    forget();
    this.#stop();
    this.#isLast = true;
    this.#wakeWriter();
  }

  /** Resolves when backpressure allows more of the request to be read. */
  async #waitForCapacity(): Promise<void> {
    while (
      !this.#isOver &&
      (this.#openLength >= CALLS_OPEN_LENGTH_MAX || this.#isBackedUp)
    ) {
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  readonly #getSignal = (): AbortSignal =>
    this.#signal ??= AbortSignal.any([this.#deps.client.signal, this.#broken.signal]);

  readonly #isStalled = (nowMs: number): boolean => {
    const [oldest] = this.#open;
    return oldest !== undefined && nowMs - oldest.sinceMs > STALLED_AFTER_MS;
  };

  /** Starts all calls of a batch. Rejects with `RequestError` if the batch is malformed. */
  async #begin(
    text: string,
    slices: TimeSlices,
    write: (text: string, isLast: boolean) => void,
  ): Promise<void> {
    checkLineLength(text);
    if (mayHaveTooManyValues(text.length)) await checkValueCount(utf8Bytes(text), slices);
    let document: unknown;
    try {
      document = JSON.parse(text);
    } catch (cause) {
      throw new RequestError("invalid-json", `The body is not JSON: ${(cause as Error).message}`);
    }
    checkDepth(document);
    const length = LINE_LENGTH_MIN + text.length;
    const open = { sinceMs: this.#deps.host.clock.monotonicMs() };
    const line = new CallBatch({
      ...this.#deps,
      getSignal: this.#getSignal,
      isHeldUp: this.#isStalled,
      defer: this.#defer,
      write: (text, isLast) => {
        if (isLast) {
          this.#open.delete(open);
          this.#openLength -= length;
        }
        this.#wake();
        write(text, isLast);
      },
    }, document);
    this.#openLength += length;
    this.#open.add(open);
    while (!this.#isOver && line.beginSome(slices)) {
      await slices.rest();
      while (!this.#isOver && (this.#isBackedUp || line.isSaturated)) {
        await new Promise<void>((resolve) => this.#wake = resolve);
      }
    }
  }

  #writeLine(text: string): void {
    if (this.#isOver) return;
    this.#texts.push(text);
    this.#length += text.length;
    this.#out!.hold(this.#length);
    this.#wakeWriter();
  }
}
