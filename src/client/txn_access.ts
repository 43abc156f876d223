// Describes which keys a transaction has changed or read (`calls/key_access.ts`).

import { AFTER_ALL_KEYS, type KeyRange } from "../base/key_ranges.ts";
import { isWaiterKey } from "../base/lock_keys.ts";
import {
  ALL_KEYS,
  describeRead,
  type KeyAccess,
  toKeyRange,
  toPrefixRange,
} from "./calls/key_access.ts";
import { findRoutingKey, latin1OfMembers } from "./encoding/key.ts";
import type { Compare, TxnDocument, TxnOperation } from "./txn.ts";
import type { Revision } from "./types.ts";

/** The fields of a response to `POST /txn` that show what the transaction did. */
export interface TxnEffects {
  readonly succeeded: boolean;
  readonly results: readonly OperationEffect[];
}

interface OperationEffect {
  readonly op: string;
  readonly revision?: Revision;
  readonly deletedCount?: number;
}

/** Returns the key, the prefix or the range that a comparison or an operation names. */
function findRange(part: object): KeyRange {
  const start = findRoutingKey(part);
  const { key, key64, prefix, prefix64, end, end64 } = part as Record<string, string | undefined>;
  if ((key ?? key64) !== undefined) return toKeyRange(start);
  if ((prefix ?? prefix64) !== undefined) return toPrefixRange(start);
  return { start, end: latin1OfMembers({ key: end, key64: end64 }) || AFTER_ALL_KEYS };
}

/** Returns the revision that a comparison requires of its key, if it requires exactly one. */
function findRequiredRevision(compare: Compare): Revision | undefined {
  return "revision" in compare && (compare.op ?? "=") === "=" ? compare.revision : undefined;
}

function describeCompares(compares: readonly Compare[], succeeded: boolean): KeyAccess[] {
  // A failure does not tell which comparison was false. A lease that has ended had any keys.
  if (!succeeded) return compares.map((one) => "lease" in one ? ALL_KEYS : findRange(one));
  const found = new Map<string, Revision>();
  return compares.flatMap((compare): KeyAccess | KeyAccess[] => {
    if ("lease" in compare) return [];
    // The range has no keys but those whose revisions are compared.
    if ("others" in compare) return { ...findRange(compare), found };
    const revision = findRequiredRevision(compare);
    if (revision === undefined) return findRange(compare);
    const key = findRoutingKey(compare);
    if (revision > 0) found.set(key, revision);
    return describeRead(key, revision);
  });
}

function describeOperation(operation: TxnOperation, effect?: OperationEffect): KeyAccess[] {
  const key = findRoutingKey(operation);
  switch (operation.op) {
    case "get":
      return [
        effect?.revision === undefined ? toKeyRange(key) : describeRead(key, effect.revision),
      ];
    case "grant":
    case "renew":
      return [];
    case "drop": {
      if (effect?.deletedCount === 0) return [];
      // Any client can attach any key to a lease, but a waiter's first key is its own entry.
      return [isWaiterKey(key) && effect?.deletedCount === 1 ? toPrefixRange(key) : ALL_KEYS];
    }
    case "move": {
      const from = latin1OfMembers({ key: operation.from, key64: operation.from64 });
      return [toKeyRange(key), toKeyRange(from)];
    }
    default:
      return [findRange(operation)];
  }
}

export function listTxnAccesses(document: TxnDocument, effects: TxnEffects): KeyAccess[] {
  const { succeeded, results } = effects;
  const operations = (succeeded ? document.then : document.else) ?? [];
  return [
    ...describeCompares(document.if ?? [], succeeded),
    ...operations.flatMap((operation, i) => describeOperation(operation, results[i])),
  ];
}
