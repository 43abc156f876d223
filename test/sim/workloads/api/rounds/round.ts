// Runs checks that own their keys. One client makes all requests of a round, so it knows the exact
// result of each. A round ends at its first failed request. Faults end many rounds early, so the
// last round runs on the healed cluster.

import { assert } from "@std/assert";
import { type Kv, PontoonError } from "../../../../../src/client/mod.ts";
import type { Environment, FailedRequest, NamedNode } from "../environment.ts";
import { type HttpRequest, type HttpResponse, HttpUser, JSON_BODY } from "../http_user.ts";
import type { Scenario } from "../scenario.ts";

/** Probability that a step of a scenario plays a round, which gives about five rounds in a run. */
const ROUND_CHANCE = 0.06;
const POLL_MS = 50;
/** Time within which the healed cluster must deliver a change. */
export const CATCH_UP_MS_MAX = 8000;

export type Json = ReturnType<typeof JSON.parse>;

export interface Round {
  readonly env: Environment;
  readonly kv: Kv;
  /** Name that no other round has, for use in keys. */
  readonly name: string;
  /** Whether all faults have been healed and the other clients have stopped. */
  readonly isLast: boolean;
}

/** The requests behind the errors that `NodeClient` throws. */
const failedRequests = new WeakMap<Error, FailedRequest | undefined>();

/** Reports the failed request that ended a round, and rethrows a failed check. */
export function endRound(env: Environment, error: unknown, request?: FailedRequest): void {
  if (!(error instanceof PontoonError)) throw error;
  env.onError(
    `${error.code} (${error.status}): ${error.message}`,
    request ?? failedRequests.get(error),
  );
}

export function inRounds(
  env: Environment,
  kind: string,
  play: (round: Round) => Promise<void>,
): Scenario {
  let count = 0;
  const run = (kv: Kv, isLast: boolean) => {
    const name = `${kind}${++count}`;
    env.note(name, "begins");
    return play({ env, kv, name, isLast })
      .then(() => env.note(name, "is complete"), (error) => endRound(env, error));
  };
  return {
    step: (kv) => env.random.chance(ROUND_CHANCE) ? run(kv, false) : Promise.resolve(),
    conclude: (kv) => run(kv, true),
  };
}

/** Polls `condition` for up to `limitMs`, and returns whether it became true. */
export async function waitFor(
  env: Environment,
  limitMs: number,
  condition: () => boolean | Promise<boolean>,
): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < limitMs; waitedMs += POLL_MS) {
    if (await condition()) return true;
    await env.sleep(POLL_MS);
  }
  return await condition();
}

/** Waits for `condition`. Only the last round requires it, because a fault may delay it. */
export async function expectEventually(
  { env, isLast }: Round,
  what: string,
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const holds = await waitFor(env, isLast ? CATCH_UP_MS_MAX : 4 * POLL_MS, condition);
  assert(holds || !isLast, `timed out before ${what}`);
}

function fail(code: string, status: number, message: string, request?: FailedRequest): never {
  const error = new PontoonError(message, { code, status, outcome: "unknown", retryable: false });
  failedRequests.set(error, request);
  throw error;
}

/** An HTTP client of one node that throws `PontoonError` for an unexpected status. */
export class NodeClient {
  readonly #user: HttpUser;

  constructor(readonly round: Round, readonly node: NamedNode, token?: string) {
    this.#user = new HttpUser(round.env, round.name, token, node);
  }

  /** Returns a client of a random node that is ready. */
  static async find(round: Round): Promise<NodeClient> {
    const { nodes, random } = round.env;
    const first = random.int(nodes.length);
    for (let i = 0; i < nodes.length; i++) {
      const client = new NodeClient(round, nodes[(first + i) % nodes.length]);
      const response = await client.#user.send({ method: "GET", path: "/health/ready" });
      if (response?.status === 200) return client;
    }
    assert(!round.isLast, "no node of the healed cluster is ready");
    fail("connection", 0, "no node is ready");
  }

  async send(request: HttpRequest, ...statuses: number[]): Promise<HttpResponse> {
    const what = `${request.method} ${request.path}`;
    const response = await this.#user.send(request) ?? fail("connection", 0, what, this.#user.last);
    const { status, headers, text } = response;
    if (statuses.includes(status)) return response;
    if (!headers.get("content-type")?.includes("problem")) {
      // KV Connect reports an unknown outcome as 409.
      const isUnknown = status === 409 && request.path.startsWith("/kv/");
      assert(!isUnknown || !this.round.isLast, `${what} failed on the healed cluster: ${text}`);
      fail("unexpected", isUnknown ? 504 : status, `${what}: ${text}`, this.#user.last);
    }
    const { code, detail } = JSON.parse(text || "{}");
    fail(code, status, `${detail} (${what})`, this.#user.last);
  }

  /** Aborts the round with the problem of one operation in a response. */
  fail({ code, status, detail }: Json): never {
    fail(code, status, detail, this.#user.last);
  }

  async requiresTokens(): Promise<boolean> {
    const anonymous = new NodeClient(this.round, this.node, "unknown");
    return (await anonymous.send({ method: "GET", path: "/cluster" }, 200, 401)).status === 401;
  }

  async get(path: string): Promise<Json> {
    return JSON.parse((await this.send({ method: "GET", path }, 200)).text);
  }

  /** Posts a JSON document. Returns the response's document if its status is 200 or expected. */
  async post(path: string, document: unknown, ...statuses: number[]): Promise<Json> {
    const request = { method: "POST", path, headers: JSON_BODY, body: JSON.stringify(document) };
    return JSON.parse((await this.send(request, 200, ...statuses)).text);
  }

  /** Opens a streaming response, which is read in the background. */
  async open({ path, ...init }: HttpRequest): Promise<OpenStream> {
    const { fetch, locate, note } = this.round.env;
    const stop = new AbortController();
    const timer = setTimeout(() => stop.abort(), CATCH_UP_MS_MAX / 2);
    const { node } = this;
    const url = locate(node).url + path;
    const response = await fetch(url, { ...init, signal: stop.signal })
      .catch((error) => fail("connection", 0, `${error}`, { node })).finally(() =>
        clearTimeout(timer)
      );
    note(this.round.name, `${init.method} ${url} -> ${response.status}`);
    if (response.status !== 200) {
      const isUnknown = response.status === 409;
      fail("unexpected", isUnknown ? 504 : response.status, await response.text().catch(String), {
        node,
      });
    }
    const chunks: Uint8Array[] = [];
    (async () => {
      for await (const chunk of response.body!) chunks.push(chunk);
    })().catch(() => {});
    return {
      headers: response.headers,
      received: () => Uint8Array.from(chunks.flatMap((chunk) => [...chunk])),
      [Symbol.dispose]: () => stop.abort(),
    };
  }
}

export interface OpenStream extends Disposable {
  readonly headers: Headers;
  /** Returns all bytes that have arrived. */
  received(): Uint8Array;
}
