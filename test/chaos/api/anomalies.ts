// Names the anomaly in an illegal history of the `api` workload by relaxation: the anomaly is the
// first guarantee without which the history would be legal.

import {
  type ClockBounds,
  type Entry,
  hasReply,
  type History,
} from "../../sim/workloads/api/history.ts";
import { describeReply, describeRequest } from "../../sim/workloads/api/model/specification.ts";

const TEXT_CHARACTERS_MAX = 240;

export interface ApiAnomaly {
  readonly anomaly: string;
  readonly message: string;
  /** The requests that the message mentions. */
  readonly entries: readonly Entry[];
}

function cut(text: string): string {
  return text.length > TEXT_CHARACTERS_MAX ? `${text.slice(0, TEXT_CHARACTERS_MAX)}…` : text;
}

function describe({ request, style, outcome }: Entry): string {
  const result = typeof outcome === "object"
    ? ` returned ${cut(describeReply(outcome.reply))}`
    : "";
  return `${cut(describeRequest(request))} (${style})${result}`;
}

/** Names the anomaly behind `violation`, the report that `history.check(clock)` returned. */
export function nameApiAnomaly(
  history: History,
  clock: ClockBounds,
  violation: string,
): ApiAnomaly {
  const blocked = history.entries.find(({ call, return: end }) =>
    violation.startsWith(`${call.order}..${end?.order ?? ""} `)
  );
  if (blocked === undefined) return { anomaly: "wrong result", message: violation, entries: [] };
  const isLegalWith = (entry: Entry, change: Partial<Entry>) => {
    const original = { return: undefined, ...entry };
    Object.assign(entry, change);
    const verdict = history.check(clock);
    Object.assign(entry, original);
    return verdict.violation === undefined && !verdict.undecided;
  };
  const isOptional = (entry: Entry) =>
    isLegalWith(entry, { outcome: "unknown", return: undefined });
  const named = (anomaly: string, reason: string, ...others: Entry[]) => (
    { anomaly, message: `${describe(blocked)}, ${reason}`, entries: [...others, blocked] }
  );
  const earlier = history.entries.filter(({ call }) => call.order < blocked.return!.order)
    .reverse();
  const rejected = earlier.find((one) => one.outcome === "none" && isOptional(one));
  if (rejected !== undefined) {
    return named(
      "dirty read",
      `although ${describe(rejected)} was reported as not applied`,
      rejected,
    );
  }
  if (isLegalWith(blocked, { call: { order: 0, timeMs: 0 } })) {
    return named("stale read", "which was only true before it was sent");
  }
  const lost = earlier.find((one) => one !== blocked && hasReply(one) && isOptional(one));
  return lost === undefined
    ? named("wrong result", "which no order of the requests on its keys explains")
    : named("lost write", `as if it had not been acknowledged that ${describe(lost)}`, lost);
}
