// Maelstrom's built-in services (see `doc/services.md` in Maelstrom): linearizable, sequentially
// consistent and last-write-wins key-value stores, and a timestamp oracle. The weak stores randomly
// exhibit the anomalies that their models allow, to expose nodes that assume more.

import type { Json } from "../../checker/mod.ts";
import type { Random } from "../types.ts";
import { canonicalJson, type Fields } from "./json.ts";
import { KEY_MISSING, NOT_SUPPORTED, PRECONDITION_FAILED } from "./rpc.ts";

/** Handles a request and returns the response body, without `in_reply_to`. */
export type Service = (client: string, request: Fields) => Fields;

function failure(code: number, text: string): Fields {
  return { type: "error", code, text };
}

function unknown({ type }: Fields): Fields {
  return failure(NOT_SUPPORTED, `this service does not support ${type}`);
}

/** Result of a request. `value` is set if the request changes the key. */
interface Effect {
  readonly response: Fields;
  readonly value?: Json;
}

/** Evaluates a request against `present`, the key's value, which is undefined for a missing key. */
function apply(request: Fields, present: Json | undefined): Effect {
  const { type, key, value, from, to } = request;
  const missing = () => ({
    response: failure(KEY_MISSING, `key ${canonicalJson(key)} does not exist`),
  });
  if (type === "read") {
    return present === undefined ? missing() : { response: { type: "read_ok", value: present } };
  }
  if (type === "write") return { response: { type: "write_ok" }, value: value ?? null };
  if (type !== "cas") return { response: unknown(request) };
  const done = { response: { type: "cas_ok" }, value: to ?? null };
  if (present === undefined) return request.create_if_not_exists === true ? done : missing();
  if (canonicalJson(present) === canonicalJson(from)) return done;
  const text = `the value is ${canonicalJson(present)}, not ${canonicalJson(from)}`;
  return { response: failure(PRECONDITION_FAILED, text) };
}

/** Creates the `lin-kv` service, a linearizable store. */
export function linearizableStore(): Service {
  const values = new Map<string, Json>();
  return (_, request) => {
    const key = canonicalJson(request.key);
    const { response, value } = apply(request, values.get(key));
    if (value !== undefined) values.set(key, value);
    return response;
  };
}

/** Number of past states that the sequential store retains for stale reads. */
const STATES_MAX = 32;

/**
 * Creates the `seq-kv` service, a sequentially consistent store. A request that changes nothing may
 * observe any retained state from the last one that its client observed to the newest, so reads can
 * stay stale for an unbounded time.
 */
export function sequentialStore(random: Random): Service {
  /** Undo records of the most recent changes, oldest first. */
  const changes: { readonly key: string; readonly before: Json | undefined }[] = [];
  const newest = new Map<string, Json>();
  const seen = new Map<string, number>();
  let version = 0;
  /** Returns the value of `key` at version `at`. */
  const valueAt = (key: string, at: number) => {
    const first = version - changes.length;
    const later = changes.slice(at - first).find((change) => change.key === key);
    return later === undefined ? newest.get(key) : later.before;
  };
  return (client, request) => {
    const key = canonicalJson(request.key);
    const oldest = Math.max(seen.get(client) ?? 0, version - changes.length);
    const at = oldest + Math.floor(random() * (version - oldest + 1));
    const old = apply(request, valueAt(key, at));
    if (old.value === undefined) {
      seen.set(client, at);
      return old.response;
    }
    // Writes always apply to the newest state, because later changes depend on the past ones.
    const { response, value } = apply(request, newest.get(key));
    if (value !== undefined) {
      changes.push({ key, before: newest.get(key) });
      if (changes.length > STATES_MAX) changes.shift();
      newest.set(key, value);
      version++;
    }
    seen.set(client, version);
    return response;
  };
}

interface Stamped {
  readonly stamp: number;
  readonly value: Json;
}

/** One replica of the last-write-wins store. */
interface Replica {
  clock: number;
  readonly values: Map<string, Stamped>;
}

const REPLICAS = 2;

/**
 * Creates the `lww-kv` service. Replicas serve requests independently and are merged at random,
 * with the higher logical timestamp winning. Writes can be lost, and old values can reappear.
 */
export function lastWriteWinsStore(random: Random): Service {
  const copies = Array.from({ length: REPLICAS }, (): Replica => ({ clock: 0, values: new Map() }));
  const draw = () => copies[Math.floor(random() * REPLICAS)]!;
  return (_, request) => {
    const [from, into] = [draw(), draw()];
    into.clock = Math.max(into.clock, from.clock);
    for (const [key, theirs] of from.values) {
      if ((into.values.get(key)?.stamp ?? -1) < theirs.stamp) into.values.set(key, theirs);
    }
    const copy = draw();
    const key = canonicalJson(request.key);
    const { response, value } = apply(request, copy.values.get(key)?.value);
    if (value !== undefined) copy.values.set(key, { stamp: copy.clock++, value });
    return response;
  };
}

/** Creates the `lin-tso` service, which returns strictly increasing timestamps. */
export function timestampOracle(): Service {
  let next = 0;
  return (_, request) => request.type === "ts" ? { type: "ts_ok", ts: next++ } : unknown(request);
}

/** Creates all services, indexed by their node IDs. */
export function allServices(random: Random): ReadonlyMap<string, Service> {
  return new Map([
    ["lin-kv", linearizableStore()],
    ["seq-kv", sequentialStore(random)],
    ["lww-kv", lastWriteWinsStore(random)],
    ["lin-tso", timestampOracle()],
  ]);
}
