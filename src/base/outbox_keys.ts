// The keys that an edge proxy's outbox keeps in the cluster, all under `{outbox/NAME}/`. Proxies and
// `kv outbox` share this layout, and it is a stored format.

import { coordinationPrefix } from "./lock_keys.ts";

export const OUTBOX_PREFIX = "{outbox/";

export interface OutboxKeys {
  /** Prefix of all the other keys, which the proxy's token must be able to read and write. */
  readonly prefix: string;
  /** Prefix of the delivery's position in each of the proxy's files. */
  readonly cursors: string;
  /** Prefix of the {@linkcode Rejection} records, in the order of their entries. */
  readonly rejected: string;
  /** Prefix of the transactions that did not fit in their records. */
  readonly pieces: string;
  /** Key of an operator's order to a paused delivery. The proxy deletes it when it obeys. */
  readonly order: string;
}

export function listOutboxKeys(proxyName: string): OutboxKeys {
  const prefix = coordinationPrefix("outbox", proxyName);
  return {
    prefix,
    cursors: `${prefix}cursor/`,
    rejected: `${prefix}rejected/`,
    pieces: `${prefix}piece/`,
    order: `${prefix}order`,
  };
}

/** Returns the name of the proxy that a key belongs to, or undefined for any other key. */
export function parseProxyName(key: string): string | undefined {
  return /^\{outbox\/((?:[\w.-]|%2B)+)\}\//.exec(key)?.[1].replaceAll("%2B", "+");
}

export function isOutboxCursor(key: string): boolean {
  return key.startsWith(OUTBOX_PREFIX) && /^[^}]+\}\/cursor\//.test(key);
}

export function isOutboxRejection(key: string): boolean {
  return key.startsWith(OUTBOX_PREFIX) && /^[^}]+\}\/rejected\//.test(key);
}

/** The record of an entry that the cluster has not applied, or may not have applied. */
export interface Rejection {
  /** The entry's ID. Like the next two fields, it is absent if the site's disk has lost it. */
  readonly id?: string | undefined;
  /** Unix time of the submission, by the site's clock. */
  readonly acceptedAtMs?: number | undefined;
  /** Name of the token that submitted the entry. */
  readonly token?: string | undefined;
  /** An error code of the HTTP API, `damaged`, or {@linkcode IN_DOUBT}. */
  readonly reason: string;
  readonly detail: string;
  readonly outcome: "none" | "unknown";
  /** The body for `POST /txn`. */
  readonly txn?: { readonly if: readonly object[]; readonly then: readonly object[] } | undefined;
  /** Number of keys that hold the JSON text of `txn` in its place. See {@linkcode toPieceKey}. */
  readonly pieces?: number | undefined;
  /** The start of a damaged entry's line. */
  readonly remains?: string | undefined;
}

/** The reason of an entry that may or may not have been applied. */
export const IN_DOUBT = "in-doubt";

/** Returns the prefix of the pieces of the transaction that belongs to the record at this key. */
export function toPiecePrefix(rejectionKey: string): string {
  return `${rejectionKey.replace("}/rejected/", "}/piece/")}/`;
}

export function toPieceKey(rejectionKey: string, index: number): string {
  return toPiecePrefix(rejectionKey) + String(index).padStart(3, "0");
}

/**
 * An operator's decision:
 *
 * - `skip`: continue with the pending entries, and take the delivered ones as applied.
 * - `resend`: deliver again the entries that the cluster's cursors do not cover.
 * - `reject`: record the pending entries that the proxy's token does not allow as rejected.
 */
export type OrderKind = "skip" | "resend" | "reject";

/** The problems that can wait for an order, each with the orders that end it. */
export const ORDERS: Readonly<Record<string, readonly OrderKind[] | undefined>> = {
  "cursor-lost": ["skip"],
  "cursor-behind": ["skip", "resend"],
  "new-cluster": ["skip", "resend"],
  forbidden: ["reject"],
};

/** Returns the value of an order. It applies only to the incident that the proxy has reported. */
export function encodeOrder(incident: string, kind: OrderKind): string {
  return `${incident} ${kind}`;
}

const REMEDIES: Readonly<Record<string, string>> = {
  unreachable: "check the line and the cluster; the proxy keeps trying",
  "other-cluster": "correct --upstream, or restart the nodes with --succeeds",
  refused: "give the proxy's token the roles read and write, and the prefix {outbox/NAME}/, " +
    "also for any earlier --name in the proxy's log",
  forbidden: "add the entry's prefix to the proxy's token, or run kv outbox resume NAME --reject",
  "gateway-limit": "raise the gateway's limit on the size of a request",
  "site-disk": "free space on the disk of --outbox, or repair it",
  "cursor-lost": "restore the keys under {outbox/NAME}/, or run kv outbox resume NAME",
  "cursor-behind":
    "run kv outbox resume NAME, with --resend if the cluster's data went back with the cursors",
  "new-cluster":
    "run kv outbox resume NAME, with --resend if the cluster has none of the delivered entries",
};

/** Returns what an operator can do about a paused delivery. */
export function findOutboxRemedy(problem: string, proxyName: string): string {
  return Object.hasOwn(REMEDIES, problem)
    ? REMEDIES[problem].replaceAll("NAME", proxyName)
    : `end the cluster's error ${problem}; the proxy keeps trying`;
}
