// The requests that an outbox sends home, with the proxy's own token. Every request is fenced to one
// cluster. A failure that says nothing about the request's content throws `Pause`.

import { encodeBase64Url } from "../../base/base64url.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { encodeOrder, type OrderKind, ORDERS } from "../../base/outbox_keys.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Forwarder } from "../home/forwarder.ts";
import { FollowError, toFollowError } from "../home/problems.ts";
import type { Upstream } from "../home/upstream.ts";

/** Time for one request. The forwarder notices a silent line much sooner. */
export const REQUEST_MS_MAX = 120_000;

/** The errors that a transaction's content can cause. */
const CONTENT_CODES = [
  "not-a-number",
  "wrong-type",
  "out-of-range",
  "long-value",
  "value-too-large",
  "txn-too-large",
  "read-too-large",
  "invalid-body",
  "invalid-json",
  "forbidden",
];

/** A reason to try again later, which is no verdict on any entry. */
export class Pause extends Error {
  override name = "Pause";
  /** A word of `outbox_keys.ts`, or home's error code. */
  readonly problem: string;
  /** What an operator's order must name. Undefined if no order can end the pause. */
  readonly incident: string | undefined;
  /** Whether the request that has failed may have been applied. */
  readonly isUnanswered: boolean;

  constructor(
    problem: string,
    message: string,
    { incident, isUnanswered = false }: { incident?: string; isUnanswered?: boolean } = {},
  ) {
    super(message);
    this.problem = problem;
    this.incident = incident;
    this.isUnanswered = isUnanswered;
  }
}

export interface GetResult {
  readonly revision: number;
  readonly record?: {
    readonly value?: unknown;
    readonly encoding?: "base64";
    readonly contentType: string;
    readonly createRevision: number;
    readonly long?: true;
  } | null;
}

export interface TxnResponse {
  readonly succeeded: boolean;
  readonly results: readonly GetResult[];
  /** The JSON source of the response. */
  readonly text: string;
}

/** An error that a transaction's content may have caused. Nothing was applied. */
export interface Refusal {
  /** One of `CONTENT_CODES`, or "gateway-limit". */
  readonly code: string;
  readonly detail: string;
  /** Index of the operation that has failed. */
  readonly operation?: number | undefined;
}

export interface HomeClientDeps {
  readonly upstream: Upstream;
  readonly forwarder: Forwarder;
  readonly clock: Clock;
  readonly stopping: AbortSignal;
}

export class HomeClient {
  /** The only cluster that serves the requests, as `identify` has found it. */
  clusterId = "";
  readonly #deps: HomeClientDeps;

  constructor(deps: HomeClientDeps) {
    this.#deps = deps;
  }

  /** Adopts the cluster that the proxy follows. It sends a request only if none is known yet. */
  async identify(): Promise<void> {
    const { upstream } = this.#deps;
    if (upstream.clusterId === undefined) {
      const verified = await Promise.resolve(upstream.connect()).catch(toFollowError);
      const home = verified instanceof FollowError ? verified : verified.home;
      if (home instanceof FollowError) throw new Pause(home.problem, home.message);
    }
    this.clusterId = upstream.clusterId!;
  }

  /** Sends a transaction. A response beyond `sizeBytesMax` counts as `read-too-large`. */
  attempt(txn: object, sizeBytesMax = Infinity): Promise<TxnResponse | Refusal> {
    return this.#send<TxnResponse>("/txn", "succeeded", JSON.stringify(txn), sizeBytesMax);
  }

  /** Sends a transaction that has only keys of the outbox itself. */
  async commit(txn: object): Promise<TxnResponse> {
    return requireSuccess(await this.attempt(txn));
  }

  async countKeys(prefix: string): Promise<number> {
    const target = `/keys?prefix64=${encodeBase64Url(prefix)}&countOnly`;
    return requireSuccess(await this.#send<{ count: number }>(target, "count")).count;
  }

  /**
   * Returns the order at `key` that ends `pause`, and throws `pause` if there is none. The order is
   * deleted first, so that it cannot apply twice.
   */
  async takeOrder(key: string, pause: Pause): Promise<OrderKind> {
    const [{ revision, record }] = (await this.commit({ then: [{ op: "get", key }] })).results;
    const kind = ORDERS[pause.problem]?.find((one) =>
      record?.value === encodeOrder(pause.incident!, one)
    );
    const deletion = { if: [{ key, revision }], then: [{ op: "delete", key }] };
    if (kind === undefined || !(await this.commit(deletion)).succeeded) throw pause;
    return kind;
  }

  /** Returns the document of a response with the status 200 and the given `field`. */
  async #send<Success>(
    target: string,
    field: keyof Success & string,
    body?: string,
    sizeBytesMax = Infinity,
  ): Promise<Success | Refusal> {
    const { upstream, forwarder, clock, stopping } = this.#deps;
    const request = new AbortController();
    const abort = () => request.abort(new Error("the request took too long"));
    const timer = clock.setTimer(REQUEST_MS_MAX, abort);
    stopping.addEventListener("abort", abort);
    try {
      if (stopping.aborted) abort();
      const response = await forwarder.send({
        method: body === undefined ? "GET" : "POST",
        target,
        headers: new Headers({ ...upstream.credentials, "content-type": "application/json" }),
        body: body === undefined ? undefined : utf8Bytes(body),
        signal: request.signal,
        isRead: body === undefined,
        clusterId: this.clusterId,
      });
      if (!(response instanceof Response)) {
        const isUnanswered = response.outcome === "unknown";
        const problem = upstream.outage?.problem ?? "unreachable";
        throw new Pause(problem, response.detail, { isUnanswered });
      }
      const text = await readUpTo(response, sizeBytesMax);
      if (text === undefined) return { code: "read-too-large", detail: "The values are too large" };
      const document = JSON.parse(text);
      if (response.status === 200 && field in document) return { ...document, text };
      const { code = "unreachable", detail = `status ${response.status}`, outcome } = document;
      if (document.gateway) return { code: "gateway-limit", detail };
      if (CONTENT_CODES.includes(code)) return document;
      const problem = code === "unauthorized" ? "refused" : code;
      throw new Pause(problem, detail, { isUnanswered: outcome !== "none" });
    } catch (error) {
      if (error instanceof Pause) throw error;
      throw new Pause("unreachable", toFollowError(error).message, { isUnanswered: true });
    } finally {
      timer.cancel();
      stopping.removeEventListener("abort", abort);
    }
  }
}

function requireSuccess<Success extends object>(result: Success | Refusal): Success {
  if (!("code" in result)) return result;
  throw new Pause(result.code === "forbidden" ? "refused" : result.code, result.detail);
}

/** Returns the body as text, or cancels it and returns undefined if it is too large. */
async function readUpTo({ body }: Response, sizeBytesMax: number): Promise<string | undefined> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const chunk of body ?? []) {
    if ((sizeBytesMax -= chunk.length) < 0) return undefined;
    text += decoder.decode(chunk, { stream: true });
  }
  return text;
}
