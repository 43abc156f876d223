// Finds the entries that have made a batch fail, from home's response. Where these functions find
// none, the courier halves the batch.

import { latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { fieldSlices, skipSpace } from "../../client/encoding/json_slices.ts";
import { recordTexts } from "../../client/encoding/records.ts";
import { isJsonType } from "../../client/encoding/value.ts";
import { keyText } from "../../http/value_format.ts";
import { evaluateRecordCompare, type RecordCompare } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import type { Batch, Verdict } from "./batch.ts";
import type { GetResult, Refusal, TxnResponse } from "./home_client.ts";
import { parseItemKey, type QueuedOperation, toCommand } from "./queued_txn.ts";

/** Verdicts by `seq`. */
export type Verdicts = Map<number, Verdict>;

/** The failures that depend only on the kind of an operation, and on its key's value. */
const TYPE_CODES = ["not-a-number", "wrong-type"];

export function describeFalseComparison(keys: readonly Key[]): Verdict {
  const names = [...new Set(keys)].slice(0, 3).map(keyText).join(" or ");
  return { reason: "condition-failed", detail: `A comparison of ${names} is false` };
}

/** Returns the stored bytes of a record. A JSON value stands verbatim in the record's `source`. */
function findBytes(record: NonNullable<GetResult["record"]>, source: string): string {
  const { value, encoding, contentType } = record;
  if (encoding === "base64") return atob(value as string);
  if (!isJsonType(contentType)) return latin1FromBytes(utf8Bytes(value as string));
  const { start, end } = fieldSlices(source).get("value")!;
  const text = source.slice(source.lastIndexOf(":", start - 1) + 1, skipSpace(source, end));
  return latin1FromBytes(utf8Bytes(text));
}

/** Returns the members with a comparison that is false for a response to gets of `keys`. */
export function blameComparisons(
  { members }: Batch,
  keys: readonly Key[],
  { results, text }: TxnResponse,
): Verdicts {
  const indexes = new Map(keys.map((key, i) => [key, i]));
  let sources: (string | undefined)[] | undefined;
  const isFalse = (compare: RecordCompare) => {
    const { key } = compare;
    const i = indexes.get(key)!;
    const { revision, record } = results[i];
    if (!record) return !evaluateRecordCompare(compare, undefined);
    const needsValue = compare.target === "value";
    if (needsValue && record.long) return false;
    const value = needsValue ? findBytes(record, (sources ??= recordTexts(text))[i]!) : "";
    const view: RecordView = { ...record, key, value, revision, expiresAtMs: undefined };
    return !evaluateRecordCompare(compare, view);
  };
  const verdicts: Verdicts = new Map();
  for (const { seq, txn } of members) {
    const failed = (toCommand({ if: txn.if, then: [] }).compares as RecordCompare[]).find(isFalse);
    if (failed !== undefined) verdicts.set(seq, describeFalseComparison([failed.key]));
  }
  return verdicts;
}

/** Returns the member whose operation has failed, and the later ones that must fail alike. */
export function blameOperation({ members, sums }: Batch, refusal: Refusal): Verdicts {
  const { code, detail, operation = Infinity } = refusal;
  const verdicts: Verdicts = new Map();
  let index = operation;
  const at = members.findIndex(({ then }) => (index -= then.length) < 0);
  const failed = members[at]?.then.at(index);
  if (failed === undefined || members[at].verdict !== undefined) return verdicts;
  const isOfType = TYPE_CODES.includes(code);
  if (!isOfType && sums.has(failed)) return verdicts;
  const key = parseItemKey(failed);
  const verdict = { reason: code, detail: `${keyText(key)}: ${detail}`, isDependent: true };
  verdicts.set(members[at].seq, verdict);
  // A rejected member leaves the key as it is, so the same first operation on it fails again.
  const isAlike = (one: QueuedOperation) =>
    isOfType ? one.op === failed.op : JSON.stringify(one) === JSON.stringify(failed);
  const isOnKey = (one: QueuedOperation) => parseItemKey(one) === key;
  if (members[at].then.find(isOnKey) !== failed) return verdicts;
  for (const { seq, txn } of members.slice(at + 1)) {
    const first = txn.then.find(isOnKey);
    if (first === undefined) continue;
    if (!isAlike(first)) break;
    verdicts.set(seq, verdict);
  }
  return verdicts;
}

/**
 * Adds `found` to `verdicts`. A later verdict that depends on earlier entries no longer holds, and
 * neither do those after it, because its entry's writes were left out when they were reached.
 */
export function addVerdicts(verdicts: Verdicts, found: Verdicts): void {
  const first = Math.min(...found.keys());
  const dependent = verdicts.entries().filter(([seq, one]) => seq > first && one.isDependent);
  const withdrawnFrom = Math.min(...dependent.map(([seq]) => seq));
  for (const seq of verdicts.keys()) if (seq >= withdrawnFrom) verdicts.delete(seq);
  for (const [seq, verdict] of found) if (seq < withdrawnFrom) verdicts.set(seq, verdict);
}
