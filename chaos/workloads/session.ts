// Sends the HTTP requests of one call and classifies their outcome (see "Request outcomes" in
// `docs/reference/guarantees.md`).
//
// 421, 429, 503 and a failure to connect mean not applied. For a write, any other 5xx status or
// network error means unknown. The call stays unknown unless a retry with the same idempotency key
// gets a definite response (invariant: outcome-per-call).

import type { Json } from "../../checker/mod.ts";
import { ContractError } from "../systems/api_probe.ts";
import type { SendRpc, SystemNode } from "../types.ts";
import { decodeStatements } from "../base/statements.ts";
import { sleep } from "../base/sleep.ts";

/** An HTTP request that can be sent to any node. */
export interface Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Path, including the query string. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** True if the request is read-only, so that a missing response counts as a definite failure. */
  readonly reads: boolean;
  /** Statuses that are definite results. */
  readonly decided: readonly number[];
}

/** Outcome of one request, or of several attempts under one idempotency key. */
export type RequestResult = Decided | {
  readonly kind: "refused" | "unknown";
  readonly error: string;
};

export interface Decided {
  readonly kind: "decided";
  readonly status: number;
  readonly body: Readonly<Record<string, Json>>;
  readonly applied?: number;
  readonly partition?: string;
}

/**
 * Client without connection pooling. When a pooled connection is reset, Deno's `fetch` silently
 * resends the request, which can apply a write twice.
 */
export const UNPOOLED_CLIENT = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });

/** Default deadline of a request at the server, and time after which the client aborts it. */
export const SERVER_TIMEOUT_MS = 2000;
export const CLIENT_TIMEOUT_MS = 3000;

/** Statuses with which a node says that it has not applied a request. */
export const REFUSED: readonly number[] = [421, 429, 503];
const PAUSE_MS = 40;
const PAUSE_MS_MAX = 640;

export interface SessionOptions {
  /** RPC function. Only for Maelstrom systems. */
  readonly ask?: SendRpc;
  /** Returns the node for an attempt, counted from 0. */
  readonly pick: (attempt: number) => SystemNode;
  /** Deadline sent to the server in `Pontoon-Timeout-Ms`. */
  readonly serverTimeoutMs: number;
  /** Time after which the client aborts a request. */
  readonly clientTimeoutMs: number;
  /** Unique ID of the call. */
  readonly id: string;
  /** Returns true when no further attempts may be made. */
  readonly stopped: () => boolean;
}

/** Sends and counts the requests of one call. */
export class Session {
  /** The statements that a module logged for the requests. */
  readonly statements: string[] = [];
  readonly #options: SessionOptions;
  #attempts = 0;

  constructor(options: SessionOptions) {
    this.#options = options;
  }

  /** Unique ID of the call, usable as an idempotency key. */
  get id(): string {
    return this.#options.id;
  }

  get attempts(): number {
    return this.#attempts;
  }

  get isStopped(): boolean {
    return this.#options.stopped();
  }

  /** Counts an attempt and returns its node. */
  nextNode(): SystemNode {
    return this.#options.pick(this.#attempts++);
  }

  /** Sends one Maelstrom message and waits for its response or a timeout. */
  async message(
    body: Readonly<Record<string, Json>>,
    timeoutMs: number,
  ): Promise<
    { readonly node: string; readonly response: Readonly<Record<string, Json>> | undefined }
  > {
    const { pick, ask } = this.#options;
    this.#attempts++;
    // Use the call's first node throughout, because results are attributed to that node.
    const { name } = pick(0);
    return { node: name, response: await ask!(name, body, timeoutMs) };
  }

  /** Sends a request once. */
  async attempt(request: Request): Promise<RequestResult> {
    const { serverTimeoutMs, clientTimeoutMs } = this.#options;
    const node = this.nextNode();
    const undecided = request.reads ? "refused" : "unknown";
    let response: Response;
    let body: Record<string, Json> | undefined;
    try {
      response = await fetch(`http://${node.http}${request.path}`, {
        method: request.method,
        headers: { "Pontoon-Timeout-Ms": String(serverTimeoutMs), ...request.headers },
        ...(request.body === undefined ? {} : { body: request.body }),
        signal: AbortSignal.timeout(clientTimeoutMs),
        client: UNPOOLED_CLIENT,
      });
      body = fieldsIn(await response.text());
    } catch (cause) {
      // A request that was never sent definitely failed. Fewer unknown outcomes make the check
      // stronger.
      const { wasSent, error } = networkError(cause);
      return { kind: wasSent ? undecided : "refused", error };
    }
    const { status } = response;
    this.statements.push(...decodeStatements(response.headers));
    if (body === undefined) {
      // The status alone decides a PUT or DELETE, but reads and POSTs need their body.
      if (response.ok && (request.reads || request.method === "POST")) {
        return { kind: undecided, error: `${status} with a truncated body` };
      }
      body = {};
    }
    if (request.decided.includes(status)) {
      const applied = response.headers.get("Pontoon-Applied");
      const partition = response.headers.get("Pontoon-Partition");
      return {
        kind: "decided",
        status,
        body,
        ...(applied === null ? {} : { applied: Number(applied) }),
        ...(partition === null ? {} : { partition }),
      };
    }
    const error = typeof body.code === "string" ? `${status} ${body.code}` : String(status);
    if (REFUSED.includes(status)) return { kind: "refused", error };
    if (status >= 500) return { kind: undecided, error };
    throw new ContractError(
      `${node.name}, ${request.method} ${request.path}`,
      `${request.decided.join(", ")}, or 503 if the request was not applied`,
      error,
    );
  }

  /** Sends a request once, or with retries under the call's ID if `attemptsMax` exceeds 1. */
  send(request: Request, attemptsMax = 1): Promise<RequestResult> {
    return attemptsMax === 1 ? this.attempt(request) : this.persist(request, this.id, attemptsMax);
  }

  /**
   * Retries a request with exponential backoff until it gets a definite response, for at most
   * `attemptsMax` attempts. Writes carry the idempotency key `key`.
   *
   * @returns unknown if any attempt was unknown and none was decided
   */
  async persist(request: Request, key: string, attemptsMax: number): Promise<RequestResult> {
    const keyed = request.reads
      ? request
      : { ...request, headers: { ...request.headers, "Idempotency-Key": key } };
    let worst: RequestResult | undefined;
    for (let i = 0, pauseMs = PAUSE_MS;; i++, pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      const response = await this.attempt(keyed);
      if (response.kind === "decided") return response;
      if (worst?.kind !== "unknown") worst = response;
      if (i + 1 >= attemptsMax || this.#options.stopped()) return worst;
      await sleep(pauseMs);
    }
  }
}

/** Parses a JSON body. Returns `{}` for a scalar and undefined for invalid JSON. */
function fieldsIn(text: string): Record<string, Json> | undefined {
  try {
    const json: unknown = JSON.parse(text);
    return typeof json === "object" && json !== null ? json as Record<string, Json> : {};
  } catch {
    return undefined;
  }
}

/** Classifies a network error. Only a failure to connect proves that nothing was sent. */
export function networkError(
  cause: unknown,
): { readonly wasSent: boolean; readonly error: string } {
  const text = innermostOf(cause);
  return { wasSent: !text.includes("client error (Connect)"), error: briefly(cause, text) };
}

/** Returns the message of the root cause, because the outer errors are generic. */
function innermostOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? innermostOf(error.cause) : error.message;
}

function briefly(cause: unknown, text: string): string {
  if (cause instanceof DOMException && cause.name === "TimeoutError") return "request timed out";
  if (/refused/i.test(text)) return "connection refused";
  if (/reset/i.test(text)) return "connection reset";
  if (/closed|broken pipe|incomplete/i.test(text)) return "connection closed";
  return text.slice(0, 120);
}
