// What a call is: the request, which is fixed, and how far it has come. Types, and what can be told from them.

import type { CallOutcome } from "../call_outcome.ts";
import { base64OfBytes } from "../forms/base64.ts";
import type { PontoonError } from "../error.ts";
import type { Place } from "./limiter.ts";
import type { PooledNode } from "./node_pool.ts";
import type { Ticket } from "./session.ts";
import { TEXT_HEADERS } from "../forms/value.ts";
import type { Answer, Verdict } from "./verdict.ts";

/** What is asked, of whichever node. */
export interface CallRequest {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Without the key, for metrics. */
  readonly route: string;
  /** Path and query. */
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array<ArrayBuffer>;
  /** Of the key; undefined: any node serves it as well as any other. */
  readonly partition: number | undefined;
  /** All that it changes, if they are several. */
  readonly partitions?: readonly number[];
  /** Whether the node may hand it on, though we take it for the leader: parts of it may lie elsewhere. */
  readonly forward?: boolean;
  /**
   * `read`: by the leader. `stale`: by the nearest replica. `session`: a write under the session.
   * `keyed`: a write that brings its own idempotency key. `once`: one that has none; it is not sent again
   * once it may have had an effect.
   */
  readonly kind: "read" | "stale" | "session" | "keyed" | "once";
  /** It waits for something on the node: it may take this much longer, and takes no room from other calls. */
  readonly waitMs?: number;
  /** What an answer means, where it is more than its status and code say. */
  readonly judge?: (answer: Answer) => Verdict;
}

/** A call under way. */
export interface Call {
  readonly request: CallRequest;
  /** On the clock of performance.now(), as the next two. */
  readonly startedMs: number;
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /** All nodes of the cluster take calls that travel together. Does not change with a later map: see RULES 93. */
  readonly isQuick: boolean;
  /** This one does. */
  readonly travels: boolean;
  /** It counts among the requests under way; what travels with others need not. */
  readonly isCounted: boolean;
  /** The clock as last read: reading it costs more than all else between two attempts. */
  nowMs: number;
  /** Shared and empty until a node fails. */
  tried: ReadonlySet<PooledNode>;
  /** Among the requests under way. */
  place: Place | undefined;
  ticket: Ticket | undefined;
  attempts: number;
  /** How long it waits before the next one, at least; -1: not at all. */
  waitMs: number;
  /** The outcome of all attempts so far. */
  readonly outcome: CallOutcome;
  hops: number;
  faults: number;
  timeouts: number;
  lastError: unknown;
  /** What its caller gets in place of an answer. */
  error: PontoonError | undefined;
}

/** One attempt of a call at one node. */
export interface Attempt {
  readonly call: Call;
  readonly node: PooledNode;
  /** Whether the node may hand it on. */
  readonly forward: boolean;
  readonly signal: AbortSignal | undefined;
  /** How long the node may take. */
  readonly timeoutMs: number;
  /** When its answer is no longer waited for; on the clock of performance.now(). */
  readonly deadlineMs: number;
}

/** Whether it may have an effect. */
export function isWrite({ kind }: CallRequest): boolean {
  return kind === "session" || kind === "keyed" || kind === "once";
}

/** Longest body of a call that travels with others, in characters or bytes: they would wait for it. */
const LENGTH_MAX = 64 * 1024;

/** Whether it may travel with others: one node answers it by itself, and soon. */
export function mayTravel({ kind, partition, partitions, forward, body }: CallRequest): boolean {
  return partition !== undefined && partitions === undefined && forward !== true &&
    kind !== "keyed" && kind !== "once" &&
    (body === undefined || body.length <= LENGTH_MAX);
}

/** Text that JSON has as it is. */
const PLAIN = /^[ !#-[\]-~]*$/;

/** A call as POST /calls has it. `minApplied`: what a stale read must not fall behind. */
export function callText(
  { method, target, headers, body }: CallRequest,
  timeoutMs: number,
  place: readonly [sequence: number, acknowledged: number] | undefined,
  minApplied: number | undefined,
): string {
  // Neither has a character that JSON escapes.
  const start = `["${method}","${target}",${timeoutMs}`;
  if (place === undefined && headers === undefined && body === undefined) {
    return minApplied === undefined
      ? `${start}]`
      : `${start},0,0,null,{"pontoon-min-applied":"${minApplied}"}]`;
  }
  const [sequence, acknowledged] = place ?? [0, 0];
  const text = body === undefined
    ? "null"
    : typeof body !== "string"
    ? `{"base64":"${base64OfBytes(body)}"}`
    : PLAIN.test(body)
    ? `"${body}"`
    : JSON.stringify(body);
  // Text without more needs none.
  const more = headers === undefined || headers === TEXT_HEADERS
    ? ""
    : `,${JSON.stringify(headers)}`;
  return `${start},${sequence},${acknowledged},${text}${more}]`;
}
