// Converts the nodes' events to the rows of the dashboard's timeline. Pure.

import { META_PARTITION, type NodeId } from "../../base/ids.ts";
import { compareNames } from "../../base/names.ts";
import type { EventRow } from "../../dashboard/view.ts";
import type { ClusterEvent } from "../../node/report/event_log.ts";

/** Maximum time between the first elections of two nodes that belong to one failover. */
const FAILOVER_MS_MAX = 5_000;

/** Returns a row for each event, and one for a failover in which several nodes have won. */
export function listEventRows(
  events: readonly ClusterEvent[],
  dataPartitionCount: number,
  nameOf: (nodeId: NodeId) => string,
): EventRow[] {
  const rows: EventRow[] = [];
  for (const event of events) {
    const row = toRow(event, nameOf);
    const at = row.lost ? rows.findLastIndex((earlier) => isSameFailover(earlier, row)) : -1;
    if (at < 0) rows.push(row);
    else rows[at] = mergeFailover(rows[at], row);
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

function isSameFailover(earlier: EventRow, later: EventRow): boolean {
  return later.atMs - earlier.atMs <= FAILOVER_MS_MAX && `${earlier.lost}` === `${later.lost}` &&
    !(earlier.winners ?? [earlier.member]).includes(later.member);
}

function mergeFailover(earlier: EventRow, later: EventRow): EventRow {
  const namesAll = earlier.partitionCount === undefined && later.partitionCount === undefined;
  return {
    ...earlier,
    winners: [...earlier.winners ?? [earlier.member], later.member].sort(compareNames),
    count: earlier.count + later.count,
    partitions: [...new Set([...earlier.partitions, ...later.partitions])],
    partitionCount: namesAll ? undefined : countPartitions(earlier) + countPartitions(later),
    durationMs: Math.max(earlier.durationMs ?? 0, later.durationMs ?? 0),
  };
}
