// Watchdog for replica moves, which runs on the meta group's leader. It finds moves whose new
// replicas come no closer to their leader, although their nodes are neither dead nor damaged. The
// rebalancer cancels such a move, and prefers other nodes for a while.
//
// A move progresses when more of a snapshot has been sent than ever before, or when the lag is
// lower than ever before. A transfer that keeps restarting, or a replica that is slower than the
// writes, therefore counts as stalled. The time in which the leader writes the snapshot does not
// count. Loading it shows no progress, so the timeout doubles with each move to a node that stalls,
// until one succeeds.
//
// A move that hangs for another reason, such as a lost quorum, is only reported. It copies nothing,
// so it does not keep other moves from starting.

import type { LogIndex, NodeId, PartitionId } from "../../../base/ids.ts";
import type { CancelMove, Move } from "../../../partition/mod.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";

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
    readonly isPreparingSnapshot?: true;
  }[];
  readonly sends: readonly {
    readonly partition: PartitionId;
    readonly to: NodeId;
    readonly sentBytes: number;
  }[];
}

/** A move that makes no progress, or was recently cancelled for that reason. */
export interface StalledMove {
  readonly partition: PartitionId;
  readonly to: readonly NodeId[];
  readonly isCancelled: boolean;
}

interface Stall {
  /** Number of stalls since the node's last successful move. */
  readonly count: number;
  /** Partition of the last stall. */
  readonly partition: PartitionId;
  /** Time until which the node is avoided. */
  readonly untilMs: number;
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
  /** The most bytes of a snapshot that were sent, or -1 if no transfer has been seen. */
  sentBytesMax: number;
  /** Time of the last check. */
  checkedMs: number;
  /** Time at which the move was last seen to copy, or to wait for its snapshot. */
  waitingSinceMs: number;
  /** Whether the group's leader reported at the last check that no new replica lags. */
  isCaughtUp: boolean;
  isStalled: boolean;
  isHanging: boolean;
}

export class MoveWatchdog {
  readonly #deps: MoveWatchdogDeps;
  readonly #moves = new Map<PartitionId, WatchedMove>();
  readonly #stalls = new Map<NodeId, Stall>();
  #nextCheckMs = 0;

  constructor(deps: MoveWatchdogDeps) {
    this.#deps = deps;
  }

  /** Returns the nodes to which a move has recently stalled. */
  listStalledNodes(): Set<NodeId> {
    const nowMs = this.#deps.clock.monotonicMs();
    return new Set(this.#stalls.keys().filter((id) => nowMs < this.#stalls.get(id)!.untilMs));
  }

  /** Returns the partitions whose move copies nothing, because it waits for its group. */
  listIdleMoves(): PartitionId[] {
    return [...this.#moves].filter(([, move]) => move.isCaughtUp || move.isHanging)
      .map(([partition]) => partition);
  }

  /** Returns the moves that an operator should know of. */
  listStalledMoves(): StalledMove[] {
    const hanging = this.#moves.entries().filter(([, { isHanging }]) => isHanging)
      .map(([partition, { targets }]) => ({ partition, to: targets, isCancelled: false }));
    const cancelled = this.listStalledNodes().values().map((nodeId) => (
      { partition: this.#stalls.get(nodeId)!.partition, to: [nodeId], isCancelled: true }
    ));
    return [...hanging, ...cancelled];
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
      sentBytesMax: -1,
      checkedMs: nowMs,
      waitingSinceMs: nowMs,
      isCaughtUp: false,
      isStalled: false,
      isHanging: false,
    };
    this.#moves.set(partition, watched);
    return watched;
  }

  #judge(reports: readonly ProgressReport[]): void {
    const { clock, topology } = this.#deps;
    const nowMs = clock.monotonicMs();
    for (const [partition, watched] of this.#moves) {
      const progress = measure(reports, partition, watched);
      const { lagging, lag, sentBytes, isLeaderSending, isPreparingSnapshot } = progress;
      const elapsedMs = nowMs - watched.checkedMs;
      watched.checkedMs = nowMs;
      watched.isCaughtUp = progress.hasLeader && lagging.length === 0;
      const mayCancel = !watched.isStalled &&
        isCancellable(topology.map.partitions[partition].move);
      if (!mayCancel || lagging.length === 0) {
        this.#reportIfHanging(partition, watched, nowMs);
        watched.sinceMs = Math.max(watched.sinceMs, nowMs - CHECK_INTERVAL_MS);
        continue;
      }
      // The timeout is suspended, not restarted, so that ever new snapshots do not evade it.
      if (isPreparingSnapshot) watched.sinceMs = Math.min(nowMs, watched.sinceMs + elapsedMs);
      const isQueued = isLeaderSending && sentBytes < 0 && watched.sentBytesMax < 0;
      if (isQueued) watched.sinceMs = nowMs;
      else if (lag < watched.lagMin || sentBytes > watched.sentBytesMax) {
        watched.sinceMs = nowMs;
        watched.lagMin = Math.min(watched.lagMin, lag);
        watched.sentBytesMax = Math.max(watched.sentBytesMax, sentBytes);
      } else if (lagging.every((id) => nowMs - watched.sinceMs >= this.#findTimeoutMs(id))) {
        this.#giveUp(partition, watched, lagging, nowMs);
      }
      // A replica that has caught up lags for a moment after each write, which is no progress.
      if (watched.sinceMs === nowMs || watched.isStalled || isPreparingSnapshot) {
        watched.waitingSinceMs = nowMs;
        watched.isHanging = false;
      }
    }
  }

  #reportIfHanging(partition: PartitionId, watched: WatchedMove, nowMs: number): void {
    const forMs = Math.round(nowMs - watched.waitingSinceMs);
    if (watched.isHanging || forMs < this.#firstTimeoutMs) return;
    watched.isHanging = true;
    this.#deps.log.log("warn", "a move waits for its group, and cannot be cancelled", {
      event: "move.hanging",
      partition,
      forMs,
      remedy: "bring back the partition's voters that are down",
    });
  }

  get #firstTimeoutMs(): number {
    return Math.min(TIMEOUT_MS_MAX, Math.max(TIMEOUT_MS_MIN, this.#deps.deadAfterMs));
  }

  #findTimeoutMs(nodeId: NodeId): number {
    return this.#firstTimeoutMs *
      2 ** Math.min(DOUBLINGS_MAX, this.#stalls.get(nodeId)?.count ?? 0);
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
      this.#stalls.set(nodeId, {
        count,
        partition,
        untilMs: nowMs + 2 * this.#findTimeoutMs(nodeId),
      });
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

/** The state of a move according to its group's leader. */
interface Progress {
  readonly hasLeader: boolean;
  /** The new replicas' nodes that lag. It is empty without a leader. */
  readonly lagging: readonly NodeId[];
  readonly lag: number;
  /** Bytes sent of their snapshots, or -1 if no transfer is running. */
  readonly sentBytes: number;
  /** Whether the leader's node is sending a snapshot to any other node. */
  readonly isLeaderSending: boolean;
  readonly isPreparingSnapshot: boolean;
}

function measure(
  reports: readonly ProgressReport[],
  partition: PartitionId,
  { targets }: WatchedMove,
): Progress {
  const findReplica = (report: ProgressReport | undefined) =>
    report?.replicas.find((replica) => replica.partition === partition);
  const leader = reports.find((report) => findReplica(report)?.behind);
  const [lags, sends] = [findReplica(leader)?.behind ?? {}, leader?.sends ?? []];
  const lagging = targets.filter((nodeId) => lags[nodeId] > 0);
  const own = sends.filter((send) => send.partition === partition && lagging.includes(send.to));
  return {
    hasLeader: leader !== undefined,
    lagging,
    lag: lagging.reduce((sum, nodeId) => sum + lags[nodeId], 0),
    sentBytes: own.length === 0 ? -1 : own.reduce((sum, { sentBytes }) => sum + sentBytes, 0),
    isLeaderSending: sends.some(({ to }) => !lagging.includes(to)),
    isPreparingSnapshot: findReplica(leader)?.isPreparingSnapshot === true,
  };
}

function isCancellable(move: Move | undefined): boolean {
  return move?.phase === "learning" && move.cancelEpoch === undefined;
}
