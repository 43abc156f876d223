// Availability check of Pontoon for `--availability`: every node that reaches a majority, directly
// or through one other node, must serve its share of requests. A request is exempt near the start
// or end of a fault, and during a fault whose effect on reachability is unknown.

import { unavailability } from "../maelstrom/availability.ts";
import type { Fault } from "../types.ts";
import type { RecordedCall, Violation } from "../workloads/types.ts";

/** Time allowed for elections, restarts and finding a route after a fault starts or ends. */
const ADAPT_MS = 3000;

/** Returns whether `node` reaches a majority under `faults`, or undefined if that is unknown. */
function reachesMajority(
  node: string,
  nodes: readonly string[],
  faults: readonly Fault[],
): boolean | undefined {
  if (faults.some(({ kind }) => !/^(kill|pause|partition|clock-(jump|skew|strobe))/.test(kind))) {
    return undefined;
  }
  const broken = new Set(
    faults.filter(({ kind }) => !kind.startsWith("clock")).flatMap(({ targets }) => targets),
  );
  const isLinked = (a: string, b: string) =>
    [a, b, `${a}>${b}`, `${b}>${a}`].every((part) => !broken.has(part));
  const reached = nodes.filter((other) =>
    nodes.some((via) => isLinked(node, via) && isLinked(via, other))
  );
  return 2 * reached.length > nodes.length;
}

/** Drops the calls that failed by design, such as a conflict or an attempt on a held lock. */
export function withoutConflicts(calls: readonly RecordedCall[]): RecordedCall[] {
  return calls.filter(({ kind, outcome }) =>
    outcome?.type !== "fail" ||
    !(/conflict/.test(outcome.error) ||
      kind === "hold" && !/^\d|connection|timed/.test(outcome.error))
  );
}

/** Returns a violation for each node that served less than `least` of the requests that it must. */
export function checkMajorityService(
  calls: readonly RecordedCall[],
  nodes: readonly string[],
  faults: readonly Fault[],
  least: number,
): { readonly violations: Violation[]; readonly exempt: number } {
  const upcoming = faults.toSorted((a, b) => b.atMs - a.atMs);
  const startsBy = (timeMs: number) => upcoming.length > 0 && upcoming.at(-1)!.atMs <= timeMs;
  let near: Fault[] = [];
  // The calls are in the order of their start, so each fault enters and leaves `near` once.
  const required = calls.filter(({ node, atMs, doneMs = Infinity }) => {
    while (startsBy(atMs)) near.push(upcoming.pop()!);
    near = near.filter((fault) => fault.untilMs + ADAPT_MS >= atMs);
    if (startsBy(doneMs)) return false;
    return near.every((fault) => fault.atMs + ADAPT_MS < atMs && fault.untilMs > doneMs) &&
      reachesMajority(node, nodes, near) === true;
  });
  const violations = [...Map.groupBy(required, ({ node }) => node)].flatMap(([node, own]) =>
    unavailability(own, least).map((violation) => ({
      ...violation,
      message: `while ${node} reached a majority, ${violation.message}`,
    }))
  );
  return { violations, exempt: calls.length - required.length };
}
