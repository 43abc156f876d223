// The connections to one of home's addresses. A pool is not used again after a failure, because a
// router that has forgotten a connection need not reset it.

import type { Clock, HttpClient, HttpPool } from "../../platform/ports.ts";
import { describeForeign, isOwnProblem } from "./node_responses.ts";
import { decodeRejection, FollowError, SilenceError } from "./problems.ts";

/** The content types of a node's responses to the proxy's own requests. */
const OWN_TYPE = /^(?:application\/(?:problem\+)?json|text\/event-stream)/;

export interface OwnRequest {
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Time without a byte after which the request fails with `SilenceError`. */
  readonly silenceMsMax: number;
  /** Further time for which home may hold back the head of its response. */
  readonly waitMs?: number;
  readonly signal: AbortSignal;
  /** Callback for the arrival of that head. */
  onHead?(): void;
}

export class UpstreamPool {
  readonly url: string;
  /** Time at which a byte last arrived for one of the proxy's own requests. */
  heardMs = -Infinity;
  readonly #clock: Clock;
  readonly #client: HttpClient;
  /** The proxy's own requests prefer HTTP/2, whose compressed headers save idle traffic. */
  #own: HttpPool | undefined;
  /** Each forwarded request has its own connection, so that it waits behind no large response. */
  #forwarding: HttpPool | undefined;
  #isClosed = false;

  constructor(url: string, client: HttpClient, clock: Clock) {
    this.url = url;
    this.#client = client;
    this.#clock = clock;
  }

  /** Sends a caller's request. */
  readonly forward: HttpPool["send"] = (target, request) =>
    this.#send(this.#forwarding ??= this.#client.openPool(false), target, request);

  /** Sends a GET of the proxy itself, and returns the body. Rejects unless the status is 200. */
  async get(
    { target, headers, silenceMsMax, waitMs = 0, signal, onHead }: OwnRequest,
  ): Promise<string> {
    signal.throwIfAborted();
    const request = new AbortController();
    const abort = () => request.abort(signal.reason);
    const expire = () => request.abort(new SilenceError(this.url));
    let timer = this.#clock.setTimer(waitMs + silenceMsMax, expire);
    const hear = () => {
      this.heardMs = this.#clock.monotonicMs();
      timer.cancel();
      timer = this.#clock.setTimer(silenceMsMax, expire);
    };
    signal.addEventListener("abort", abort);
    try {
      const init = { method: "GET", headers: new Headers(headers), signal: request.signal };
      const response = await this.#send(this.#own ??= this.#client.openPool(true), target, init);
      const type = response.headers.get("content-type");
      const rejectForeign = () =>
        new FollowError("unreachable", describeForeign(this.url, response));
      if (type !== null && !OWN_TYPE.test(type)) {
        response.body?.cancel().catch(() => {});
        throw rejectForeign();
      }
      onHead?.();
      hear();
      const decoder = new TextDecoder();
      let text = "";
      for await (const chunk of response.body ?? []) {
        hear();
        text += decoder.decode(chunk, { stream: true });
      }
      if (response.status === 200) return text;
      throw isOwnProblem(text) ? decodeRejection(text) : rejectForeign();
    } catch (error) {
      throw request.signal.aborted ? request.signal.reason : error;
    } finally {
      timer.cancel();
      signal.removeEventListener("abort", abort);
    }
  }

  /** Closes the connections. The requests in flight continue. */
  close(): void {
    this.#isClosed = true;
    this.#own?.close();
    this.#forwarding?.close();
    this.#own = this.#forwarding = undefined;
  }

  #send(pool: HttpPool, ...[target, request]: Parameters<HttpPool["send"]>): Promise<Response> {
    const response = pool.send(this.url + target, request);
    // The pool was closed between its choice and this request, which had to open a pool.
    return this.#isClosed ? response.finally(() => this.close()) : response;
  }
}
