// Health checks for conditions that are not faults: drains, replica moves, clock skew, distant
// members, edge proxies, mixed versions and small clusters. All are pure functions.

import { describeEdgeState } from "../base/edge_report.ts";
import { listOutboxTroubles } from "../base/outbox_status.ts";
import { describeIdleMembers } from "../base/views/conditions.ts";
import { capitalize, type Finding, isJoining, sinceLast, toFinding } from "./finding.ts";
import type { DashboardView } from "./view.ts";
import { bytes, counted, describeMove, duration, isCopy, list, number } from "./format.ts";

/** Clock offset at which a notice is shown. */
const CLOCK_ERROR_MS = 1_000;
/** Round-trip time that noticeably slows writes. It is a tenth of the election timeout. */
const FAR_MS = 50;
/** Absent edge proxies that the banner names. */
const EDGES_NAMED_MAX = 3;
const STILL_SERVED = "All requests are still served.";

// Operations in progress.

export function joiningMembers(view: DashboardView): Finding[] {
  return view.members.filter((member) => isJoining(view, member)).map(({ name }) => ({
    tone: "busy",
    what: `${name} is joining the cluster.`,
    doing: "It holds no replicas yet.",
    reassurance: STILL_SERVED,
    members: [name],
  }));
}

export function leavingMembers(view: DashboardView): Finding[] {
  return view.members.filter(({ state }) => state !== "active").map((member): Finding => {
    const { name, state, replicas } = member;
    if (state === "drained") {
      return {
        tone: "note",
        what: `${name} is drained: it holds no replicas.`,
        doing: "It can be stopped, removed or reactivated.",
        members: [name],
      };
    }
    const operation = state === "leaving" ? "being removed" : "being drained";
    return {
      tone: "busy",
      what: `${name} is ${operation}: ${counted(replicas, "replica")} remaining.`,
      forMs: sinceLast(view, state, [name]),
      doing: `They are moving to other nodes.${blockedText(view)}`,
      reassurance: STILL_SERVED,
      members: [name],
    };
  });
}

function blockedText({ plan }: DashboardView): string {
  const reason = plan?.blocked[0]?.reason;
  return reason === undefined ? "" : ` Blocked: ${reason}.`;
}

export function movesInProgress(view: DashboardView): Finding[] {
  const { moves, plannedMoves = 0 } = view;
  if (moves.length === 0) {
    // Moves are spaced out, and the cluster is not at rest between two of them.
    return plannedMoves === 0 ? [] : [{
      tone: "busy",
      what: "Replicas are being moved.",
      doing: `${counted(plannedMoves, "step")} ${plannedMoves === 1 ? "remains" : "remain"}.`,
      reassurance: STILL_SERVED,
    }];
  }
  const waiting = view.plan?.waiting ?? 0;
  const [{ partition, to, from, behind, empty, sentBytes, sizeBytes }] = moves;
  const progress = sizeBytes !== undefined && sentBytes !== undefined
    ? `${bytes(sentBytes)} of ${bytes(sizeBytes)} sent.`
    : empty
    ? "Its leader is preparing a snapshot."
    : behind !== undefined && behind > 0
    ? `${counted(behind, "entry", "entries")} remaining.`
    : "";
  return [{
    tone: "busy",
    what: moves.length === 1
      ? `Partition ${partition} is ${isCopy({ from }) ? "being copied" : "moving"} ${
        describeMove({ to, from })
      }.`
      : `${counted(moves.length, "partition")} are moving.`,
    doing: [
      moves.length === 1 ? progress : "",
      waiting === 0 ? "" : `${counted(waiting, "more step")} ${waiting === 1 ? "waits" : "wait"}.`,
    ].filter((part) => part !== "").join(" "),
    reassurance: STILL_SERVED,
    partitions: moves.map((move) => move.partition),
  }];
}

// Informational notices.

/** A proxy is no member, so its absence is no fault of the cluster. */
export function absentEdges({ edges }: DashboardView): Finding[] {
  if (!edges?.absentCount) return [];
  const { rows, absentCount } = edges;
  const [first] = rows;
  const names = rows.slice(0, Math.min(absentCount, EDGES_NAMED_MAX)).map(({ name }) => name);
  if (absentCount > names.length) names.push(`${number(absentCount - names.length)} more`);
  const state = describeEdgeState(first) === "stopped" ? "has stopped" : "is silent";
  return [{
    tone: "note",
    what: absentCount === 1
      ? `The edge proxy ${first.name} ${state}.`
      : `The edge proxies ${list(names)} are silent or have stopped.`,
    forMs: absentCount === 1 ? first.reportAgeMs : undefined,
    doing: "The cluster is not affected, but readers at such a site may get old data or none.",
  }];
}

export function troubledOutboxes({ edges }: DashboardView): Finding[] {
  if (!edges?.outboxTroubleCount) return [];
  const [{ what, remedy }] = listOutboxTroubles(edges.outboxTroubles[0]);
  const otherCount = edges.outboxTroubleCount - 1;
  const others = `${
    counted(otherCount, "other outbox needs", "other outboxes need")
  } attention too`;
  return [{
    tone: "note",
    what: `The edge proxy ${what}${otherCount > 0 ? `, and ${others}` : ""}.`,
    doing: `${capitalize(remedy)}.`,
  }];
}

export function wrongClocks(view: DashboardView): Finding[] {
  return view.members.flatMap((member): Finding[] => {
    const { name, clockErrorMs } = member;
    if (clockErrorMs === undefined || Math.abs(clockErrorMs) < CLOCK_ERROR_MS) return [];
    return [{
      tone: "note",
      what: `The clock of ${name} is ${duration(Math.abs(clockErrorMs))} ${
        clockErrorMs > 0 ? "ahead" : "behind"
      }.`,
      doing: "Data is unaffected and nothing expires early, but its log timestamps are wrong.",
      members: [name],
    }];
  });
}

export function farMembers({ members }: DashboardView): Finding[] {
  const far = members.filter(({ distanceMs = 0 }) => distanceMs >= FAR_MS);
  if (far.length === 0) return [];
  const names = far.map(({ name }) => name);
  const farthestMs = Math.max(...far.map(({ distanceMs }) => distanceMs!));
  return [{
    tone: "note",
    what: `${list(names)} ${far.length === 1 ? "is" : "are"} far from this node: ${
      duration(farthestMs)
    } round trip.`,
    doing:
      "Writes and elections that need a distant voter are slower. Keep the voters in one region, " +
      "and use read replicas for reads elsewhere.",
    members: names,
  }];
}

export function mixedVersions({ members }: DashboardView): Finding[] {
  const versions = [...new Set(members.flatMap(({ version }) => version ?? []))]
    .sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  if (versions.length < 2) return [];
  return [{
    tone: "note",
    what: `The nodes run different versions: ${list(versions)}.`,
    doing: "Adjacent versions are compatible during a rolling upgrade.",
  }];
}

export function fewPartitions({ idleMembers = [] }: DashboardView): Finding[] {
  return idleMembers.length === 0 ? [] : [toFinding(describeIdleMembers(idleMembers), "note")];
}

export function fewNodes(view: DashboardView): Finding[] {
  if (view.members.length === 0 || view.members.length > 2) return [];
  return [{
    tone: "note",
    what: view.members.length === 1
      ? "The cluster has only one node."
      : "The cluster has only two nodes.",
    doing: view.members.length === 1
      ? "Data is not replicated. Three nodes tolerate one failure."
      : "Both are needed for a quorum. Three nodes tolerate one failure.",
  }];
}
