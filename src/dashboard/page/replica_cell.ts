// Classifies and labels the cells of the partition map, for both its table and its canvas form.

import { isUnreachable } from "../finding.ts";
import type { MemberRow, PartitionRow, ReplicaCell } from "../view.ts";
import { number } from "../format.ts";

/** Lag in entries at which a replica is marked as behind. Less is normal under load. */
const LAG_SHOWN = 100;

/** Display state of a replica. It is also the cell's CSS class. */
export type CellKind =
  | "leader"
  | "voter"
  | "learner"
  | "adding"
  | "removing"
  | "behind"
  | "no-leader"
  | "candidate"
  | "broken"
  | "silent";

export function cellKind(member: MemberRow, cell: ReplicaCell): CellKind {
  if (cell.trouble !== undefined) return "broken";
  if (isUnreachable(member)) return "silent";
  if (cell.change === "adding") return "adding";
  if (cell.election !== undefined) return cell.election;
  if (cell.role === "leader") return "leader";
  if (cell.change === "removing") return "removing";
  return Math.max(cell.behind ?? 0, cell.unapplied ?? 0) >= LAG_SHOWN
    ? "behind"
    : cell.role === "learner"
    ? "learner"
    : "voter";
}

export function describeCell(member: MemberRow, row: PartitionRow, cell: ReplicaCell): string {
  const role = { leader: "leader", voter: "follower", learner: "non-voter" }[cell.role];
  const parts: string[] = [cell.election === "candidate" ? "candidate" : role];
  if (cell.election !== undefined) parts.push("no leader");
  if (cell.change === "adding") parts.push("being added");
  if (cell.change === "removing") parts.push("being removed");
  if (cell.trouble !== undefined) parts.push(cell.trouble);
  if (isUnreachable(member)) parts.push("node unreachable");
  else {
    if (cell.behind !== undefined && cell.role !== "leader") {
      const lag = `${number(cell.behind)} entries behind`;
      parts.push(cell.isBehindMinimum ? `at least ${lag}` : cell.behind === 0 ? "up to date" : lag);
    }
    if (cell.unapplied !== undefined && cell.unapplied > 0) {
      parts.push(`${number(cell.unapplied)} committed, not yet applied`);
    }
  }
  if (cell.role === "leader" && row.term !== undefined) parts.push(`term ${row.term}`);
  return parts.join(", ");
}

export function partitionTitle(partition: number): string {
  return partition === 0 ? "The meta group" : `Partition ${partition}`;
}
