// Watchdog for replica moves, which runs on the meta group's leader. It finds moves whose new
// replicas come no closer to their leader, although their nodes are neither dead nor damaged. The
// rebalancer cancels such a move, and prefers other nodes for a while.
//
// A move progresses when more of a snapshot has been sent than ever before, or when the lag is lower
// than ever before. A transfer that keeps restarting, or a replica that is slower than the writes,
// therefore counts as stalled. Writing and loading a snapshot show no progress, so the timeout
// doubles with each move to a node that stalls, until one succeeds.

import type { LogIndex, NodeId, PartitionId } from "../../base/ids.ts";
import type { CancelMove, Move } from "../../partition/mod.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

/** Interval between checks of a move's progress. Most moves finish before the first. */
const CHECK_INTERVAL_MS = 5000;
/** Bounds of the first timeout, which otherwise equals `--dead-after`. */
const TIMEOUT_MS_MIN = 30_000;
const TIMEOUT_MS_MAX = 300_000;
const DOUBLINGS_MAX = 6;

/** The parts of a member's report that show the progress of moves. */
export interface ProgressReport {
  readonly replicas: readonly {
    readonly partition: PartitionId;
    readonly behind?: Readonly<Record<NodeId, number>>;
  }[];
  readonly sends: readonly {
    readonly partition: PartitionId;
    readonly to: NodeId;
    readonly sentBytes: number;
  }[];
}

interface MoveWatchdogDeps extends Pick<NodeDeps, "clock" | "log" | "topology"> {
  readonly deadAfterMs: number;
  readonly fetchReports: () => Promise<ReadonlyMap<NodeId, ProgressReport>>;
}

interface WatchedMove {
  readonly beganEpoch: LogIndex;
  readonly targets: readonly NodeId[];
  /** Time of the last progress. */
  sinceMs: number;
  lagMin: number;
  sentBytesMax: number;
  isStalled: boolean;
}

export class MoveWatchdog {
  readonly #deps: MoveWatchdogDeps;
  readonly #moves = new Map<PartitionId, WatchedMove>();
  /** For each node, the stalls since its last successful move, and until when it is avoided. */
  readonly #stalls = new Map<NodeId, { readonly count: number; readonly untilMs: number }>();
  #nextCheckMs = 0;

  constructor(deps: MoveWatchdogDeps) {
    this.#deps = deps;
  }

  /** Returns the nodes to which a move has recently stalled. */
  listStalledNodes(): Set<NodeId> {
    const nowMs = this.#deps.clock.monotonicMs();
    return new Set(this.#stalls.keys().filter((id) => nowMs < this.#stalls.get(id)!.untilMs));
  }

  /** Forgets the moves' progress. Call while this node does not lead the meta group. */
  reset(): void {
    this.#moves.clear();
  }

  /** Returns the cancellations that are due. Call on every planning pass. */
  check(): CancelMove[] {
    const { clock, topology } = this.#deps;
    const nowMs = clock.monotonicMs();
    const commands: CancelMove[] = [];
    for (const { partition, move } of topology.map.partitions) {
      const watched = this.#follow(partition, move, nowMs);
      if (watched?.isStalled && isCancellable(move)) {
        commands.push({ kind: "cancelMove", partition, beganEpoch: watched.beganEpoch });
      }
    }
    for (const nodeId of this.#stalls.keys()) {
      if (topology.member(nodeId) === undefined) this.#stalls.delete(nodeId);
    }
    const isOverdue = ({ sinceMs }: WatchedMove) => nowMs - sinceMs >= CHECK_INTERVAL_MS;
    if (nowMs >= this.#nextCheckMs && this.#moves.values().some(isOverdue)) {
      this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
      this.#deps.fetchReports().then((reports) => this.#judge([...reports.values()]));
    }
    return commands;
  }

  /** Starts or stops watching the partition's move. */
  #follow(partition: PartitionId, move: Move | undefined, nowMs: number): WatchedMove | undefined {
    const known = this.#moves.get(partition);
    if (known?.beganEpoch === move?.beganEpoch) return known;
    if (known?.isStalled === false) {
      for (const nodeId of known.targets) this.#stalls.delete(nodeId);
    }
    this.#moves.delete(partition);
    if (move === undefined) return undefined;
    const watched: WatchedMove = {
      beganEpoch: move.beganEpoch,
      targets: move.adding.map(({ nodeId }) => nodeId),
      sinceMs: nowMs,
      lagMin: Infinity,
      sentBytesMax: 0,
      isStalled: false,
    };
    this.#moves.set(partition, watched);
    return watched;
  }

  #judge(reports: readonly ProgressReport[]): void {
    const { clock, topology } = this.#deps;
    const nowMs = clock.monotonicMs();
    for (const [partition, watched] of this.#moves) {
      if (watched.isStalled || !isCancellable(topology.map.partitions[partition].move)) continue;
      const findLags = ({ replicas }: ProgressReport) =>
        replicas.find((replica) => replica.partition === partition)?.behind;
      const leader = reports.find((report) => findLags(report) !== undefined);
      const lags = leader && findLags(leader) || {};
      const lagging = watched.targets.filter((nodeId) => lags[nodeId] > 0);
      const sends = leader?.sends.filter((send) =>
        send.partition === partition && lagging.includes(send.to)
      ) ?? [];
      const lag = lagging.reduce((sum, nodeId) => sum + lags[nodeId], 0);
      const sentBytes = sends.reduce((sum, send) => sum + send.sentBytes, 0);
      // A move that waits for a leader, a quorum or the leader's other transfers is not at fault.
      const isWaiting = lagging.length === 0 ||
        sends.length === 0 && leader!.sends.some(({ to }) => !lagging.includes(to));
      if (isWaiting || lag < watched.lagMin || sentBytes > watched.sentBytesMax) {
        watched.sinceMs = nowMs;
      }
      if (lagging.length > 0) watched.lagMin = Math.min(watched.lagMin, lag);
      watched.sentBytesMax = Math.max(watched.sentBytesMax, sentBytes);
      const timeoutMs = Math.max(0, ...lagging.map((nodeId) => this.#findTimeoutMs(nodeId)));
      if (!isWaiting && nowMs - watched.sinceMs >= timeoutMs) {
        this.#giveUp(partition, watched, lagging, nowMs);
      }
    }
  }

  #findTimeoutMs(nodeId: NodeId): number {
    const firstMs = Math.min(TIMEOUT_MS_MAX, Math.max(TIMEOUT_MS_MIN, this.#deps.deadAfterMs));
    return firstMs * 2 ** Math.min(DOUBLINGS_MAX, this.#stalls.get(nodeId)?.count ?? 0);
  }

  #giveUp(
    partition: PartitionId,
    watched: WatchedMove,
    lagging: readonly NodeId[],
    nowMs: number,
  ): void {
    const { log, topology } = this.#deps;
    watched.isStalled = true;
    for (const nodeId of lagging) {
      const count = (this.#stalls.get(nodeId)?.count ?? 0) + 1;
      this.#stalls.set(nodeId, { count, untilMs: nowMs + 2 * this.#findTimeoutMs(nodeId) });
      log.log("warn", "a move makes no progress: cancelling it", {
        event: "move.stalled",
        partition,
        member: topology.member(nodeId)?.name,
        forMs: Math.round(nowMs - watched.sinceMs),
        remedy: "check the member's log, its disk and its links",
      });
    }
  }
}

function isCancellable(move: Move | undefined): boolean {
  return move?.phase === "learning" && move.cancelEpoch === undefined;
}
