// Converts the results of the SDK and of the HTTP API to the replies of the model.

import { latin1FromBytes, utf8Bytes } from "../../../../src/base/bytes.ts";
import { decodeValue } from "../../../../src/client/encoding/value.ts";
import type { TxnOperation, TxnResult } from "../../../../src/client/txn.ts";
import type { Environment } from "./environment.ts";
import type { Outcome } from "./history.ts";
import type { KeyGroup } from "./key_group.ts";
import { compareText } from "./model/command.ts";
import { type Reply, UNOBSERVED } from "./model/database.ts";
import type { Request } from "./model/specification.ts";
import { ABORTED } from "./model/transactions.ts";

export type TxnRequest = Request & { readonly kind: "txn" };

/** An entry of the SDK or a record of the HTTP API. */
export interface RecordFields {
  readonly value?: unknown;
  readonly contentType?: string;
  readonly long?: true;
  readonly revision: number;
  readonly createRevision?: number;
}

/** Returns the transaction that equals `operation`, conditional on `revision` if it is given. */
export function toRequest(operation: TxnOperation, revision?: number): TxnRequest {
  const { key } = operation as { key: string };
  const guard = revision === undefined ? {} : { if: [{ key, revision }] };
  return { kind: "txn", document: { ...guard, then: [operation] } };
}

/** Returns a transaction that only tests whether `key` exists. */
export function toExistsRequest(key: string): TxnRequest {
  return { kind: "txn", document: { if: [{ key, exists: true }], then: [] } };
}

/** Returns the outcome of a transaction that ran `then`, with one result for each operation. */
export function succeeded(...results: Reply[]): Outcome {
  return { reply: [1, ...results.map((result) => [result])] };
}

export const CONFLICT: Outcome = { reply: [0] };

/** Returns a record's value. `record` is undefined if a replayed result omitted it. */
export function showRecord(record: RecordFields | null | undefined): Reply {
  if (record === undefined || record?.long) return UNOBSERVED;
  if (record?.contentType === undefined) return null;
  const value = decodeValue(record);
  if (value instanceof Uint8Array) return latin1FromBytes(value);
  if (typeof value === "string") return latin1FromBytes(utf8Bytes(value));
  switch (/redis-(\w+)/.exec(record.contentType)?.[1]) {
    case "set":
      return (value as string[]).toSorted();
    case "hash":
      return Object.entries(value as object).sort(([a], [b]) => compareText(a, b));
    case "stream":
      return (value as { entries: string[][] }).entries.map(([id, , text]) => [parseInt(id), text]);
    default:
      return value as Reply;
  }
}

/** Records the revisions that a response revealed, for the model and for later comparisons. */
export function observe(group: KeyGroup, request: TxnRequest, key: string, seen: RecordFields) {
  const { revision, createRevision } = seen;
  if (!revision) return;
  request.observed = { key, revision, createRevision };
  group.revisions.set(key, { revision, createRevision: createRevision ?? 0 });
}

type Shown = { readonly entry?: RecordFields | null; readonly record?: RecordFields | null };

export function toTxnOutcome(group: KeyGroup, request: TxnRequest, txn: TxnResult): Outcome {
  const show = (state: Shown) => showRecord("record" in state ? state.record : state.entry);
  const results = txn.results.map((result): Reply => {
    const previous = "previous" in result ? [show(result.previous!)] : [];
    switch (result.op) {
      case "get":
        return [show(result)];
      case "put":
        return [result.created ? "created" : "replaced", ...previous];
      case "skipped":
        return ["skipped", ...previous];
      case "delete":
        return [Number(result.deleted), ...previous];
      case "deleteRange":
        return [result.deletedCount];
      case "touch":
        return [Number(result.touched)];
      case "length":
        return [result.length];
      case "number":
        return [Number(result.value)];
      case "lease":
        if (request.document.then![0].op === "grant") {
          group.leases.push(request.newLease = result.lease);
        }
        return ["lease"];
      case "dropped":
        return [Number(result.dropped), result.deletedCount];
      case "failed":
        return `!${result.error}`;
    }
  });
  return { reply: [Number(txn.succeeded), ...results] };
}

/** Returns the outcome of an SDK error or an HTTP problem. */
export function toErrorOutcome(
  env: Environment,
  error: { code: string; status: number; outcome: "none" | "unknown"; message: string },
): Outcome {
  const { code, status, outcome, message } = error;
  if (!["not-a-number", "out-of-range", "no-lease"].includes(code)) {
    // A large collection that does not fit in a response is no error of the cluster.
    if (code !== "long-value") env.onError(`${code} (${status}): ${message}`);
    return outcome;
  }
  return outcome === "none" ? { reply: ABORTED } : outcome;
}
