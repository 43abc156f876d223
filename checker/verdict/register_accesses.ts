// Reduces the operations of the register-like models (`register`, `cas-register`, `kv`, `kv-txn`
// and `set`) to reads and writes of single keys, for anomaly classification.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import type { KvInput, KvOutput } from "../models/kv.ts";
import type { TxnInput, TxnOutput, TxnStep } from "../models/kv_txn.ts";
import { canonical } from "../models/values.ts";

/** A read or write of one key by one operation. */
export interface Access {
  readonly operation: Operation;
  /** A `condition` is the read that a successful conditional write implies. */
  readonly kind: "read" | "write" | "condition";
  readonly key: string;
  /** The value, or null if the key is absent. Undefined if only the revision is known. */
  readonly value: Json | undefined;
  readonly revision?: number | undefined;
  /** True for an expiry, which may happen at any time after its operation was called. */
  readonly isDeferred?: boolean;
  /** True for a read of a whole set, which shows each of its elements. */
  readonly isWhole?: boolean;
  /** Description of the request, such as `put r1=121`. */
  readonly label: string;
}

type Draft = Omit<Access, "operation">;

const VALUE_CHARACTERS_MAX = 60;

/** Formats a value as JSON, abbreviated if it is long. */
export function formatValue(value: Json | undefined): string {
  const text = JSON.stringify(value ?? null);
  return text.length > VALUE_CHARACTERS_MAX ? `${text.slice(0, VALUE_CHARACTERS_MAX)}…` : text;
}

function formatKey(key: unknown): string {
  return typeof key === "string" ? key : key === undefined ? "" : formatValue(key as Json);
}

function kvAccesses(input: KvInput, output: KvOutput | undefined): Draft[] {
  const key = formatKey(input.key);
  const { f, ifMatch, ifNoneMatch } = input;
  const { status, revision } = output ?? {};
  const value = f === "delete" ? null : input.value;
  const label = f === "put" || f === "cas" ? `${f} ${key}=${formatValue(value)}` : `${f} ${key}`;
  if (status === 404) return [{ kind: "read", key, value: null, label }];
  if (f === "get") return [{ kind: "read", key, value: output?.value, revision, label }];
  if (status === 412) return [{ kind: "read", key, value: undefined, revision, label }];
  const drafts: Draft[] = [];
  if (typeof ifMatch === "number") {
    drafts.push({ kind: "condition", key, value: undefined, revision: ifMatch, label });
  } else if (ifNoneMatch !== undefined) drafts.push({ kind: "condition", key, value: null, label });
  else if (status === 201) drafts.push({ kind: "read", key, value: null, label });
  if (f !== "touch") drafts.push({ kind: "write", key, value, revision, label });
  if (input.ttl !== undefined) {
    drafts.push({ kind: "write", key, value: null, isDeferred: true, label });
  }
  return drafts;
}

function txnAccesses(input: TxnInput, output: TxnOutput | undefined): Draft[] | undefined {
  const { then = [], else: otherwise = [] } = input;
  // Without a response, either branch may have run.
  const steps: readonly TxnStep[] = output === undefined
    ? [...then, ...otherwise]
    : output.succeeded
    ? then
    : otherwise;
  const drafts: Draft[] = [];
  for (const compare of output?.succeeded ? input.if ?? [] : []) {
    const condition = { kind: "condition", key: compare.key, label: "a transaction" } as const;
    if (compare.target === "exists") {
      if (!compare.exists) drafts.push({ ...condition, value: null });
    } else if (compare.operator !== "=") continue;
    else if (compare.target === "value") drafts.push({ ...condition, value: compare.value });
    else if (compare.target === "revision") {
      drafts.push({ ...condition, value: undefined, revision: compare.revision });
    }
  }
  const written = new Set<string>();
  for (const [i, step] of steps.entries()) {
    if (step.kind === "get") {
      const result = output?.results?.[i];
      if (result === undefined || written.has(step.key)) continue;
      const value = result.found === false ? null : result.value;
      const label = `get ${step.key} in a transaction`;
      drafts.push({ kind: "read", key: step.key, value, revision: result.revision, label });
    } else if (step.kind === "put" || step.kind === "delete") {
      const { key } = step;
      const value = step.kind === "put" ? step.value : null;
      const request = step.kind === "put" ? `put ${key}=${formatValue(value)}` : `delete ${key}`;
      written.add(key);
      const label = `${request} in a transaction`;
      drafts.push({ kind: "write", key, value, revision: output?.revision, label });
    } else return undefined;
  }
  return drafts;
}

interface Fields {
  readonly f?: string;
  readonly key?: Json;
  readonly set?: Json;
  readonly value?: Json;
}

function registerAccesses({ f, key: name, value }: Fields, operation: Operation): Draft[] {
  const key = formatKey(name);
  const of = key === "" ? "" : ` of key ${key}`;
  const output = operation.output as Json | undefined;
  if (f === "read") return [{ kind: "read", key, value: output, label: `a read${of}` }];
  if (f === "write") {
    return [{ kind: "write", key, value, label: `write ${formatValue(value)}${of}` }];
  }
  if (output === false || operation.failed || !Array.isArray(value)) return [];
  const label = `cas ${formatValue(value[0])} to ${formatValue(value[1])}${of}`;
  return [
    { kind: "condition", key, value: value[0], label },
    { kind: "write", key, value: value[1], label },
  ];
}

const SET_FUNCTIONS: readonly string[] = ["add", "remove", "contains", "read"];
/** Number of accesses to a set above which repetitions of an element's state are left out. */
const SET_ACCESSES_MAX = 50_000;
/** Number of last reads of a set that are never left out, because they can prove a loss. */
const LAST_READS = 8;

export function formatSet(operation: Operation): string {
  const { set, key } = operation.input as Fields;
  return formatKey(set ?? key) || "the set";
}

/** Returns the accesses to one set, treating each element as a key. */
function setAccesses(name: string, operations: readonly Operation[]): Access[] {
  const accesses: Access[] = [];
  const add = (operation: Operation, kind: Access["kind"], element: string, isThere: boolean) => {
    const { f } = operation.input as Fields;
    const key = `element ${element} of ${name}`;
    const label = kind === "write" ? `${f} ${key}` : `a read of ${key}`;
    const value = isThere ? "present" : null;
    accesses.push({ operation, kind, key, value, label, isWhole: f === "read" });
  };
  /** The return of the last write of each element. */
  const writtenBy = new Map<string, number>();
  const reads: Operation[] = [];
  for (const operation of operations) {
    const { f, value } = operation.input as Fields;
    if (f === "add" || f === "remove") {
      add(operation, "write", canonical(value), f === "add");
      writtenBy.set(canonical(value), operation.return ?? Infinity);
    } else if (!isKnown(operation)) continue;
    else if (f === "contains") add(operation, "read", canonical(value), operation.output === true);
    else if (Array.isArray(operation.output)) reads.push(operation);
  }
  reads.sort((a, b) => a.call - b.call);
  const isLarge = reads.length * writtenBy.size > SET_ACCESSES_MAX;
  const elementsOf = (read?: Operation) => new Set((read?.output as Json[] ?? []).map(canonical));
  let [before, seen] = [elementsOf(), elementsOf(reads[0])];
  reads.forEach((read, i) => {
    const after = elementsOf(reads[i + 1]);
    for (const element of seen) if (!writtenBy.has(element)) writtenBy.set(element, Infinity);
    for (const [element, end] of writtenBy) {
      const isThere = seen.has(element);
      const isRepetition = isLarge && i > 0 && before.has(element) === isThere &&
        (isThere
          ? after.has(element)
          : i < reads.length - LAST_READS && (end < reads[i - 1]!.call || end >= read.call));
      if (!isRepetition) add(read, "read", element, isThere);
    }
    [before, seen] = [seen, after];
  });
  return accesses;
}

export function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group === undefined) groups.set(keyOf(item), [item]);
    else group.push(item);
  }
  return groups;
}

/** Returns whether the operations are those of sets. */
export function isSetHistory(operations: readonly Operation[]): boolean {
  const functions = new Set(operations.map(({ input }) => (input as Fields | null)?.f ?? ""));
  return functions.has("add") && [...functions].every((f) => SET_FUNCTIONS.includes(f));
}

/**
 * Returns the accesses of `operations`, or none if any operation is not register-like.
 *
 * @param areOfSets whether the whole history is one of sets, which a part of it may not show
 */
export function listAccesses(
  operations: readonly Operation[],
  areOfSets: boolean = isSetHistory(operations),
): Access[] {
  if (areOfSets) {
    return [...groupBy(operations, formatSet)].flatMap(([name, own]) => setAccesses(name, own));
  }
  const accesses: Access[] = [];
  for (const operation of operations) {
    const input = (operation.input ?? {}) as Fields;
    const f = input.f ?? "";
    const output = isKnown(operation) ? operation.output ?? undefined : undefined;
    const drafts = f === "txn" && input.value === undefined
      ? txnAccesses(input as TxnInput, output as TxnOutput | undefined)
      : f === "read" || f === "write" || (f === "cas" && !("ifMatch" in input))
      ? registerAccesses(input, operation)
      : ["get", "put", "cas", "delete", "touch"].includes(f)
      ? kvAccesses(input as KvInput, output as KvOutput | undefined)
      : undefined;
    if (drafts === undefined) return [];
    for (const draft of drafts) {
      if (draft.kind === "write" || isKnown(operation)) accesses.push({ ...draft, operation });
    }
  }
  return accesses;
}
