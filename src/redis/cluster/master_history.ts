// The lists of masters that cluster-aware clients may hold, as a state-based CRDT.
//
// A client sends a command without keys to the masters of the list that it last read. It reads the
// list again only after MOVED, which such a command never gets. A node that has become a master
// since then therefore does not receive the command, and neither does a node that has restarted, if
// the client drops a master with its connection. The *common masters* are the masters to which
// every client still sends such commands.

import type { NodeId, PartitionId } from "../../base/ids.ts";
import { REDIS_MASTER_LISTS_MAX } from "../../base/limits.ts";

/** A value with a Lamport timestamp. */
type Stamped<Value> = readonly [stamp: number, value: Value];

/** The master that is responsible for each partition. */
export type Assignment = Readonly<Record<PartitionId, NodeId>>;

/** Sent as JSON: do not rename the properties. */
export interface MasterHistory {
  /** The distinct lists that clients have read, newest first. Each is sorted. */
  readonly lists: readonly Stamped<readonly NodeId[]>[];
  /** The last start of each listed node that has started after a list was read, newest first. */
  readonly starts: readonly Stamped<NodeId>[];
  readonly assignment: Stamped<Assignment>;
}

export const NO_HISTORY: MasterHistory = { lists: [], starts: [], assignment: [0, {}] };

/** Returns the distinct values, newest first, in an order on which all nodes agree. */
function sortStamped<Value>(entries: readonly Stamped<Value>[]): Stamped<Value>[] {
  const seen = new Set<string>();
  return entries.map((entry) => ({ entry, text: JSON.stringify(entry[1]) }))
    .sort((a, b) => b.entry[0] - a.entry[0] || (a.text < b.text ? -1 : 1))
    .filter(({ text }) => !seen.has(text) && seen.add(text))
    .map(({ entry }) => entry);
}

export function mergeHistories(a: MasterHistory, b: MasterHistory): MasterHistory {
  const lists = sortStamped([...a.lists, ...b.lists]).slice(0, REDIS_MASTER_LISTS_MAX);
  const listed = new Set(lists.flatMap(([, masters]) => masters));
  return {
    lists,
    starts: sortStamped([...a.starts, ...b.starts]).filter(([, node]) => listed.has(node)),
    assignment: sortStamped([a.assignment, b.assignment])[0],
  };
}

function stampAfter<Value>(newest: Stamped<Value> | undefined, value: Value): Stamped<Value> {
  return [(newest?.[0] ?? 0) + 1, value];
}

/** Records that a client has read a list. Returns `history` itself if that adds nothing. */
export function addList(history: MasterHistory, masters: readonly NodeId[]): MasterHistory {
  const [[newest], sorted] = [history.lists, masters.toSorted()];
  if (sorted.length === 0 || sorted.join() === newest?.[1].join()) return history;
  return mergeHistories(history, { ...NO_HISTORY, lists: [stampAfter(newest, sorted)] });
}

export function addStart(history: MasterHistory, node: NodeId): MasterHistory {
  return mergeHistories(history, { ...NO_HISTORY, starts: [stampAfter(history.starts[0], node)] });
}

export function addAssignment(history: MasterHistory, assignment: Assignment): MasterHistory {
  return { ...history, assignment: stampAfter(history.assignment, assignment) };
}

/**
 * Returns the common masters among the reachable nodes, sorted. If no node suits all clients, lists
 * count before restarts, and newer events before older ones.
 */
export function findCommonMasters(history: MasterHistory, reachable: readonly NodeId[]): NodeId[] {
  let common = reachable.toSorted();
  const narrow = (isAsked: (node: NodeId) => boolean) => {
    if (common.some(isAsked)) common = common.filter(isAsked);
  };
  for (const [, masters] of history.lists) narrow((node) => masters.includes(node));
  for (const [, started] of history.starts) narrow((node) => node !== started);
  return common;
}

/** Returns whether some client may ask the node `asked`, but not the node `other`. */
export function mayBeAskedWithout(history: MasterHistory, asked: NodeId, other: NodeId): boolean {
  return history.lists.some(([, masters]) => masters.includes(asked) && !masters.includes(other));
}
