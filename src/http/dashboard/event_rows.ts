// Converts the nodes' events to the rows of the dashboard's timeline. Pure.

import { META_PARTITION, type NodeId } from "../../base/ids.ts";
import { compareNames } from "../../base/names.ts";
import type { EventRow } from "../../dashboard/view.ts";
import type { ClusterEvent } from "../../node/report/event_log.ts";

/** Maximum time between the events of two nodes that belong to one failover or outage. */
const FAILOVER_MS_MAX = 5_000;

/** Returns a row for each event. The events of several nodes in one failover or outage share one. */
export function listEventRows(
  events: readonly ClusterEvent[],
  dataPartitionCount: number,
  nameOf: (nodeId: NodeId) => string,
): EventRow[] {
  const rows: EventRow[] = [];
  for (const event of events) {
    const row = toRow(event, nameOf);
    const at = row.lost || isOutage(row)
      ? rows.findLastIndex((earlier) => isSameIncident(earlier, row))
      : -1;
    if (at < 0) rows.push(row);
    else rows[at] = mergeRows(rows[at], row);
  }
  return rows.map((row) =>
    countPartitions(row) === dataPartitionCount ? { ...row, hasAllPartitions: true } : row
  );
}

function toRow(event: ClusterEvent, nameOf: (nodeId: NodeId) => string): EventRow {
  return {
    atMs: event.atMs,
    kind: event.kind,
    member: nameOf(event.nodeId),
    count: event.count,
    partitions: event.partitions,
    partitionCount: event.partitionCount,
    lost: event.lost?.map(nameOf),
    term: event.term,
    durationMs: event.durationMs,
    to: event.to?.map(nameOf),
    from: event.from?.map(nameOf),
  };
}

function countPartitions({ partitions, partitionCount }: EventRow): number {
  return partitionCount ?? partitions.filter((partition) => partition !== META_PARTITION).length;
}

function isOutage({ kind }: EventRow): boolean {
  return kind === "outage-began" || kind === "outage-ended";
}

function isSameIncident(earlier: EventRow, later: EventRow): boolean {
  return earlier.kind === later.kind && later.atMs - earlier.atMs <= FAILOVER_MS_MAX &&
    `${earlier.lost}` === `${later.lost}` &&
    !(earlier.members ?? [earlier.member]).includes(later.member);
}

function mergeRows(earlier: EventRow, later: EventRow): EventRow {
  const namesAll = earlier.partitionCount === undefined && later.partitionCount === undefined;
  // Each partition has one winner, but several nodes see it without a leader.
  const counts = [countPartitions(earlier), countPartitions(later)];
  const partitionCount = isOutage(later) ? Math.max(...counts) : counts[0] + counts[1];
  return {
    ...earlier,
    members: [...earlier.members ?? [earlier.member], later.member].sort(compareNames),
    count: earlier.count + later.count,
    partitions: [...new Set([...earlier.partitions, ...later.partitions])],
    partitionCount: namesAll ? undefined : partitionCount,
    durationMs: Math.max(earlier.durationMs ?? 0, later.durationMs ?? 0),
  };
}
