// Sequential specification of one group of keys, for the linearizability checker. It combines the
// Redis and transaction models with expiry, `WATCH` and ordering constraints.

import { isKnown, type NondeterministicModel, type Operation } from "../../../../../checker/mod.ts";
import type { TxnDocument } from "../../../../../src/client/txn.ts";
import {
  type Data,
  Database,
  enumerateChoices,
  type Expected,
  type Interval,
  matches,
  type Reply,
  type Value,
  type Words,
} from "./database.ts";
import { executeCommand } from "./redis.ts";
import { executeTransaction, remove, type Stamps } from "./transactions.ts";

export type Request =
  /** Commands that execute atomically, and only if no key of `watcher` has changed. */
  | {
    readonly kind: "redis";
    readonly commands: Words[];
    readonly watcher?: string | undefined;
    /** Whether a blocking pop may check its keys at different times. */
    readonly isSplit?: boolean;
  }
  | {
    readonly kind: "watch";
    readonly watcher: string;
    readonly key: string;
  }
  | {
    readonly kind: "txn";
    readonly document: TxnDocument;
    /** ID of the lease that the transaction granted, once the response has arrived. */
    newLease?: number;
    /** Revisions of a key after the transaction, if the response reveals them. */
    observed?: {
      readonly key: string;
      readonly revision: number;
      readonly createRevision?: number;
    };
  }
  /** One key's part of a range deletion. */
  | {
    readonly kind: "clear";
    readonly key: string;
  };

export interface Input {
  readonly request: Request;
  /** Number that identifies the operation within its history. */
  readonly id: number;
  /** IDs of overlapping operations that must take effect before this one. */
  readonly after: readonly number[];
  /** Whether another operation names this one in `after`. */
  readonly isAwaited: boolean;
  /** Partition time at which the operation executes. */
  readonly now: Interval;
  /** Time up to which all deadlines have passed when the operation begins. */
  readonly expiredUpToMs: number;
  /** Postponed deadlines that the operation may meet. */
  readonly holds?: readonly { readonly key: string; readonly expiresAtMs: number }[] | undefined;
}
export type ApiOperation = Operation<Input, Reply>;

interface Watch {
  readonly watcher: string;
  readonly key: string;
  readonly status: "unchanged" | "changed";
}

interface State {
  readonly data: Data;
  readonly stamps: Readonly<Record<string, Stamps | undefined>>;
  readonly watches: readonly Watch[];
  /** Sorted IDs of the awaited operations that have taken effect. */
  readonly done: readonly number[];
}

/** Replaces runs of padding with their length, without losing information. */
export function abbreviate(text: string): string {
  return text.replace(/\.{8,}|-{8,}/g, (run) => `${run[0]}*${run.length};`);
}

const descriptions = new WeakMap<Value, string>();

function describeValue(value: Value | undefined): string {
  if (value === undefined) return "";
  let text = descriptions.get(value);
  if (text === undefined) {
    const { kind, held, expiry, lease } = value;
    text = `${kind} ${abbreviate(JSON.stringify(held))}`;
    if (expiry) text += ` ${expiry.isNear ? "expires" : "until"} ${expiry.minMs}..${expiry.maxMs}`;
    if (lease !== undefined) text += ` lease ${lease}`;
    descriptions.set(value, text);
  }
  return text;
}

function differs(before: Data, after: Data, key: string): boolean {
  return describeValue(before[key]) !== describeValue(after[key]);
}

function withData(state: State, data: Data): State {
  const watches = state.watches.map((watch): Watch =>
    watch.status === "unchanged" && differs(state.data, data, watch.key)
      ? { ...watch, status: "changed" }
      : watch
  );
  return { ...state, data, watches };
}

/** Widens the deadlines that may have been postponed. That is no write, so it breaks no watch. */
function applyHolds(state: State, { holds = [] }: Input): State {
  let { data } = state;
  for (const { key, expiresAtMs } of holds) {
    const value = data[key];
    if (value?.expiry === undefined || value.expiry.maxMs >= expiresAtMs) continue;
    data = { ...data, [key]: { ...value, expiry: { ...value.expiry, maxMs: expiresAtMs } } };
  }
  return data === state.data ? state : { ...state, data };
}

/** Returns the states in which an operation can find the keys, given their deadlines. */
function applyExpiry(state: State, { now, expiredUpToMs }: Input): State[] {
  let states = [state];
  for (const [key, value] of Object.entries(state.data)) {
    if (!value?.expiry?.isNear || now.maxMs < value.expiry.minMs) continue;
    const expired = states.map((one) => {
      const data = { ...one.data };
      remove({ data }, key);
      return withData(one, data);
    });
    states = value.expiry.maxMs < expiredUpToMs ? expired : [...states, ...expired];
  }
  return states;
}

/** Returns the revisions after a request, or undefined if they contradict its response. */
function restamp(before: State, data: Data, request: Request): State["stamps"] | undefined {
  const stamps: Record<string, Stamps> = {};
  const isRedis = request.kind === "redis";
  const { then = [], else: otherwise = [] } = request.kind === "txn" ? request.document : {};
  const mayRecreate = isRedis ||
    [...then, ...otherwise].some(({ op }) => /^(delete|move)/.test(op));
  for (const [key, value] of Object.entries(data)) {
    if (value === undefined) continue;
    const old = before.data[key] && before.stamps[key];
    // A request that leaves a value as it was may or may not have rewritten it.
    const mayBeWritten = value !== before.data[key] ||
      isRedis && request.commands.some((words) => words.includes(key));
    stamps[key] = !mayBeWritten ? old! : {
      revision: differs(before.data, data, key) ? "newer" : "unknown",
      createRevision: old === undefined ? "newer" : mayRecreate ? "unknown" : old.createRevision,
    };
  }
  const observed = request.kind === "txn" ? request.observed : undefined;
  if (observed === undefined || data[observed.key] === undefined) return stamps;
  // Background work on a large collection can change its revision.
  if (data[observed.key]!.kind !== "string") {
    return { ...stamps, [observed.key]: { revision: "unknown", createRevision: "unknown" } };
  }
  const predicted = stamps[observed.key];
  const { revision, createRevision = predicted.createRevision } = observed;
  if (typeof predicted.revision === "number" && predicted.revision !== revision) return undefined;
  if (typeof predicted.createRevision === "number" && predicted.createRevision !== createRevision) {
    return undefined;
  }
  return { ...stamps, [observed.key]: { revision, createRevision } };
}

/** Executes an operation with one sequence of choices. Returns undefined if that is impossible. */
function execute(
  state: State,
  operation: ApiOperation,
  choose: (count: number) => number,
): State | undefined {
  const { request, now, id } = operation.input;
  const isSplit = request.kind === "redis" && request.isSplit;
  const db = new Database({ ...state.data }, now, choose, isSplit);
  let { watches } = state;
  let expected: Expected = "OK";
  switch (request.kind) {
    case "watch": {
      const { watcher, key } = request;
      watches = [...watches, { watcher, key, status: "unchanged" }];
      break;
    }
    case "clear":
      db.delete(request.key);
      break;
    case "txn": {
      const context = { db, stamps: state.stamps, newLease: request.newLease ?? -id };
      expected = executeTransaction(context, request.document);
      break;
    }
    case "redis": {
      const isBroken = ({ watcher, status }: Watch) =>
        watcher === request.watcher && status === "changed";
      if (watches.some(isBroken)) return undefined;
      watches = watches.filter(({ watcher }) => watcher !== request.watcher);
      expected = request.commands.map((words) => executeCommand(db, words));
    }
  }
  if (isKnown(operation) && !matches(expected, operation.output!)) return undefined;
  const stamps = restamp(state, db.data, request);
  const done = operation.input.isAwaited ? [...state.done, id].sort() : state.done;
  return stamps && withData({ data: state.data, stamps, watches, done }, db.data);
}

function describeState({ data, stamps, watches, done }: State): string {
  const values = Object.keys(data).filter((key) => data[key] !== undefined).sort().map((key) => {
    const { revision, createRevision } = stamps[key]!;
    return `${key}=${describeValue(data[key])} @${revision}/${createRevision}`;
  });
  const watched = watches.map(({ watcher, key, status }) => `${watcher}:${key}:${status}`).sort();
  return [...values, ...watched, ...done.map((id) => `#${id}`)].join(", ");
}

export function describeRequest(request: Request): string {
  switch (request.kind) {
    case "redis": {
      const guard = request.watcher === undefined ? "" : `if unchanged for ${request.watcher}: `;
      return abbreviate(guard + request.commands.map((words) => words.join(" ")).join("; "));
    }
    case "txn": {
      const revision = request.observed?.revision ?? request.newLease;
      return abbreviate(JSON.stringify(request.document)) + (revision ? ` @${revision}` : "");
    }
    default:
      return `${request.kind} ${request.key}`;
  }
}

export function describeReply(reply: Reply): string {
  return abbreviate(JSON.stringify(reply));
}

export const apiModel: NondeterministicModel<State, ApiOperation> = {
  name: "api",
  init: () => ({ data: {}, stamps: {}, watches: [], done: [] }),
  hash: describeState,
  steps(state, operation) {
    if (!operation.input.after.every((id) => state.done.includes(id))) return [];
    return applyExpiry(applyHolds(state, operation.input), operation.input)
      .flatMap((one) => enumerateChoices((choose) => execute(one, operation, choose)))
      .filter((next) => next !== undefined);
  },
  describe: (operation) =>
    `${describeRequest(operation.input.request)} -> ` +
    (isKnown(operation) ? describeReply(operation.output!) : "unknown"),
  describeState,
};
