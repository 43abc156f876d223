// Model of the store's transactions, to which the requests of the SDK, of HTTP and of Deno KV are
// all translated.
//
// The model cannot predict revisions, so it learns them from responses. A request compares only
// with a revision that was observed before the request began. Any write that the model applies
// after that observation therefore has a higher revision.

import type { Compare, TxnDocument, TxnOperation } from "../../../../../src/client/txn.ts";
import { isInteger } from "./command.ts";
import {
  catchFailure,
  type Database,
  type Expected,
  type Expiry,
  fail,
  type Reply,
  type Value,
} from "./database.ts";
import { expire, rename } from "./keys.ts";
import { append, get, splice } from "./strings.ts";

/** A revision: as observed, `newer` than every observed one, or `unknown`. */
export type Stamp = number | "newer" | "unknown";
export interface Stamps {
  readonly revision: Stamp;
  readonly createRevision: Stamp;
}

export interface Context {
  readonly db: Database;
  /** Revisions of the keys before the transaction. */
  readonly stamps: Readonly<Record<string, Stamps | undefined>>;
  /** ID of the lease that the transaction grants. */
  readonly newLease: number;
}

type Operation<Op> = TxnOperation & { readonly op: Op; readonly key: string };

/** Returns the key under which the model stores a lease and its expiry. */
export function leaseKey(id: number): string {
  return `lease ${id}`;
}

/** Deletes a key, or a lease and its keys. Returns the number of leased keys that it deleted. */
export function remove({ data }: Pick<Database, "data">, key: string): number {
  data[key] = undefined;
  const leased = Object.keys(data).filter((one) => leaseKey(data[one]?.lease ?? NaN) === key);
  for (const one of leased) data[one] = undefined;
  return leased.length;
}

/** Returns a value as the HTTP API shows it. */
function show(value: Value | undefined): Reply {
  if (value === undefined) return null;
  return value.kind === "stream" ? value.held.entries : value.held;
}

/** Encodes an unsigned 64-bit integer below 2^32 as Deno KV does. */
export function encodeU64(value: number): string {
  return String.fromCharCode(...[0, 8, 16, 24].map((shift) => value >>> shift & 0xff), 0, 0, 0, 0);
}

function decodeU64(text: string): number {
  return [...text].reduceRight((value, byte) => value * 256 + byte.charCodeAt(0), 0);
}

function satisfies<T>(actual: T, op: string, operand: T): boolean {
  if (op === "<" || op === ">") return op === "<" ? actual < operand : actual > operand;
  return (actual === operand) === (op === "=");
}

function holds({ db, stamps }: Context, compare: Compare, all: readonly Compare[]): boolean {
  if ("prefix" in compare) {
    const exists = Object.keys(db.data).some((key) =>
      key.startsWith(compare.prefix) && db.has(key)
    );
    return exists === compare.exists;
  }
  if ("others" in compare) {
    const { start, end } = compare as { start: string; end: string };
    const isCompared = (key: string) => all.some((one) => "revision" in one && one.key === key);
    return Object.keys(db.data).every((key) =>
      key < start || key >= end || !db.has(key) || isCompared(key)
    );
  }
  if ("lease" in compare) throw new Error("Cannot model a lease comparison");
  const { key, op = "=" } = compare as { key: string; op?: string };
  if ("exists" in compare) return db.has(key) === compare.exists;
  if ("value" in compare || "json" in compare) {
    const operand = "value" in compare ? compare.value : JSON.stringify(compare.json);
    return db.has(key) ? satisfies(db.read("string", key), op, operand) : op === "!=";
  }
  const [field, operand] = "revision" in compare
    ? ["revision", compare.revision] as const
    : ["createRevision", compare.createRevision] as const;
  const stamp = db.has(key) ? stamps[key]![field] : 0;
  if (stamp === "unknown" && operand > 0) return db.choose(2) === 1;
  return satisfies(typeof stamp === "number" ? stamp : Infinity, op, operand);
}

function parseTtl(db: Database, ttl: number | null | undefined): Expiry | undefined {
  return typeof ttl === "number" ? db.expiryAfter(Math.round(ttl * 1000)) : undefined;
}

/** Applies the `ttl` of an operation that keeps the expiry by default, and returns `result`. */
function withTtl(db: Database, key: string, ttl: number | null | undefined, result: number) {
  if (ttl !== undefined) db.setExpiry(key, parseTtl(db, ttl));
  return [result];
}

function previous(db: Database, operation: { readonly key: string }): Reply[] {
  return "previous" in operation ? [show(db.data[operation.key])] : [];
}

function put({ db, newLease }: Context, operation: Operation<"put">): Expected {
  const { key, only, keepTtl, ttl } = operation;
  const lease = operation.lease === "new" ? newLease : operation.lease as number | undefined;
  const [old, before] = [db.data[key], previous(db, operation)];
  if (only === (old ? "absent" : "present")) return ["skipped", ...before];
  if (lease !== undefined && !db.has(leaseKey(lease))) fail("no-lease");
  const expiry = keepTtl ? old?.expiry : parseTtl(db, ttl);
  db.data[key] = { kind: "string", held: (operation as { value: string }).value, expiry, lease };
  return [old ? "replaced" : "created", ...before];
}

function increment({ db }: Context, operation: Operation<"increment">): Expected {
  const { key, by = 1, initial = 0, beyond = "fail", ttl } = operation;
  const [min, max] = [Number(operation.min ?? -Infinity), Number(operation.max ?? Infinity)];
  const text = get(db, key) ?? String(initial);
  if (!isInteger(text)) fail("not-a-number");
  let sum = Number(text) + Number(by);
  if (sum < min || sum > max) {
    if (beyond === "fail") fail("out-of-range");
    const size = max - min + 1;
    sum = beyond === "wrap" ? min + ((sum - min) % size + size) % size : sum < min ? min : max;
  }
  db.write("string", key, String(sum));
  return withTtl(db, key, ttl, sum);
}

function updateU64(combine: (old: number, operand: number) => number) {
  return ({ db }: Context, { key, by }: { readonly key: string; readonly by: number | string }) => {
    const old = get(db, key);
    const value = old === null ? Number(by) : combine(decodeU64(old), Number(by));
    db.write("string", key, encodeU64(value));
    return [value];
  };
}

/** Operations by name. `putStamped` creates unpredictable keys, so `../scenarios.ts` checks it. */
const OPERATIONS: {
  [Op in Exclude<TxnOperation["op"], "putStamped">]: (
    context: Context,
    operation: Operation<Op>,
  ) => Expected;
} = {
  get: ({ db }, { key }) => [show(db.data[key])],
  put,
  delete: ({ db }, operation) => {
    const before = previous(db, operation);
    return [db.delete(operation.key), ...before];
  },
  deleteRange: ({ db }, { start, end }) => {
    const keys = Object.keys(db.data).filter((key) => start! <= key && key < end!);
    return [keys.reduce((count, key) => count + db.delete(key), 0)];
  },
  move: ({ db }, { key, from }) => {
    if (!db.has(from!)) return ["skipped"];
    const result = db.has(key) ? "replaced" : "created";
    rename(db, from!, key);
    return [result];
  },
  touch: ({ db }, { key, ttl, has, only }) => {
    const condition = { expiry: "XX", "no-expiry": "NX", later: "GT", earlier: "LT", none: "" };
    return [expire(db, key, parseTtl(db, ttl), condition[has ?? only ?? "none"])];
  },
  append: ({ db }, { key, value, ttl }) => withTtl(db, key, ttl, append(db, key, value)),
  splice: ({ db }, { key, offset, value, ttl }) =>
    withTtl(db, key, ttl, splice(db, key, offset, value)),
  increment,
  sum: updateU64((old, operand) => old + operand),
  min: updateU64(Math.min),
  max: updateU64(Math.max),
  grant: ({ db, newLease }, { ttl }) => {
    db.replace("string", leaseKey(newLease), String(ttl), parseTtl(db, ttl));
    return ["lease"];
  },
  renew: ({ db }, { lease }) => {
    const ttl = get(db, leaseKey(lease)) ?? fail("no-lease");
    db.setExpiry(leaseKey(lease), parseTtl(db, Number(ttl)));
    return ["lease"];
  },
  drop: ({ db }, { lease }) => [Number(db.has(leaseKey(lease))), remove(db, leaseKey(lease))],
};

/** Reply of a transaction that an operation aborted. */
export const ABORTED = "!aborted";

/** Executes a transaction. The reply is 1 if `then` ran or 0 otherwise, followed by the results. */
export function executeTransaction(context: Context, document: TxnDocument): Expected {
  const { db } = context;
  const succeeded = (document.if ?? []).every((compare, _, all) => holds(context, compare, all));
  const before = { ...db.data };
  const handlers: Record<string, (context: Context, operation: never) => Expected> = OPERATIONS;
  const results = ((succeeded ? document.then : document.else) ?? []).map((operation) =>
    catchFailure(() => handlers[operation.op](context, operation as never))
  );
  if (document.onFailure === "continue" || results.every(Array.isArray)) {
    return [Number(succeeded), ...results];
  }
  db.data = before;
  return ABORTED;
}
