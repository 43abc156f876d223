// Reduces the operations of the register-like models (`register`, `cas-register`, `kv`, `kv-txn`
// and `set`) to reads and writes of single keys, for anomaly classification.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import type { KvInput, KvOutput } from "../models/kv.ts";
import type { TxnInput, TxnOutput, TxnStep } from "../models/kv_txn.ts";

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

/** Treats each element of a set as a key. `elements` lists those that were ever added to it. */
function setAccesses(input: Fields, output: unknown, elements: ReadonlySet<Json>): Draft[] {
  const { f, value } = input;
  const set = formatKey(input.set) || "the set";
  const access = (kind: Access["kind"], element: Json | undefined, isPresent: boolean): Draft => {
    const key = `element ${formatValue(element)} of ${set}`;
    const label = kind === "write" ? `${f} ${key}` : `a read of ${key}`;
    return { kind, key, value: isPresent ? "present" : null, label };
  };
  if (f === "add" || f === "remove") return [access("write", value, f === "add")];
  if (f === "contains") return [access("read", value, output === true)];
  if (!Array.isArray(output)) return [];
  const seen = new Set<Json>(output);
  return [...new Set([...elements, ...seen])].map((one) => access("read", one, seen.has(one)));
}

/** Returns the accesses of `operations`, or none if any operation is not register-like. */
export function listAccesses(operations: readonly Operation[]): Access[] {
  const elements = new Map<Json | undefined, Set<Json>>();
  for (const { input } of operations) {
    const { f, set, value } = (input ?? {}) as Fields;
    if (f !== "add" || value === undefined) continue;
    elements.set(set, (elements.get(set) ?? new Set<Json>()).add(value));
  }
  const accesses: Access[] = [];
  for (const operation of operations) {
    const input = (operation.input ?? {}) as Fields;
    const f = input.f ?? "";
    const output = isKnown(operation) ? operation.output ?? undefined : undefined;
    const drafts = f === "txn" && input.value === undefined
      ? txnAccesses(input as TxnInput, output as TxnOutput | undefined)
      : elements.size > 0 && ["add", "remove", "contains", "read"].includes(f)
      ? setAccesses(input, output, elements.get(input.set) ?? new Set())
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
