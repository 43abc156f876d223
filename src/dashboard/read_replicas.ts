// Health checks for read replicas. Their faults cost the cluster no redundancy and no writes, so
// the other checks run on a view without them. All are pure functions.

import { type Finding, isUnreachable } from "./finding.ts";
import { counted } from "./format.ts";
import type { DashboardView, MemberRow } from "./view.ts";

/** Lag at which a read replica is reported. A distant one always has some entries in flight. */
const LAG_ENTRIES_MIN = 10_000;

/** Returns the view without read replicas. They come last, so the other indexes stay valid. */
export function withoutReadReplicas(view: DashboardView): DashboardView {
  const members = view.members.filter(({ role }) => role === undefined);
  if (members.length === view.members.length) return view;
  const isSelfCore = members.some(({ isSelf }) => isSelf);
  return {
    ...view,
    // The distance from a read replica slows no quorum.
    members: isSelfCore ? members : members.map((member) => ({ ...member, distanceMs: undefined })),
    partitions: view.partitions.map((row) => ({
      ...row,
      replicas: row.replicas.filter(({ member }) => member < members.length),
    })),
  };
}

export function readReplicaFaults({ members }: DashboardView): Finding[] {
  return members.flatMap((member): Finding[] => {
    const fault = member.role === undefined ? undefined : describeFault(member);
    if (fault === undefined) return [];
    return [{
      tone: "degraded",
      what: `The read replica ${member.name} ${fault}.`,
      doing: "Its stale reads may return old data. The other nodes are not affected.",
      members: [member.name],
    }];
  });
}

function describeFault(member: MemberRow): string | undefined {
  const { diskLow, memoryFull, lag = 0 } = member;
  if (isUnreachable(member)) return "is unreachable";
  if (diskLow || memoryFull) return `is paused because its ${diskLow ? "disk" : "memory"} is full`;
  return lag < LAG_ENTRIES_MIN ? undefined : `is ${counted(lag, "entry", "entries")} behind`;
}
