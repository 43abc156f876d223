// Writes changes of leadership to the node's log. The groups of a node fail over together, so their
// elections are collected into one line. An outage also goes to the dashboard's events.

import { META_PARTITION, type NodeId, type PartitionId, type Term } from "../../base/ids.ts";
import type { Clock, Log } from "../../platform/ports.ts";
import type { Topology } from "../topology.ts";
import type { EventLog } from "./event_log.ts";

/** Time without a further election after which a line is written. It covers their timeouts. */
const QUIET_MS = 1_000;
/** Maximum time that one line covers, so that a steady trickle of elections is logged too. */
const LINE_MS_MAX = 10_000;
/** Time without a leader from which a failover counts as stuck. */
const MISSING_MS = 5_000;

/** `election` has no lost leader: the node has just started, or has regained its own leadership. */
type Cause = "failover" | "transfer" | "election";

export interface LostLeader {
  readonly nodeId: NodeId;
  /** Monotonic time of its last message. */
  readonly sinceMs: number;
}

interface Win {
  readonly partition: PartitionId;
  readonly term: Term;
  readonly lost?: readonly NodeId[];
  readonly durationMs?: number;
}

interface PendingLine {
  readonly beganMs: number;
  lastMs: number;
  readonly wins: Map<PartitionId, Win>;
}

interface FailoverLogDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly eventLog: EventLog;
  readonly nodeId: NodeId;
  readonly topology: Topology;
}

export class FailoverLog {
  readonly #deps: FailoverLogDeps;
  readonly #pending = new Map<Cause, PendingLine>();
  /** The start of the outage that `leader.missing` has reported, while it lasts. */
  #missingSinceMs: number | undefined;

  constructor(deps: FailoverLogDeps) {
    this.#deps = deps;
  }

  noteWin(cause: Cause, win: Win): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const line = this.#pending.get(cause) ?? { beganMs: nowMs, lastMs: nowMs, wins: new Map() };
    line.lastMs = nowMs;
    line.wins.set(win.partition, win);
    this.#pending.set(cause, line);
  }

  /** Writes the lines that are due. `leaderless` has the groups that have lost their leader. */
  tick(leaderless: ReadonlyMap<PartitionId, LostLeader>): void {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const [cause, line] of this.#pending) {
      if (nowMs - line.lastMs >= QUIET_MS || nowMs - line.beganMs >= LINE_MS_MAX) {
        this.#write(cause, line);
      }
    }
    if (leaderless.size > 0 || this.#missingSinceMs !== undefined) {
      this.#reportMissing(leaderless, nowMs);
    }
  }

  flush(): void {
    for (const [cause, line] of this.#pending) this.#write(cause, line);
  }

  #write(cause: Cause, line: PendingLine): void {
    this.#pending.delete(cause);
    const { log, nodeId } = this.#deps;
    const wins = [...line.wins.values()];
    const partitions = [...line.wins.keys()];
    const message = `${this.#findName(nodeId)} now leads ${this.#describe(partitions)}`;
    const fields = {
      event: "leader.elected",
      cause,
      partitions: formatRanges(partitions),
      term: Math.max(...wins.map(({ term }) => term)),
    } as const;
    if (cause !== "failover") return log.log("info", message, fields);
    const lost = this.#listNames(wins.flatMap(({ lost = [] }) => lost));
    const durationMs = Math.max(...wins.map(({ durationMs = 0 }) => durationMs));
    log.log("warn", `${message}, ${durationMs} ms after losing ${lost}`, {
      ...fields,
      lost,
      durationMs,
    });
  }

  #reportMissing(leaderless: ReadonlyMap<PartitionId, LostLeader>, nowMs: number): void {
    const { eventLog, log, nodeId } = this.#deps;
    const stuck = [...leaderless].filter(([, { sinceMs }]) => nowMs - sinceMs >= MISSING_MS);
    if (this.#missingSinceMs === undefined && stuck.length > 0) {
      this.#missingSinceMs = Math.min(...stuck.map(([, { sinceMs }]) => sinceMs));
      const partitions = [...leaderless.keys()];
      const durationMs = Math.round(nowMs - this.#missingSinceMs);
      eventLog.note("outage-began", nodeId, { partitions, durationMs });
      log.log("warn", `this node knows no leader of ${this.#describe(partitions)}`, {
        event: "leader.missing",
        partitions: formatRanges(partitions),
        lastLeaders: this.#listNames([...leaderless.values()].map(({ nodeId }) => nodeId)),
      });
    } else if (this.#missingSinceMs !== undefined && stuck.length === 0) {
      const durationMs = Math.round(nowMs - this.#missingSinceMs);
      eventLog.note("outage-ended", nodeId, { durationMs });
      log.log("info", "this node knows the leaders again", { event: "leader.found", durationMs });
      this.#missingSinceMs = undefined;
    }
  }

  #findName(nodeId: NodeId): string {
    return this.#deps.topology.member(nodeId)?.name ?? nodeId;
  }

  #listNames(nodeIds: readonly NodeId[]): string {
    return [...new Set(nodeIds)].map((nodeId) => this.#findName(nodeId)).sort().join(",");
  }

  /** Describes groups: "all 8 partitions and the meta group", "partitions 1-3,7". */
  #describe(groups: readonly PartitionId[]): string {
    const data = groups.filter((partition) => partition !== META_PARTITION);
    if (data.length === 0) return "the meta group";
    const isAll = data.length > 1 && data.length === this.#deps.topology.map.partitions.length - 1;
    const text = isAll
      ? `all ${data.length} partitions`
      : `${data.length === 1 ? "partition" : "partitions"} ${formatRanges(data)}`;
    return data.length < groups.length ? `${text} and the meta group` : text;
  }
}

/** Formats partitions as sorted, inclusive ranges: "0-3,7". */
function formatRanges(partitions: readonly PartitionId[]): string {
  const ranges: [first: PartitionId, last: PartitionId][] = [];
  for (const partition of partitions.toSorted((a, b) => a - b)) {
    const range = ranges.at(-1);
    if (range?.[1] === partition - 1) range[1] = partition;
    else ranges.push([partition, partition]);
  }
  return ranges.map(([first, last]) => first === last ? first : `${first}-${last}`).join(",");
}
