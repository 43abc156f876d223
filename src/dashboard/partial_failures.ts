// Health checks for failures that are not those of one whole node: lost zones, broken links,
// stalled disks and members whose state is unknown. All are pure functions.

import { type Condition, listConditions } from "../base/views/conditions.ts";
import { describeMargins, lacksReplicas } from "../base/views/tolerance_view.ts";
import { capitalize, type Finding, isUnreachable, toFinding } from "./finding.ts";
import { duration, list } from "./format.ts";
import type { DashboardView } from "./view.ts";

/** Returns a sentence on what else may fail, or "" if that is unknown. */
export function describeTolerance({ tolerance }: DashboardView): string {
  if (tolerance === undefined) return "";
  const { failures, limit } = tolerance.tolerates.node;
  if (failures > 0) return `The cluster can lose ${describeMargins(tolerance, " or ")}.`;
  return failures < 0 ? `${capitalize(limit)}.` : `No node can be spared: ${limit}.`;
}

/** Returns the zones with several members, all of which are unreachable. */
export function findLostZones({ members }: DashboardView): string[] {
  const zones = new Set(members.flatMap(({ zone }) => zone ?? []));
  return [...zones].sort().filter((zone) => {
    const inZone = members.filter((member) => member.zone === zone);
    return inZone.length > 1 && inZone.every(isUnreachable);
  });
}

/** `isServing` is false if some partition has no leader, of which a lost zone is then the cause. */
export function lostZones(view: DashboardView, isServing: boolean): Finding[] {
  const zones = findLostZones(view);
  if (zones.length === 0) return [];
  const lost = view.members.filter(({ zone }) => zones.includes(zone!));
  const names = lost.map(({ name }) => name);
  const forMs = Math.min(
    ...lost.map((member) => member.status === "alive" ? 0 : member.statusForMs ?? 0),
  );
  return [{
    tone: isServing ? "degraded" : "broken",
    what: `${zones.length === 1 ? `Zone ${zones[0]} is` : `Zones ${list(zones)} are`} unreachable.`,
    forMs: forMs || undefined,
    doing: `${list(names)} do not respond. ${describeTolerance(view)}`.trim(),
    reassurance: "All requests are served.",
    members: names,
  }];
}

/** The conditions that cost the cluster redundancy, so that the banner says how much is left. */
const REDUCES_MARGIN: readonly Condition["kind"][] = [
  "brokenLinks",
  "stalledDisks",
  "slowFollowers",
];

/** Reports the conditions of these kinds in the words of `kv status`. */
export function sharedConditions(view: DashboardView, ...kinds: Condition["kind"][]): Finding[] {
  const { tolerance } = view;
  if (tolerance === undefined) return [];
  const isBroken = ({ kind, members }: Condition) =>
    kind === "stalledDisks" && tolerance.tolerates.node.failures < 0 ||
    kind === "brokenLinks" &&
      tolerance.brokenLinks.some(({ between, isRelayed }) => between === members && !isRelayed);
  return listConditions(tolerance, duration)
    .filter(({ kind }) => kinds.includes(kind))
    .filter(({ kind }) => kind !== "belowReplication" || lacksReplicas(tolerance))
    .map((condition) => {
      const finding = toFinding(condition, isBroken(condition) ? "broken" : "degraded");
      return REDUCES_MARGIN.includes(condition.kind)
        ? { ...finding, doing: `${finding.doing} ${describeTolerance(view)}` }
        : finding;
    });
}

export function saturatedLinks({ members }: DashboardView): Finding[] {
  const limited = members.filter((member) => member.isLinkLimited && !isUnreachable(member));
  const names = limited.map(({ name }) => name);
  if (names.length === 0) return [];
  return [{
    tone: "busy",
    what: names.length === 1
      ? `${names[0]} lags, because its link is at its limit.`
      : `${list(names)} lag, because their links are at their limits.`,
    doing: "Data crosses as fast as the link allows. If this lasts, add bandwidth or write less.",
    members: names,
  }];
}

/**
 * Reports what keeps the cluster from counting as healthy although nothing is known to be broken.
 */
export function unknownMembers({ members, tolerance }: DashboardView): Finding[] {
  const names = members.filter((member) =>
    !isUnreachable(member) && tolerance?.silent.includes(member.name)
  )
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [{
    tone: "busy",
    what: `Waiting for the state of ${list(names)}.`,
    doing: "A node that does not report counts as failed.",
    members: names,
  }];
}

/** Notes a layout in which one zone holds a majority, although all members work. */
export function zoneAtRisk({ tolerance }: DashboardView): Finding[] {
  const { node, zone } = tolerance?.tolerates ?? {};
  if (zone?.failures !== 0 || node!.failures < 1 || tolerance!.silent.length > 0) return [];
  return [{
    tone: "note",
    what: "The cluster would not survive the loss of a zone.",
    doing: `${capitalize(zone.limit)}. Surviving one takes members in three zones.`,
  }];
}
