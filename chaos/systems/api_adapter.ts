// Implements the key API, the subset of Pontoon's HTTP API that the workloads use, on top of any
// transactional `Store`. This lets the same workloads test other systems. A definite failure maps
// to 503, and an indeterminate write to 504.

/** A comparison of `POST /txn`. */
export type Compare =
  | { readonly key: string; readonly exists: boolean }
  | { readonly key: string; readonly op: CompareOperator; readonly revision: number }
  | { readonly key: string; readonly op: CompareOperator; readonly text: string };

export type CompareOperator = "=" | "!=" | "<" | ">";

/** An operation of `POST /txn`. `text` is the value as JSON. */
export type Operation =
  | { readonly op: "get"; readonly key: string }
  | {
    readonly op: "put";
    readonly key: string;
    readonly text: string;
    /** TTL of the key. Set only for stores that support TTLs. */
    readonly ttlMs?: number;
  }
  | { readonly op: "delete"; readonly key: string };

/** An event of a watch stream. */
export type WatchEvent =
  /** The revision after which the watch starts. */
  | { readonly event: "progress"; readonly revision: number }
  | {
    readonly event: "put";
    readonly key: string;
    readonly text: string;
    readonly revision: number;
  }
  | { readonly event: "delete"; readonly key: string; readonly revision: number }
  /** The history after the resume position is no longer available. */
  | { readonly event: "gone" };

/** Result of one operation. */
export type Result =
  | { readonly op: "get"; readonly found: { text: string; revision?: number } | undefined }
  | { readonly op: "put"; readonly created: boolean }
  | { readonly op: "delete"; readonly deleted: boolean };

export interface TransactionResult {
  readonly succeeded: boolean;
  /** Revision of the transaction. May be absent if the transaction changed nothing. */
  readonly revision?: number;
  readonly results: readonly Result[];
}

/** Backend of the key API. */
export interface Store {
  /**
   * Executes a transaction atomically. Rejects with `StoreError` if it definitely had no effect,
   * and with any other error if the outcome is unknown.
   */
  transact(
    compares: readonly Compare[],
    then: readonly Operation[],
    otherwise: readonly Operation[],
  ): Promise<TransactionResult>;
  /** Returns whether the store can serve requests. Default: true. */
  ready?(): Promise<boolean>;
  /** Streams the writes to keys with `prefix`, starting now or after the revision `after`. */
  watch?(prefix: string, after: number | undefined, signal: AbortSignal): AsyncIterable<WatchEvent>;
  /**
   * Increments a counter that starts at 0. Returns the new value, if known. Rejects like
   * `transact`.
   */
  add?(key: string, by: number): Promise<number | undefined>;
  readonly queues?: Queues;
}

/** Job queues that deliver each job to one client. All methods reject like `Store.transact`. */
export interface Queues {
  push(queue: string, job: string): Promise<void>;
  /** Takes a job, or returns undefined if the queue is empty. */
  take(queue: string): Promise<string | undefined>;
  /** Returns all waiting jobs and all taken jobs. */
  look(queue: string): Promise<{ waiting: readonly string[]; taken: readonly string[] }>;
}

/** A definite failure: the request did not and will not take effect. */
export class StoreError extends Error {
  override name = "StoreError";
}

class RequestError extends Error {}

type Json = Record<string, unknown>;

function parseKey(document: Json): string {
  if (typeof document.key === "string") return document.key;
  throw new RequestError("key is required");
}

function parseCompare(document: Json): Compare {
  const key = parseKey(document);
  const op = (document.op ?? "=") as CompareOperator;
  if (typeof document.exists === "boolean") return { key, exists: document.exists };
  if (typeof document.revision === "number") return { key, op, revision: document.revision };
  return { key, op, text: parseValue(document) };
}

function parseOperation(document: Json): Operation {
  const key = parseKey(document);
  if (document.op === "get" || document.op === "delete") return { op: document.op, key };
  if (document.op === "put") return { op: "put", key, text: parseValue(document) };
  throw new RequestError(`unknown operation ${document.op}`);
}

function parseValue(document: Json): string {
  if ("json" in document) return JSON.stringify(document.json);
  if (typeof document.value === "string") return JSON.stringify(document.value);
  throw new RequestError("value or json is required");
}

function parseConditions(headers: Headers, key: string): Compare[] {
  const conditions: Compare[] = [];
  const match = headers.get("If-Match");
  if (match === "*") conditions.push({ key, exists: true });
  else if (match !== null) {
    conditions.push({ key, op: "=", revision: Number(match.replaceAll('"', "")) });
  }
  if (headers.has("If-None-Match")) conditions.push({ key, exists: false });
  return conditions;
}

async function handleKey(store: Store, request: Request, key: string): Promise<Response> {
  const get: Operation = { op: "get", key };
  if (request.method === "GET") {
    const [result] = (await store.transact([], [get], [])).results;
    const found = result?.op === "get" ? result.found : undefined;
    if (found === undefined) return Response.json({ code: "not-found" }, { status: 404 });
    return Response.json({ key, value: JSON.parse(found.text), revision: found.revision });
  }
  const conditions = parseConditions(request.headers, key);
  const ttl = new URL(request.url).searchParams.get("ttl");
  const lease = ttl === null ? {} : { ttlMs: 1000 * Number(ttl) };
  const operation: Operation = request.method === "PUT"
    ? { op: "put", key, text: await bodyText(request), ...lease }
    : { op: "delete", key };
  const { succeeded, revision, results } = await store.transact(conditions, [operation], [get]);
  const [result] = results;
  if (!succeeded) {
    // Some stores do not return the current revision when a condition fails.
    const found = result?.op === "get" ? result.found ?? { revision: 0 } : undefined;
    const current = found?.revision;
    return Response.json({ code: "condition-failed", revision: current }, { status: 412 });
  }
  if (result?.op === "put") {
    const { created } = result;
    return Response.json({ key, revision, created }, { status: created ? 201 : 200 });
  }
  return result?.op === "delete" && result.deleted
    ? Response.json({ key, deleted: true, revision })
    : Response.json({ code: "not-found" }, { status: 404 });
}

async function bodyText(request: Request): Promise<string> {
  const text = await request.text();
  const isJson = request.headers.get("Content-Type")?.startsWith("application/json") === true;
  return isJson ? JSON.stringify(JSON.parse(text)) : JSON.stringify(text);
}

async function handleTransaction(store: Store, request: Request): Promise<Response> {
  const document = await request.json();
  const list = (part: unknown) => (part ?? []) as Json[];
  const { succeeded, revision, results } = await store.transact(
    list(document.if).map(parseCompare),
    list(document.then).map(parseOperation),
    list(document.else).map(parseOperation),
  );
  const done = list(succeeded ? document.then : document.else);
  const own = revision === undefined ? {} : { revision };
  return Response.json({
    succeeded,
    ...own,
    results: results.map((result, i) => {
      if (result.op !== "get") return { ...result, ...own };
      const { found } = result;
      if (found === undefined) return { op: "get", revision: 0, record: null };
      const record = {
        key: done[i]!.key,
        value: JSON.parse(found.text),
        revision: found.revision,
      };
      return { op: "get", revision: found.revision, record };
    }),
  });
}

/** Partition ID that is reported to watchers. */
const PARTITION = "1";

function eventText(reported: WatchEvent): string {
  if (reported.event === "gone") return `event: error\ndata: {"code":"history-gone"}\n\n`;
  const { event, revision } = reported;
  const data = event === "progress" ? { applied: { [PARTITION]: revision } } : {
    partition: PARTITION,
    key: reported.key,
    revision,
    ...event === "put" && { value: JSON.parse(reported.text) },
  };
  return `event: ${event}\nid: ${revision}\ndata: ${JSON.stringify(data)}\n\n`;
}

function handleWatch(watch: NonNullable<Store["watch"]>, request: Request): Response {
  const prefix = new URL(request.url).searchParams.get("prefix") ?? "";
  const last = request.headers.get("Last-Event-ID");
  const events = watch(prefix, last === null ? undefined : Number(last), request.signal);
  const texts = async function* () {
    for await (const event of events) yield new TextEncoder().encode(eventText(event));
  };
  const headers = { "Content-Type": "text/event-stream" };
  return new Response(ReadableStream.from(texts()), { headers });
}

const INCREMENT = "/increment";

async function handleIncrement(store: Store, request: Request, key: string): Promise<Response> {
  const { by = 1 } = await request.json();
  if (!Number.isSafeInteger(by)) throw new RequestError("by must be an integer");
  const value = await store.add?.(key, by);
  return Response.json({ key, ...(value === undefined ? {} : { value: String(value) }) });
}

const QUEUE = /^\/key\/([^/]+)\/(push|take|jobs)$/;

async function handleQueue(
  queues: Queues,
  request: Request,
  queue: string,
  action: string,
): Promise<Response> {
  if (action === "jobs") return Response.json(await queues.look(queue));
  if (action === "take") return Response.json({ job: await queues.take(queue) ?? null });
  const { job } = await request.json();
  if (typeof job !== "string") throw new RequestError("job must be a string");
  await queues.push(queue, job);
  return Response.json({});
}

/** Returns a `Deno.serve` handler that serves the key API from `store`. */
export function keyApi(store: Store): (request: Request) => Promise<Response> {
  return async (request) => {
    const { pathname } = new URL(request.url);
    try {
      if (pathname === "/health/ready") {
        const ready = await store.ready?.() ?? true;
        return Response.json({ ready, wallMs: Date.now() }, { status: ready ? 200 : 503 });
      }
      if (pathname === "/txn") return await handleTransaction(store, request);
      if (pathname === "/watch" && store.watch !== undefined) {
        return handleWatch(store.watch, request);
      }
      const [, queue, action] = QUEUE.exec(pathname) ?? [];
      if (queue !== undefined && store.queues !== undefined) {
        return await handleQueue(store.queues, request, decodeURIComponent(queue), action!);
      }
      if (pathname.startsWith("/key/")) {
        if (request.method === "POST" && pathname.endsWith(INCREMENT) && store.add !== undefined) {
          const key = decodeURIComponent(pathname.slice("/key/".length, -INCREMENT.length));
          return await handleIncrement(store, request, key);
        }
        const key = decodeURIComponent(pathname.slice("/key/".length));
        const response = await handleKey(store, request, key);
        if (store.watch !== undefined) response.headers.set("Pontoon-Partition", PARTITION);
        return response;
      }
      return Response.json({ code: "no-such-route" }, { status: 404 });
    } catch (cause) {
      if (cause instanceof RequestError || cause instanceof SyntaxError) {
        return Response.json({ code: "invalid-body", detail: cause.message }, { status: 400 });
      }
      const rejected = cause instanceof StoreError;
      const status = rejected || request.method === "GET" ? 503 : 504;
      const outcome = rejected ? "none" : "unknown";
      return Response.json({ code: "unavailable", outcome, detail: String(cause) }, { status });
    }
  };
}

/** A stored value, as JSON, and its revision. */
export interface Found {
  readonly text: string;
  readonly revision: number;
}

/** Applies `operations` to the map `present`, giving writes the revision `revision`. */
export function apply(
  operations: readonly Operation[],
  present: Map<string, Found>,
  revision: number,
): Result[] {
  return operations.map((operation): Result => {
    const { op, key } = operation;
    const before = present.get(key);
    if (op === "get") return { op, found: before };
    if (op === "delete") return { op, deleted: present.delete(key) };
    present.set(key, { text: operation.text, revision });
    return { op, created: before === undefined };
  });
}

/** Evaluates a comparison against a key's record. Values are compared as JSON strings. */
export function holds(
  compare: Compare,
  found: Found | undefined,
): boolean {
  if ("exists" in compare) return (found !== undefined) === compare.exists;
  if ("revision" in compare) return compares(compare.op, found?.revision ?? 0, compare.revision);
  return found === undefined ? compare.op === "!=" : compares(compare.op, found.text, compare.text);
}

function compares<T extends string | number>(op: CompareOperator, a: T, b: T): boolean {
  if (op === "=") return a === b;
  if (op === "!=") return a !== b;
  return op === "<" ? a < b : a > b;
}
