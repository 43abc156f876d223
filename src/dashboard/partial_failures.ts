// Health checks for failures that are not those of one whole node: lost zones, broken links,
// stalled disks and members whose state is unknown. All are pure functions.

import { describeMargins, lacksReplicas } from "../base/views/tolerance_view.ts";
import { capitalize, type Finding, isUnreachable } from "./finding.ts";
import { counted, list, partitionsText } from "./format.ts";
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
    doing: `${list(names)} do not respond. ${isServing ? "All requests are served. " : ""}${
      describeTolerance(view)
    }`.trim(),
    members: names,
  }];
}

export function brokenLinks(view: DashboardView): Finding[] {
  const links = view.tolerance?.brokenLinks ?? [];
  if (links.length === 0) return [];
  const pairs = links.map(({ between }) => between.join("–"));
  const cut = pairs.filter((_, i) => !links[i].isRelayed);
  return [{
    tone: cut.length > 0 ? "broken" : "degraded",
    what: links.length === 1
      ? `The link between ${list(links[0].between)} is broken.`
      : `${counted(links.length, "link")} are broken: ${list(pairs)}.`,
    forMs: Math.max(...links.map(({ forMs }) => forMs)),
    doing: `${
      cut.length === 0
        ? "Another node relays the traffic, and leaders move to well-connected nodes."
        : `No node relays ${list(cut)}, so requests there can fail.`
    } ${describeTolerance(view)}`,
    members: [...new Set(links.flatMap(({ between }) => between))],
  }];
}

export function narrowLinks({ tolerance }: DashboardView): Finding[] {
  return (tolerance?.narrowLinks ?? []).map(({ name, to }) => ({
    tone: "degraded",
    what: `The link from ${name} to ${list(to)} was too narrow for the writes.`,
    doing: `${name} has given up the lead for ten minutes. Check its network, or write less.`,
    members: [name],
  }));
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

export function stalledDisks(view: DashboardView): Finding[] {
  const names = view.tolerance?.stalledDisks ?? [];
  if (names.length === 0) return [];
  return [{
    tone: view.tolerance!.tolerates.node.failures < 0 ? "broken" : "degraded",
    what: names.length === 1
      ? `The disk of ${names[0]} has stalled.`
      : `The disks of ${list(names)} have stalled.`,
    doing: `Syncs do not complete, so leaders move to other nodes. ${describeTolerance(view)}`,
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

/** Reports the remaining faults for which `kv status` calls a cluster degraded. */
export function reducedRedundancy(view: DashboardView): Finding[] {
  const { tolerance } = view;
  if (tolerance === undefined) return [];
  const { slowFollowers = [], stalledMoves = [], belowReplication } = tolerance;
  const findings = slowFollowers.map((name): Finding => ({
    tone: "degraded",
    what: `${name} cannot keep up with the writes.`,
    doing: `It counts as failed: check its disk and network. ${describeTolerance(view)}`,
    members: [name],
  }));
  if (stalledMoves.length > 0) {
    const partitions = stalledMoves.map(({ partition }) => partition);
    findings.push({
      tone: "degraded",
      what: `The move of ${partitionsText(partitions)} has stalled.`,
      doing: "A move without progress is cancelled once its partition has a majority.",
      partitions,
    });
  }
  if (lacksReplicas(tolerance)) {
    const { partitions, voters, replication } = belowReplication!;
    findings.push({
      tone: "degraded",
      what: `${counted(partitions, "partition")} ${
        partitions === 1 ? "is" : "are"
      } below the replication factor of ${replication}.`,
      doing: `The weakest has ${counted(voters, "replica")}. Each replica needs a node of its own.`,
    });
  }
  return findings;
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
