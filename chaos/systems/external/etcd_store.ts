// Implements the gateway's `Store` on one etcd member, through etcd's JSON API. Requests are never
// retried, and indeterminate failures are reported as such.

import { TextLineStream } from "@std/streams";
import {
  type Compare,
  type Operation,
  type Result,
  type Store,
  StoreError,
  type WatchEvent,
} from "../api_adapter.ts";

interface EtcdHeader {
  readonly revision: string;
}

/** Response to one operation. etcd omits fields that are zero, false or empty. */
interface EtcdResponse {
  readonly response_range?: { readonly kvs?: readonly { value?: string; mod_revision: string }[] };
  readonly response_put?: { readonly prev_kv?: unknown };
  readonly response_delete_range?: { readonly deleted?: string };
}

interface EtcdTxn {
  readonly header: EtcdHeader;
  readonly succeeded?: boolean;
  readonly responses?: readonly EtcdResponse[];
}

const REQUEST_TIMEOUT_MS = 5000;
/**
 * Client without connection pooling, because `fetch` resends a request when a pooled one is reset.
 */
const CLIENT = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });
/** Matches etcd errors that mean the request was not proposed. All others are indeterminate. */
const REFUSED = /no leader|too many requests|duplicate key|invalid|not capable/;
const RESULTS = { "=": "EQUAL", "!=": "NOT_EQUAL", "<": "LESS", ">": "GREATER" } as const;

function base64(text: string): string {
  return new TextEncoder().encode(text).toBase64();
}

function encodeCompare(compare: Compare): unknown {
  const key = base64(compare.key);
  if ("exists" in compare) {
    const result = compare.exists ? "GREATER" : "EQUAL";
    return { key, target: "CREATE", result, create_revision: "0" };
  }
  // etcd evaluates every value comparison on a missing key as false, but the key API requires true.
  if ("text" in compare && compare.op === "!=") {
    throw new StoreError("etcd cannot express the condition that a value is missing or different");
  }
  const result = RESULTS[compare.op];
  return "revision" in compare
    ? { key, target: "MOD", result, mod_revision: String(compare.revision) }
    : { key, target: "VALUE", result, value: base64(compare.text) };
}

function encodeRequest(operation: Operation, lease: string | undefined): unknown {
  const key = base64(operation.key);
  if (operation.op === "get") return { request_range: { key } };
  if (operation.op === "delete") return { request_delete_range: { key } };
  return { request_put: { key, value: base64(operation.text), prev_kv: true, lease } };
}

function decodeResult({ op }: Operation, response: EtcdResponse): Result {
  if (op === "put") return { op, created: response.response_put?.prev_kv === undefined };
  if (op === "delete") return { op, deleted: response.response_delete_range?.deleted === "1" };
  const found = response.response_range?.kvs?.[0];
  if (found === undefined) return { op, found: undefined };
  return { op, found: { text: decodeBase64(found.value), revision: Number(found.mod_revision) } };
}

/** Returns whether an operation modified the store. */
function changes(result: Result): boolean {
  return result.op === "put" || (result.op === "delete" && result.deleted);
}

interface EtcdWatch {
  readonly header: EtcdHeader;
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly events?: readonly {
    readonly type?: "DELETE";
    readonly kv: { readonly key: string; readonly value?: string; readonly mod_revision: string };
  }[];
}

function decodeBase64(value = ""): string {
  return new TextDecoder().decode(Uint8Array.fromBase64(value));
}

function* decodeEvents(reported: EtcdWatch, after: number | undefined): Generator<WatchEvent> {
  if (reported.canceled) yield { event: "gone" };
  else if (reported.created && after === undefined) {
    yield { event: "progress", revision: Number(reported.header.revision) };
  }
  for (const { type, kv } of reported.events ?? []) {
    const at = { key: decodeBase64(kv.key), revision: Number(kv.mod_revision) };
    yield type === "DELETE"
      ? { event: "delete", ...at }
      : { event: "put", ...at, text: decodeBase64(kv.value) };
  }
}

/** Returns the exclusive end of the key range that starts with `prefix`. */
function prefixEnd(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}

/** Returns a store for the etcd member at `target` (HOST:PORT). */
export function etcdStore(target: string): Store {
  const post = (path: string, document: unknown, signal?: AbortSignal) =>
    fetch(`http://${target}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(document),
      signal: signal ?? AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      client: CLIENT,
    });
  const ask = async (path: string, document: unknown) => {
    const response = await post(path, document);
    const body = await response.json();
    if (response.ok) return body;
    const words = String(body.error ?? body.message ?? response.status);
    throw REFUSED.test(words) ? new StoreError(words) : new Error(words);
  };
  /** Implements a TTL by granting a new lease for the transaction. */
  const leaseFor = async (operations: readonly Operation[]): Promise<string | undefined> => {
    const ttlMs = operations.map((one) => one.op === "put" ? one.ttlMs : undefined).find(Boolean);
    if (ttlMs === undefined) return undefined;
    try {
      return (await ask("lease/grant", { TTL: String(Math.ceil(ttlMs / 1000)) })).ID;
    } catch (cause) {
      throw new StoreError(`Cannot grant a lease, so nothing was written: ${cause}`);
    }
  };
  return {
    async ready() {
      const response = await fetch(`http://${target}/health`, {
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
        client: CLIENT,
      }).catch(() => undefined);
      await response?.body?.cancel();
      return response?.ok === true;
    },
    async *watch(prefix, after, signal) {
      const start = after === undefined ? {} : { start_revision: String(after + 1) };
      const range = { key: base64(prefix), range_end: base64(prefixEnd(prefix)) };
      const response = await post("watch", { create_request: { ...range, ...start } }, signal);
      const lines = response.body!.pipeThrough(new TextDecoderStream())
        .pipeThrough(new TextLineStream());
      for await (const line of lines) {
        const { result }: { result?: EtcdWatch } = JSON.parse(line);
        if (result === undefined) return;
        yield* decodeEvents(result, after);
      }
    },
    async transact(compares, then, otherwise) {
      const lease = await leaseFor(then);
      const { header, succeeded = false, responses = [] }: EtcdTxn = await ask("kv/txn", {
        compare: compares.map(encodeCompare),
        success: then.map((operation) => encodeRequest(operation, lease)),
        failure: otherwise.map((operation) => encodeRequest(operation, undefined)),
      });
      const done = succeeded ? then : otherwise;
      const results = done.map((operation, i) => decodeResult(operation, responses[i] ?? {}));
      // If the transaction changed nothing, the header holds the revision of an earlier write.
      return results.some(changes)
        ? { succeeded, revision: Number(header.revision), results }
        : { succeeded, results };
    },
  };
}
