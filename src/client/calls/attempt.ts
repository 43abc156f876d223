// Sends one HTTP request to one node with a deadline. Retries are handled in `call_executor.ts`.

import { concatChunks } from "./batch_framing.ts";
import type { DeadlineTimer } from "./deadline_timer.ts";
import { type AttemptLimits, extendDeadline, Progress } from "./progress.ts";
import type { CallResponse } from "./retry_policy.ts";

/** Size up to which a body is read in one call, which is faster. TCP sends it in one flight. */
const WHOLE_BODY_BYTES_MAX = 8 * 1024;

const decoder = new TextDecoder();

export interface AttemptInit {
  readonly method: string;
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array<ArrayBuffer> | undefined;
  readonly limits: AttemptLimits;
  /** Caller's signal, which aborts the attempt. */
  readonly signal: AbortSignal | undefined;
}

/** Error for an attempt that exceeded its deadline. */
export class AttemptTimeout extends Error {
  override readonly name = "AttemptTimeout";

  constructor(message = "the attempt timed out") {
    super(message);
  }
}

function explainTimeout({ receivedBytes }: Progress): AttemptTimeout {
  if (receivedBytes === 0) return new AttemptTimeout();
  return new AttemptTimeout(`the attempt timed out after ${receivedBytes} bytes of the response`);
}

/** Returns whether a successful response is a page, which the SDK never requests. */
function isSignInPage({ ok, headers }: Response): boolean {
  return ok && headers.get("content-type")?.startsWith("text/html") === true &&
    !headers.has("pontoon-partition");
}

/** Response to a call that was sent as a separate HTTP request. */
export class HttpResponse implements CallResponse {
  readonly status: number;
  readonly text: string;
  readonly #headers: Headers;
  #document: unknown;

  private constructor({ status, headers }: Response, text: string) {
    this.status = status;
    this.text = text;
    this.#headers = headers;
  }

  /** Reads the entire response body, and records its arrival in `progress`. */
  static async of(response: Response, progress?: Progress): Promise<HttpResponse> {
    progress?.recordArrival(0);
    const isShort = Number(response.headers.get("content-length") ?? NaN) <= WHOLE_BODY_BYTES_MAX;
    // Some implementations of `fetch`, such as React Native's, have no web streams.
    const reader = isShort || progress === undefined ? undefined : response.body?.getReader?.();
    if (reader === undefined) return new HttpResponse(response, await response.text());
    const chunks: Uint8Array[] = [];
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      progress!.recordArrival(read.value.length);
      chunks.push(read.value);
    }
    return new HttpResponse(response, decoder.decode(concatChunks(chunks)));
  }

  get document(): unknown {
    return this.#document ??= JSON.parse(this.text);
  }

  get applied(): number {
    const headers = this.#headers;
    return Number(headers.get("pontoon-applied") ?? headers.get("pontoon-applied-at") ?? 0);
  }

  get retryAfterMs(): number {
    const seconds = Number(this.#headers.get("retry-after") ?? 0);
    return seconds > 0 ? seconds * 1000 : 0;
  }
}

/**
 * Sends the request and reads the response. If no complete response arrives, rejects with
 * `AttemptTimeout`, the abort reason of the signal or of `controller`, or the connection error.
 */
export async function attempt(
  fetcher: typeof fetch,
  deadlines: DeadlineTimer,
  url: string,
  { method, headers, body, limits, signal }: AttemptInit,
  progress: Progress = new Progress(),
  controller: AbortController = new AbortController(),
): Promise<CallResponse> {
  let { deadlineMs } = limits;
  const check = () => {
    if (signal?.aborted) return controller.abort(signal.reason);
    const extendedMs = extendDeadline(limits, progress.lastMs);
    if (extendedMs <= deadlineMs) return controller.abort(explainTimeout(progress));
    cancel();
    cancel = deadlines.limit(deadlineMs = extendedMs, signal, check);
  };
  let cancel = deadlines.limit(deadlineMs, signal, check);
  if (signal?.aborted) check();
  try {
    const response = await fetcher(url, { method, headers, body, signal: controller.signal });
    if (isSignInPage(response)) {
      response.body?.cancel().catch(() => {});
      throw new Error("a web page came instead, such as a sign-in page: is it a Pontoon node?");
    }
    return await HttpResponse.of(response, progress);
  } catch (error) {
    // Runtimes differ in what an aborted `fetch` throws, so throw the signal's reason instead.
    throw controller.signal.aborted ? controller.signal.reason : error;
  } finally {
    cancel();
  }
}
