// The public types of an edge proxy's outbox.

import type { Key } from "./encoding/key.ts";
import type { TxnDocument } from "./txn.ts";
import type { CallOptions } from "./types.ts";

/**
 * State of an entry in an outbox. `pending` means that the proxy has stored it durably, and
 * `unknown` that the proxy cannot know whether the cluster has applied it.
 */
export type OutboxState = "pending" | "applied" | "rejected" | "unknown";

/** Options for {@linkcode Outbox.get}. */
export interface OutboxWaitOptions extends CallOptions {
  /** Time to wait for the cluster's verdict, up to a minute. An offline proxy responds at once. */
  readonly waitMs?: number | undefined;
}

/** Options for {@linkcode AtomicOperation.submit}. */
export interface SubmitOptions extends OutboxWaitOptions {
  /** Whether a set or a delete may replace a newer value, and so needs no check of its key. */
  readonly overwrite?: boolean | undefined;
}

/** Options for {@linkcode Outbox.list}. */
export interface OutboxListOptions extends CallOptions {
  /** Start of the IDs to list. */
  readonly prefix?: string | undefined;
  readonly state?: OutboxState | undefined;
}

/** Result of {@linkcode AtomicOperation.submit}. */
export interface Submitted {
  readonly id: string;
  readonly state: OutboxState;
  /** Why the entry is `rejected` or `unknown`, such as `condition-failed`. */
  readonly reason?: string;
  /**
   * Present if the outbox already had the ID. `state` is then that of the stored entry, whose
   * transaction is the `same` as this one, or `different`.
   */
  readonly repeat?: "same" | "different";
}

/** An entry of an outbox. */
export interface OutboxEntry<T = unknown> extends Omit<Submitted, "repeat"> {
  /** Unix time of the submission, by the proxy's clock. */
  readonly acceptedAtMs: number;
  /** The transaction, in the format of `POST /txn`. */
  readonly txn: TxnDocument;
  /** The values that the transaction sets, by key. */
  readonly values: ReadonlyMap<Key, T>;
}

/**
 * The entries that a site has submitted, whether or not they are delivered yet. The edge proxy
 * serves them, also offline. A token sees the entries whose ID and keys it may read.
 */
export interface Outbox {
  /** Returns an entry, or undefined if the outbox does not have the ID. */
  get<T = unknown>(id: string, options?: OutboxWaitOptions): Promise<OutboxEntry<T> | undefined>;
  /** Lists the entries in the order of their submission. */
  list<T = unknown>(options?: OutboxListOptions): AsyncIterableIterator<OutboxEntry<T>>;
}
