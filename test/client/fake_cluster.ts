// In-process cluster for SDK tests: the real HTTP layer and state machine behind a fake `fetch`
// with several addresses. Tests can inject rejections, lost requests and lost responses.

import { connect, type ConnectOptions, type Kv } from "../../src/client/mod.ts";
import type { ClusterDocument } from "../../src/client/calls/routing.ts";
import { BATCHED_BODY_LENGTH_MAX } from "../../src/client/limits.ts";
import { PONTOON_VERSION } from "../../src/base/version.ts";
import { PARTITION } from "../http/fake_node.ts";
import { Api } from "../http/harness.ts";

/**
 * Fault to inject. `before` loses the request, `after` executes it and loses the response, and a
 * `Response` is returned instead of executing it.
 */
export type Fault = "before" | "after" | Response | undefined;

/** A request that a node received. */
export interface RecordedRequest {
  readonly node: number;
  readonly method: string;
  /** Path and query string. */
  readonly target: string;
  readonly headers: Headers;
}

/** A value that the SDK sends in a batch, and one that needs a request of its own. */
export const VALUES_BY_PATH = new Map([
  ["in a batch", "x"],
  ["separately", "x".repeat(BATCHED_BODY_LENGTH_MAX + 1)],
]);

const JSON_HEADERS = { "content-type": "application/json" };
const PROBLEM_HEADERS = { "content-type": "application/problem+json" };

/** Builds an error response with problem details. */
export function problemResponse(
  status: number,
  code: string,
  members: Record<string, unknown> = {},
  headers: Record<string, string> = {},
): Response {
  const retryable = [408, 421, 429, 503, 504].includes(status);
  const document = { status, code, detail: code, retryable, outcome: "none", ...members };
  return new Response(JSON.stringify(document), {
    status,
    headers: { ...PROBLEM_HEADERS, ...headers },
  });
}

export class FakeCluster {
  /** Node URLs: `http://n1:1`, `http://n2:1` and so on. */
  readonly urls: readonly string[];
  readonly api: Api;
  /** Zero-based index of the node that leads every partition. */
  leader = 0;
  epoch = 1;
  readonly down = new Set<number>();
  /** Nodes whose advertised address silently drops every request. */
  readonly hidden = new Set<number>();
  /** Proxy addresses, and the node that each forwards to. */
  readonly entrances = new Map<string, number>();
  /** Requests received, in order, except probes and those for the cluster map. */
  readonly seen: RecordedRequest[] = [];
  mapRequests = 0;
  version = PONTOON_VERSION;
  /** Whether `seen` and `fate` get a `POST /calls` as one request, instead of each of its calls. */
  showsBatches = false;
  /** Chooses the fault for each request that reaches a running node. */
  fate: (seen: RecordedRequest) => Fault | Promise<Fault> = () => undefined;
  /** Number of requests in progress. */
  inside = 0;
  insideMax = 0;

  constructor(nodes = 3, api = new Api()) {
    this.api = api;
    this.urls = Array.from({ length: nodes }, (_, i) => `http://n${i + 1}:1`);
  }

  async connect(
    options: ConnectOptions = {},
    urls: readonly string[] = this.urls,
  ): Promise<Kv> {
    return await connect(urls, { timeoutMs: 2000, fetch: this.fetch, ...options });
  }

  /** Returns the response body of `GET /cluster`. */
  map(): ClusterDocument {
    const members = this.urls.map((url, i) => ({
      nodeId: `id${i + 1}`,
      name: `n${i + 1}`,
      http: new URL(url).host,
    }));
    const replicas = members.map(({ nodeId }) => nodeId);
    const leader = this.down.has(this.leader) ? undefined : `id${this.leader + 1}`;
    return {
      clusterId: "c",
      epoch: this.epoch,
      version: this.version,
      members,
      routing: [{ partition: PARTITION, slots: [[0, 16384]], replicas, leader }],
    };
  }

  /** Replacement for the runtime's `fetch`. */
  readonly fetch = async (input: RequestInfo | URL, init: RequestInit = {}): Promise<Response> => {
    const url = String(input);
    const start = url.indexOf("/", "http://".length);
    const entrance = this.entrances.get(url.slice(0, start));
    const node = entrance ?? this.urls.indexOf(url.slice(0, start));
    const seen: RecordedRequest = {
      node,
      method: init.method ?? "GET",
      target: url.slice(start),
      headers: new Headers(init.headers),
    };
    init.signal?.throwIfAborted();
    if (node < 0 || this.down.has(node)) {
      const cause = Object.assign(new Error("connection refused"), { syscall: "connect" });
      throw new TypeError("fetch failed", { cause });
    }
    if (entrance === undefined && this.hidden.has(node)) {
      await orAborted(new Promise<never>(() => {}), init.signal);
    }
    if (seen.target === "/cluster") {
      this.mapRequests++;
      return new Response(JSON.stringify(this.map()), { headers: JSON_HEADERS });
    }
    if (seen.target === "/health/live") return Response.json({ live: true });
    const isSplit = seen.target === "/calls" && !this.showsBatches;
    const response = isSplit ? this.#split(seen, url, init) : this.#record(seen, url, init);
    return await orAborted(response, init.signal);
  };

  async #record(seen: RecordedRequest, url: string, init: RequestInit): Promise<Response> {
    this.seen.push(seen);
    this.insideMax = Math.max(this.insideMax, ++this.inside);
    try {
      return await orAborted(this.#respond(seen, url, init), init.signal);
    } finally {
      this.inside--;
    }
  }

  /**
   * Serves each call of a batch as a batch of its own, and streams the results as they complete. A
   * lost call loses the rest of its batch.
   */
  async #split(batch: RecordedRequest, url: string, init: RequestInit): Promise<Response> {
    const { calls, ...head } = JSON.parse(String(init.body));
    const results = calls.map(async (call, place) => {
      const [method, target, timeoutMs, sequence, acknowledged, , own] = call;
      const headers = new Headers({
        ...Object.fromEntries(batch.headers),
        "pontoon-timeout-ms": timeoutMs,
        ...head.forward && { "pontoon-forward": head.forward },
        ...sequence &&
          { "pontoon-session": `${head.session};seq=${sequence};ack=${acknowledged};quick` },
        ...own,
      });
      const body = JSON.stringify({ ...head, calls: [call] });
      const seen = { node: batch.node, method, target, headers };
      const response = await this.#record(seen, url, { ...init, body });
      if (!response.headers.get("content-type")?.includes("json")) return response;
      const text = await response.text();
      if (text.trimStart().startsWith('{"line"')) return text.replace("[[0,", `[[${place},`);
      const pauseS = Number(response.headers.get("retry-after"));
      const answer = `[${place},${response.status},0,${text}${pauseS ? `,${pauseS}` : ""}]`;
      return `{"line":${head.line ?? 0},"answers":[${answer}]}\n`;
    });
    for (const result of results) result.catch(() => {});
    const first = await Promise.race(results);
    if (first instanceof Response) return first;
    const start = async (stream: ReadableStreamDefaultController) => {
      const encoder = new TextEncoder();
      await Promise.all(results.map(async (line) => stream.enqueue(encoder.encode(await line))));
      stream.close();
    };
    return new Response(new ReadableStream({ start }));
  }

  async #respond(seen: RecordedRequest, url: string, init: RequestInit): Promise<Response> {
    const outcome = await this.fate(seen);
    if (outcome === "before") throw new TypeError("connection reset");
    if (outcome instanceof Response) return outcome;
    const { epoch } = this;
    if (seen.target === "/calls" && seen.node !== this.leader) {
      const { forward, calls } = JSON.parse(String(init.body));
      const members = { leader: this.urls[this.leader], epoch };
      const rejection = await problemResponse(421, "not-leader", members).json();
      const responses = calls.map((_: unknown, place: number) => [place, 421, 0, rejection]);
      if (forward === "never") {
        return new Response(`${JSON.stringify({ line: 0, answers: responses })}\n`);
      }
    }
    if (seen.headers.get("pontoon-forward") === "never" && seen.node !== this.leader) {
      return problemResponse(421, "not-leader", { leader: this.urls[this.leader], epoch });
    }
    const { signal: _, ...rest } = init;
    const response = await this.api.app.fetch(new Request(url, rest));
    if (outcome === "after") throw new TypeError("connection reset");
    return response;
  }
}

/** Rejects with the signal's reason if it aborts before the response arrives, as `fetch` does. */
function orAborted(response: Promise<Response>, signal?: AbortSignal | null): Promise<Response> {
  if (!signal) return response;
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    response.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/** Barrier that blocks requests until the test opens it. */
export class Gate {
  readonly #promise: Promise<void>;
  open!: () => void;

  constructor() {
    this.#promise = new Promise((resolve) => this.open = resolve);
  }

  /** Waits until the gate opens, and then lets the request through. Use it as `fate`. */
  async pass(): Promise<Fault> {
    await this.#promise;
    return undefined;
  }
}
