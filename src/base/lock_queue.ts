// FIFO wait queue of a lock or an election, as in the lock recipes of ZooKeeper and etcd. The SDK
// and the HTTP routes both build their transactions here, in the form that `POST /txn` takes.
//
// 1. Join: one transaction grants a lease and creates a leased entry under the queue's prefix
//    (`lock_keys.ts`). Its revision is both the lease ID and the fencing token.
// 2. Wait: the waiter renews its lease until no older entry exists.
// 3. Hold: the oldest entry is the head, and holds the lock. Later entries have greater tokens, so
//    the head stays the head for as long as it exists.
// 4. Release: dropping the lease deletes the entry, as does the lease's expiry.

import type { Revision } from "./ids.ts";
import { waiterPrefix } from "./lock_keys.ts";

export const LEASE_TTL_MS_DEFAULT = 10_000;
export const LEASE_TTL_MS_MIN = 500;
/** Number of renewals per TTL. If one is lost, the next still arrives in time. */
export const RENEWALS_PER_TTL = 3;
/**
 * Duration of an SDK's long poll. A node cannot tell a proxy's timeout from the client's death, so
 * the poll ends before a timeout of two seconds would.
 */
export const LOCK_POLL_MS = 1800;

/** Identifies an entry of a queue. */
export interface QueueEntry {
  /** Key prefix of the queue. */
  readonly prefix: string;
  readonly token: Revision;
  /** Whole key of the entry, if its suffix is known. */
  readonly key?: string;
}

/** Builds the comparison that is true if nobody holds the lock or waits for it. */
export function compareEmpty(prefix: string) {
  return { prefix, exists: false } as const;
}

/** Builds the comparison that is true while the entry exists. */
export function compareEntry({ prefix, token, key }: QueueEntry) {
  return key === undefined
    ? { prefix: waiterPrefix(prefix, token), exists: true } as const
    : { key, exists: true } as const;
}

/** Builds the operations that append an entry. `value` has the value fields of a put. */
export function joinOperations<Value extends object>(
  prefix: string,
  suffix: string,
  ttlSeconds: number,
  value: Value,
) {
  return [
    { op: "grant", key: prefix, ttl: ttlSeconds },
    { op: "putStamped" as const, prefix, suffix, ...value, lease: "new" as const },
  ] as const;
}

/** Builds a renewal. It fails if the entry was deleted, so deleting the key revokes the lock. */
export function renewalTxn(entry: QueueEntry) {
  const renew = { op: "renew", key: entry.prefix, lease: entry.token } as const;
  return { if: [compareEntry(entry)], then: [renew] } as const;
}

/**
 * Builds a renewal that also gives the entry a new revision. A node does not remove such an entry
 * when a connection closes, because its client has continued on another connection.
 */
export function rewriteTxn(entry: QueueEntry) {
  const { prefix, token, key = waiterPrefix(prefix, token) } = entry;
  const renewal = renewalTxn(entry);
  return { ...renewal, then: [...renewal.then, { op: "touch", key, lease: token }] } as const;
}

export function releaseTxn({ prefix, token }: QueueEntry) {
  return { then: [{ op: "drop", key: prefix, lease: token }] } as const;
}

/**
 * Returns the oldest entry. Key order is not enough: on a cluster without leases, entries have
 * random names, which sort before all stamped names.
 */
export function findHead<Entry extends { readonly createRevision: Revision }>(
  entries: readonly Entry[],
): Entry | undefined {
  let head: Entry | undefined;
  for (const entry of entries) {
    if (head === undefined || entry.createRevision < head.createRevision) head = entry;
  }
  return head;
}
