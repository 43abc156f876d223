// Naive reference model of extended transactions, for `model.ts`. It copies the state, executes on
// the copy, and keeps the copy only on success. It deliberately does not reuse
// `src/store/commands`.

import { bytesFromLatin1, latin1FromBytes } from "../../src/base/bytes.ts";
import type {
  CommandResult,
  Expiry,
  KeyState,
  RecordView,
  TxnCommand,
  TxnOperation,
  TxnOperationResult,
} from "../../src/store/mod.ts";
import { plainValue, type StoredValue, toStoredValue } from "../../src/store/value.ts";

export interface ModelChange {
  readonly kind: "put" | "delete" | "expire";
  readonly key: string;
  readonly record?: RecordView;
}

interface ApplyContext {
  readonly timeMs: number;
  readonly revision: number;
  readonly leases: LeaseModel;
}

interface ModelLease {
  readonly key: string;
  readonly ttlMs: number;
  readonly endMs: number;
}

/** Leases by ID, and the lease of each leased key. Times are in current partition time. */
export class LeaseModel {
  constructor(
    readonly leases = new Map<number, ModelLease>(),
    readonly keys = new Map<string, number>(),
  ) {}

  copy(): LeaseModel {
    return new LeaseModel(new Map(this.leases), new Map(this.keys));
  }

  /** Returns the record with the expiry of its lease, if it has one. */
  shown<View extends { readonly key: string; readonly expiresAtMs?: number }>(record: View): View {
    const lease = this.keys.get(record.key);
    return lease === undefined ? record : { ...record, expiresAtMs: this.leases.get(lease)!.endMs };
  }

  /** Removes a lease and returns its keys in order. */
  end(lease: number): string[] {
    this.leases.delete(lease);
    const keys = [...this.keys].filter(([, one]) => one === lease).map(([key]) => key).sort();
    for (const key of keys) this.keys.delete(key);
    return keys;
  }
}

class Failed extends Error {
  constructor(readonly result: CommandResult) {
    super();
  }
}

/** Executes one branch, and changes `records` only if the transaction succeeds. */
export function runNaively(
  records: Map<string, RecordView>,
  { then, else: otherwise, onFailure }: TxnCommand,
  succeeded: boolean,
  generation: ApplyContext,
): { result: CommandResult; changes: ModelChange[] } {
  const leases = generation.leases.copy();
  const state = { records: new Map(records), changes: [] as ModelChange[], ...generation, leases };
  const results: TxnOperationResult[] = [];
  try {
    for (const [i, operation] of (succeeded ? then : otherwise).entries()) {
      const one = operate(state, operation);
      if (one.kind === "failed" && onFailure !== "continue") {
        throw new Failed({ kind: "txn-failed", operation: i, error: one.error });
      }
      results.push(one);
    }
  } catch (cause) {
    if (cause instanceof Failed) return { result: cause.result, changes: [] };
    throw cause;
  }
  records.clear();
  for (const [key, record] of state.records) records.set(key, record);
  for (const part of ["leases", "keys"] as const) {
    generation.leases[part].clear();
    for (const [id, one] of leases[part]) generation.leases[part].set(id as never, one as never);
  }
  const result = { kind: "txn", succeeded, revision: generation.revision, results } as const;
  return { result, changes: state.changes };
}

interface State extends ApplyContext {
  readonly records: Map<string, RecordView>;
  readonly changes: ModelChange[];
}

function live(state: State, key: string): RecordView | undefined {
  const record = state.records.get(key);
  if (record === undefined) return undefined;
  return record.expiresAtMs !== undefined && record.expiresAtMs <= state.timeMs
    ? undefined
    : state.leases.shown(record);
}

function drop(state: State, key: string, kind: "delete" | "expire"): void {
  state.records.delete(key);
  state.leases.keys.delete(key);
  state.changes.push({ kind, key });
}

function due(state: State, expiry: Expiry, before: RecordView | undefined): number | undefined {
  if (expiry.kind === "keep") return before?.expiresAtMs;
  if (expiry.kind === "none") return undefined;
  if (expiry.kind === "lease") {
    return state.leases.leases.get(expiry.lease || state.revision)!.endMs;
  }
  return expiry.kind === "at" ? expiry.timeMs : state.timeMs + expiry.ttlMs;
}

function store(
  state: State,
  key: string,
  value: StoredValue,
  contentType: string,
  expiry: Expiry,
): number {
  const before = live(state, key);
  const lease = expiry.kind === "lease"
    ? expiry.lease || state.revision
    : expiry.kind === "keep" && before !== undefined
    ? state.leases.keys.get(key)
    : undefined;
  const expiresAtMs = lease === undefined ? due(state, expiry, before) : undefined;
  if (before === undefined && state.records.has(key)) drop(state, key, "expire");
  if (expiresAtMs !== undefined && expiresAtMs <= state.timeMs) {
    if (before !== undefined) drop(state, key, "expire");
    return 0;
  }
  const { revision } = state;
  const createRevision = before?.createRevision ?? revision;
  const record = { key, value, contentType, revision, createRevision, expiresAtMs };
  state.records.set(key, record);
  state.leases.keys.delete(key);
  if (lease !== undefined) state.leases.keys.set(key, lease);
  state.changes.push({ kind: "put", key, record });
  return revision;
}

function held(record: RecordView | undefined): KeyState {
  return record === undefined ? { revision: 0 } : { revision: record.revision, record };
}

function operate(state: State, operation: TxnOperation): TxnOperationResult {
  const { revision } = state;
  const { leases } = state.leases;
  if ("expiry" in operation && operation.expiry?.kind === "lease") {
    const id = operation.expiry.lease || revision;
    if (!leases.has(id)) return { kind: "failed", error: "no-lease" };
  }
  switch (operation.kind) {
    case "grant": {
      const { key, ttlMs } = operation;
      leases.set(revision, { key, ttlMs, endMs: state.timeMs + ttlMs });
      return { kind: "lease", lease: revision, ttlMs };
    }
    case "renew": {
      const { key, lease } = operation;
      if (leases.get(lease)?.key !== key) return { kind: "failed", error: "no-lease" };
      const { ttlMs } = leases.get(lease)!;
      leases.set(lease, { key, ttlMs, endMs: state.timeMs + ttlMs });
      return { kind: "lease", lease, ttlMs };
    }
    case "drop": {
      const dropped = leases.get(operation.lease)?.key === operation.key;
      if (!dropped) return { kind: "dropped", dropped, deletedCount: 0 };
      const keys = state.leases.end(operation.lease);
      for (const key of keys) drop(state, key, "delete");
      return { kind: "dropped", dropped, deletedCount: keys.length };
    }
    case "get":
      return { kind: "get", ...held(live(state, operation.key)) };
    case "put": {
      const { key, value, contentType, only } = operation;
      const before = live(state, key);
      const extra = operation.previous ? { previous: held(before) } : {};
      if (only === "present" && before === undefined || only === "absent" && before !== undefined) {
        return { kind: "skipped", revision: before?.revision ?? 0, ...extra };
      }
      const expiry = operation.expiry ?? { kind: "none" };
      const after = store(state, key, toStoredValue(value), contentType, expiry);
      return { kind: "put", created: before === undefined, revision: after, ...extra };
    }
    case "putStamped": {
      const key = `${operation.prefix}${
        `000000000000000${revision.toString(16)}`.slice(-16)
      }${operation.suffix}`;
      const created = live(state, key) === undefined;
      const { value, contentType, expiry = { kind: "none" } } = operation;
      const after = store(state, key, toStoredValue(value), contentType, expiry);
      return { kind: "put", created, revision: after, key };
    }
    case "delete": {
      const before = live(state, operation.key);
      if (before !== undefined) drop(state, operation.key, "delete");
      const extra = operation.previous ? { previous: held(before) } : {};
      return { kind: "delete", deleted: before !== undefined, revision, ...extra };
    }
    case "deleteRange": {
      const { start, end } = operation;
      const doomed = [...state.records.keys()].filter((key) =>
        key >= start && key < end && live(state, key) !== undefined
      ).sort();
      for (const key of doomed) drop(state, key, "delete");
      return { kind: "deleteRange", deletedCount: doomed.length };
    }
    case "touch": {
      const { key, expiry, has, only } = operation;
      const before = live(state, key);
      if (before === undefined) return { kind: "touch", touched: false, revision: 0 };
      const unchanged = { kind: "touch", touched: false, revision: before.revision } as const;
      const [was, will] = [before.expiresAtMs ?? 1e300, due(state, expiry, before) ?? 1e300];
      if (has === "expiry" && was === 1e300 || has === "no-expiry" && was !== 1e300) {
        return unchanged;
      }
      if (only === "later" && will <= was || only === "earlier" && will >= was) return unchanged;
      const after = store(state, key, before.value, before.contentType, expiry);
      return { kind: "touch", touched: true, revision: after };
    }
  }
  // The remaining operations compute a new value from the existing value.
  const { key, expiry = { kind: "keep" } } = operation;
  const before = live(state, key);
  const contentType = before?.contentType ?? operation.contentType;
  const text = before === undefined ? undefined : plainValue(before.value);
  const write = (value: string) => store(state, key, value, contentType, expiry);
  switch (operation.kind) {
    case "increment": {
      let number = operation.initial ?? 0n;
      if (text !== undefined) {
        if (!/^-?\d+$/.test(text) || String(BigInt(text)) !== text) {
          return { kind: "failed", error: "not-a-number" };
        }
        number = BigInt(text);
        if (BigInt.asIntN(64, number) !== number) return { kind: "failed", error: "not-a-number" };
      }
      number += operation.amount;
      const { min = -(2n ** 63n), max = 2n ** 63n - 1n } = operation;
      if (operation.beyond === "clamp") {
        if (number < min) number = min;
        if (number > max) number = max;
      } else if (operation.beyond === "wrap") {
        // Wraps by adding whole spans, so that it differs from the store's remainder formula.
        const round = max - min + 1n;
        if (number > max) number -= round * ((number - max + round - 1n) / round);
        if (number < min) number += round * ((min - number + round - 1n) / round);
      } else if (number < min || number > max) return { kind: "failed", error: "out-of-range" };
      return { kind: "number", value: `${number}`, revision: write(`${number}`) };
    }
    case "sum":
    case "min":
    case "max": {
      let number = operation.operand;
      if (before !== undefined) {
        if (before.contentType !== operation.contentType || text!.length !== 8) {
          return { kind: "failed", error: "wrong-type" };
        }
        const old = new DataView(bytesFromLatin1(text!).buffer).getBigUint64(0, true);
        if (operation.kind === "sum") number = (number + old) % 2n ** 64n;
        else if ((operation.kind === "min") === (old < number)) number = old;
      }
      const bytes = new DataView(new ArrayBuffer(8));
      bytes.setBigUint64(0, number, true);
      const after = write(latin1FromBytes(new Uint8Array(bytes.buffer)));
      return { kind: "number", value: `${number}`, revision: after };
    }
    case "append":
    case "splice": {
      const bytes = [...bytesFromLatin1(text ?? "")];
      if (operation.kind === "splice" && operation.bytes.length === 0) {
        return { kind: "length", length: bytes.length, revision: before?.revision ?? 0 };
      }
      const offset = operation.kind === "splice" ? operation.offset : bytes.length;
      operation.bytes.forEach((byte, i) => bytes[offset + i] = byte);
      const full = Uint8Array.from({ length: bytes.length }, (_, i) => bytes[i] ?? 0);
      return { kind: "length", length: full.length, revision: write(latin1FromBytes(full)) };
    }
  }
}
