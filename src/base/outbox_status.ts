// Interprets what edge proxies report about their outboxes, for `kv edges` and the dashboard.

import { type HeardEdge, isEdgeAbsent } from "./edge_report.ts";
import { findOutboxRemedy } from "./outbox_keys.ts";

/** Something about an outbox that waits for an operator. Both texts are parts of a sentence. */
export interface OutboxTrouble {
  readonly what: string;
  readonly remedy: string;
}

/** The cells of a table. A cell is undefined if the proxy has no such figure. */
export interface OutboxCells {
  readonly pending?: string | undefined;
  readonly oldest?: string | undefined;
  readonly rejected?: string | undefined;
  /** "ok", "unknown", "refusing", or the problem of a pause. */
  readonly outbox?: string | undefined;
}

/** Formats an outbox's figures. Those of an absent proxy are the last known ones, and end in "?". */
export function formatOutboxCells(
  edge: HeardEdge,
  formatCount: (count: number) => string,
  formatAge: (ageMs: number) => string,
): OutboxCells {
  if (edge.outbox === undefined) return {};
  const { pending, oldestAgeMs, rejected, accepting, problem } = edge.outbox;
  const isAbsent = isEdgeAbsent(edge);
  const mark = isAbsent ? "?" : "";
  const ageMs = oldestAgeMs + (isAbsent ? edge.reportAgeMs : 0);
  return {
    pending: formatCount(pending) + mark,
    oldest: pending === 0 ? undefined : formatAge(ageMs) + mark,
    rejected: rejected === undefined ? undefined : formatCount(rejected) + mark,
    outbox: isAbsent ? "unknown" : problem ?? (accepting ? "ok" : "refusing"),
  };
}

/** Lists the troubles of a proxy's outbox, the most urgent first. */
export function listOutboxTroubles(edge: HeardEdge): OutboxTrouble[] {
  if (edge.outbox === undefined) return [];
  const { name, outbox: { pending, rejected = 0, accepting, problem } } = edge;
  const isAbsent = isEdgeAbsent(edge);
  const troubles: OutboxTrouble[] = [];
  const add = (fact: string, remedy: string) =>
    troubles.push({ what: `${name} ${isAbsent ? "last reported that it " : ""}${fact}`, remedy });
  const describe = (count: number, kind: string) =>
    `has ${count} ${kind} ${count === 1 ? "entry" : "entries"}`;
  if (!accepting) add("refuses new entries", "raise --outbox-max, or free space on its disk");
  if (problem !== undefined) {
    add(`has paused its delivery (${problem})`, findOutboxRemedy(problem, name));
  } else if (isAbsent && pending > 0) {
    add(describe(pending, "pending"), "bring it back with its --outbox, which has the only copy");
  }
  if (rejected > 0) add(describe(rejected, "rejected"), `run kv outbox rejected ${name}`);
  return troubles;
}
