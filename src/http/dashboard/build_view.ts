// Builds the dashboard's view from this node's state and the other nodes' reports. The functions
// are pure. Metrics that no node has reported are left undefined.

import { type CacheRule, toCacheRuleViews } from "../../base/cache_rules.ts";
import { findOldestCopyMs, isReplaced } from "../../base/roles.ts";
import { META_PARTITION, type NodeId, type PartitionId } from "../../base/ids.ts";
import { findIdleMembers, findSoleLeader } from "../../base/views/load_view.ts";
import { compareNames } from "../../base/names.ts";
import type {
  DashboardView,
  MemberRow,
  MoveRow,
  PartitionRow,
  ReplicaCell,
} from "../../dashboard/view.ts";
import { keyText } from "../value_format.ts";
import type { Readiness } from "../../node/report/readiness.ts";
import { REPORT_AGE_MS_MAX } from "../../node/report/report_collector.ts";
import type { NodeStats } from "../../node/metrics.ts";
import type { ClusterView, MoveView, OverviewSource } from "../../node/service.ts";
import { listEventRows } from "./event_rows.ts";

/** Minimum number of clocks for estimating skew. If only two differ, either could be wrong. */
const CLOCKS_MIN = 3;

type Reports = ReturnType<OverviewSource["reports"]>;
type Report = Reports extends ReadonlyMap<NodeId, infer Known> ? Known : never;
type ReplicaReport = Report["report"]["replicas"][number];
type Happenings = ReturnType<OverviewSource["happenings"]>;

export interface ViewInputs {
  readonly cluster: ClusterView;
  readonly caches?: readonly CacheRule[];
  readonly figures: NodeStats;
  readonly reports: Reports;
  readonly happenings: Happenings;
  readonly readiness?: Readiness;
  readonly tolerance?: DashboardView["tolerance"];
  /** This node's wall-clock time. */
  readonly nowMs: number;
}

/** Reports about one partition's replicas, by node. */
type PartitionReports = ReadonlyMap<NodeId, ReplicaReport>;

export function composeView(parts: ViewInputs): DashboardView {
  const { cluster, nowMs } = parts;
  const fresh = new Map<NodeId, Report>();
  const lost = new Set(cluster.members.flatMap(({ nodeId, reachable }) => reachable ? [] : nodeId));
  for (const [nodeId, known] of parts.reports) {
    if (known.ageMs <= REPORT_AGE_MS_MAX && !lost.has(nodeId)) fresh.set(nodeId, known);
  }
  // Replaced machines would fill the page, and keep the cluster from ever looking healthy.
  const meta = cluster.partitions.find(({ partition }) => partition === META_PARTITION);
  const shown = cluster.members.filter((member) =>
    !isReplaced(member) ||
    meta?.replicas.some(({ nodeId, role }) => nodeId === member.nodeId && role === "voter")
  );
  const ordered = shown.sort((a, b) =>
    Number(a.role !== undefined) - Number(b.role !== undefined) || compareNames(a.name, b.name)
  );
  const names = new Map(cluster.members.map(({ nodeId, name }) => [nodeId, name]));
  for (const { nodeId, name } of parts.happenings) if (name !== undefined) names.set(nodeId, name);
  const nameOf = (nodeId: NodeId) => names.get(nodeId) ?? nodeId.slice(0, 8);
  const indexOf = new Map(ordered.map(({ nodeId }, index) => [nodeId, index]));
  const partitions = partitionRows(cluster, fresh, indexOf);
  const leads = new Array<number>(ordered.length).fill(0);
  const lags = new Map<number, number>();
  const minimumLags = new Set<number>();
  for (const { partition, leader, replicas } of partitions) {
    for (const { member, behind, isBehindMinimum } of replicas) {
      if (behind === undefined || isBehindMinimum) minimumLags.add(member);
      if (behind !== undefined) lags.set(member, (lags.get(member) ?? 0) + behind);
    }
    if (partition !== META_PARTITION && leader !== undefined) leads[leader]++;
  }
  const saturated = new Set(fresh.values().flatMap(({ report }) => report.saturatedLinks ?? []));
  const copyAgesMs = partitions.filter(({ partition }) => partition !== META_PARTITION)
    .map(({ partition, leader }) =>
      leader === undefined ? undefined : fresh.get(ordered[leader].nodeId)?.report.replicas
        .find((replica) => replica.partition === partition)?.copyAgesMs
    );
  const clocks = clockErrors(parts);
  const distances = collectDistances(parts);
  return {
    atMs: nowMs,
    clusterId: cluster.clusterId,
    version: cluster.version,
    epoch: cluster.epoch,
    copies: cluster.copies,
    ...(parts.readiness?.ready === false ? { waitsFor: parts.readiness.reason } : {}),
    deadAfterMs: parts.reports.get(cluster.nodeId)?.report.deadAfterMs ?? 0,
    members: ordered.map((member, index) => ({
      ...memberRow(member, cluster.nodeId, fresh.get(member.nodeId), clocks, distances),
      leads: leads[index],
      lag: lags.get(index),
      ...(lags.has(index) && minimumLags.has(index) ? { isLagMinimum: true } : {}),
      ...(lags.get(index) && saturated.has(member.nodeId) ? { isLinkLimited: true } : {}),
      ...(member.role === undefined ? {} : {
        copyAgeMs: findOldestCopyMs(copyAgesMs.map((byNode) => byNode?.[member.nodeId])),
      }),
    })),
    ...(parts.tolerance === undefined ? {} : { tolerance: parts.tolerance }),
    idleMembers: findIdleMembers(cluster),
    soleLeader: findSoleLeader(cluster),
    ...parts.caches?.length ? { caches: toCacheRuleViews(parts.caches) } : {},
    partitions,
    moves: cluster.moves
      .filter(({ partition }) => partition !== META_PARTITION)
      .map((move) => moveRow(move, fresh, nameOf)),
    plannedMoves: fresh.values().find(({ report }) => report.plannedMoves)?.report.plannedMoves,
    ...(cluster.plan === undefined ? {} : { plan: cluster.plan }),
    happenings: listEventRows(parts.happenings, cluster.routing.length, nameOf),
  };
}

function memberRow(
  member: ClusterView["members"][number],
  self: NodeId,
  known: Report | undefined,
  clocks: ReadonlyMap<string, number>,
  distances: ReadonlyMap<string, number>,
): Omit<MemberRow, "leads"> {
  const { peer: _, dead: _dead, roundTripMs: _roundTripMs, load, gossip, gossipForMs, ...shown } =
    member;
  const isSelf = member.nodeId === self;
  const report = known?.report;
  return {
    ...shown,
    isSelf,
    status: isSelf ? "alive" : gossip ?? "alive",
    statusForMs: isSelf ? undefined : gossipForMs,
    // Gossip keeps the last rate of a member that has stopped.
    requestsPerSecond: report?.requestsPerSecond ??
      (member.reachable ? load?.requestsPerSecond : undefined),
    logBytes: report?.logBytes ?? (load?.logBytes || undefined),
    diskFreeBytes: report?.diskFreeBytes ?? (load?.diskFreeBytes || undefined),
    diskLow: report?.diskLow,
    diskSlow: report?.diskSlow,
    version: report?.version,
    uptimeMs: report === undefined ? undefined : Math.round(report.uptimeMs),
    memoryBytes: report?.memoryBytes,
    memoryFill: report?.memoryFill,
    memoryFull: report?.memoryFull,
    memoryUse: report?.memoryUse,
    evictedKeys: report?.evictedKeys,
    cacheBytes: report?.cacheBytes,
    cacheRoomBytes: report?.cacheRoomBytes,
    tiering: report?.tiering,
    requestsInFlight: report?.requestsInFlight,
    clockErrorMs: clocks.get(isSelf ? "" : member.name),
    distanceMs: distances.get(member.name),
    reportAgeMs: known === undefined ? undefined : Math.round(known.ageMs),
    work: report?.work,
  };
}

/** Returns the network distance to each connected peer in milliseconds, by peer name. */
function collectDistances({ figures }: ViewInputs): Map<string, number> {
  return new Map(
    figures.links.flatMap(({ to, up, distanceMs }) =>
      up && distanceMs !== null ? [[to, Math.round(distanceMs)]] : []
    ),
  );
}

/**
 * Returns each clock's offset from the median in milliseconds, by peer name. This node's key is "".
 */
function clockErrors({ figures }: ViewInputs): Map<string, number> {
  const offsets = new Map<string, number>([["", 0]]);
  for (const { to, up, wallOffsetMs } of figures.links) {
    if (up && wallOffsetMs !== null) offsets.set(to, wallOffsetMs);
  }
  if (offsets.size < CLOCKS_MIN) return new Map();
  const sorted = [...offsets.values()].sort((a, b) => a - b);
  const median = sorted[sorted.length >> 1];
  return new Map([...offsets].map(([name, offset]) => [name, Math.round(offset - median)]));
}

// ------------------------------------------------------------------------------------------
// partitions

function partitionRows(
  cluster: ClusterView,
  fresh: ReadonlyMap<NodeId, Report>,
  indexOf: ReadonlyMap<NodeId, number>,
): PartitionRow[] {
  const reported = new Map<PartitionId, Map<NodeId, ReplicaReport>>();
  for (const [nodeId, { report }] of fresh) {
    for (const replica of report.replicas) {
      let byNode = reported.get(replica.partition);
      if (byNode === undefined) reported.set(replica.partition, byNode = new Map());
      byNode.set(nodeId, replica);
    }
  }
  const moves = new Map(cluster.moves.map((move) => [move.partition, move]));
  const own = new Map(cluster.partitions.map((partition) => [partition.partition, partition]));
  const meta = own.get(META_PARTITION);
  const metaRouting = meta === undefined ? [] : [{
    partition: META_PARTITION,
    slots: [],
    replicas: meta.replicas.map(({ nodeId }) => nodeId),
    readers: meta.replicas.flatMap(({ nodeId, role }) => role === "read-replica" ? [nodeId] : []),
    leader: meta.leaderNodeId,
    preferredZone: undefined,
  }];
  return [...metaRouting, ...cluster.routing].map((routing) =>
    partitionRow(
      routing,
      { term: own.get(routing.partition)?.term, self: cluster.nodeId },
      reported.get(routing.partition) ?? new Map(),
      moves.get(routing.partition),
      indexOf,
    )
  );
}

/**
 * Determines a partition's leader, preferring the replica that claims leadership in the latest
 * term.
 */
function findLeader(
  routed: NodeId | undefined,
  ownTerm: number | undefined,
  reported: PartitionReports,
): { leader: NodeId | undefined; term: number | undefined } {
  let leader = routed;
  let term = ownTerm;
  for (const [nodeId, replica] of reported) {
    if (replica.role !== "leader" || replica.term < (term ?? 0)) continue;
    // A term has at most one leader, so the claim can be trusted.
    leader = nodeId;
    term = replica.term;
  }
  return { leader, term };
}

/**
 * Returns whether a new replica has joined its group. Until then, its leader reports no lag for it,
 * just as for a replica that has caught up.
 */
function isInGroup(replica: ReplicaReport | undefined): boolean {
  return replica !== undefined && replica.role !== "none";
}

function partitionRow(
  routing: ClusterView["routing"][number],
  own: { readonly term: number | undefined; readonly self: NodeId },
  reported: PartitionReports,
  move: MoveView | undefined,
  indexOf: ReadonlyMap<NodeId, number>,
): PartitionRow {
  const { leader, term } = findLeader(routing.leader, own.term, reported);
  const leading = leader === undefined ? undefined : reported.get(leader);
  const behind = leading?.role === "leader" ? leading.behind : undefined;
  const behindMin = behind && leading?.behindMin;
  const { readers = [] } = routing;
  const nodes = new Set([...routing.replicas, ...readers, ...move?.adding ?? []]);
  const replicas = [...nodes].flatMap((nodeId): ReplicaCell[] => {
    const member = indexOf.get(nodeId);
    if (member === undefined) return [];
    const replica = reported.get(nodeId);
    const isAdding = move?.adding.includes(nodeId) ?? false;
    const isLearner = readers.includes(nodeId) ||
      (replica === undefined ? isAdding : replica.role === "learner");
    return [{
      member,
      role: nodeId === leader ? "leader" : isLearner ? "learner" : "voter",
      change: isAdding ? "adding" : move?.removing.includes(nodeId) ? "removing" : undefined,
      behind: behind &&
        (behindMin?.[nodeId] ?? behind[nodeId] ??
          (isAdding && !isInGroup(replica) ? undefined : 0)),
      ...(behindMin?.[nodeId] === undefined ? {} : { isBehindMinimum: true }),
      ...(replica?.leaderlessMs === undefined
        ? {}
        : { election: replica.isCandidate ? "candidate" : "no-leader" }),
      unapplied: replica?.unapplied,
      trouble: replica?.trouble,
      ...(replica?.load === undefined ? {} : { load: replica.load }),
    }];
  });
  const waits = [...reported.values()].flatMap(({ leaderlessMs }) => leaderlessMs ?? []);
  const commits = [...reported.values()].map(({ commitIndex }) => commitIndex);
  return {
    partition: routing.partition,
    slots: routing.slots,
    leader: leader === undefined ? undefined : indexOf.get(leader),
    term,
    commitIndex: commits.length === 0 ? undefined : Math.max(...commits),
    keys: leading?.keys ?? [...reported.values()].find(({ keys }) => keys !== undefined)?.keys,
    ...(leading?.dataBytes === undefined ? {} : { dataBytes: leading.dataBytes }),
    locks: leading?.locks && { ...leading.locks, keys: leading.locks.keys.map(keyText) },
    leaderlessMs: leader !== undefined || waits.length === 0
      ? undefined
      : Math.round(Math.max(...waits)),
    preferredZone: routing.preferredZone,
    replicas: replicas.sort((a, b) => a.member - b.member),
  };
}

// ----------------------------------------------------------------------------------------------
// moves

function moveRow(
  move: MoveView,
  fresh: ReadonlyMap<NodeId, Report>,
  nameOf: (nodeId: NodeId) => string,
): MoveRow {
  const { partition } = move;
  const reports = [...fresh.values()].map(({ report }) => report);
  const send = reports.flatMap(({ sends }) => sends)
    .find((entry) => entry.partition === partition && move.adding.includes(entry.to));
  const leading = reports.flatMap(({ replicas }) => replicas)
    .find((replica) => replica.partition === partition && replica.role === "leader");
  const lags = move.adding.flatMap((nodeId) => {
    const own = fresh.get(nodeId)?.report.replicas.find((one) => one.partition === partition);
    return leading?.behind?.[nodeId] ?? (isInGroup(own) ? 0 : []);
  });
  const isKnown = leading !== undefined && lags.length > 0 && lags.length === move.adding.length;
  const isEmpty = leading !== undefined && send === undefined && leading.commitIndex > 0 &&
    lags.some((lag) => lag >= leading.commitIndex);
  return {
    partition,
    beganEpoch: move.beganEpoch,
    to: move.adding.map(nameOf),
    from: move.removing.map(nameOf),
    phase: move.phase,
    cancelled: move.cancelled,
    sentBytes: send?.sentBytes,
    sizeBytes: send?.sizeBytes,
    behind: isKnown ? Math.max(...lags) : undefined,
    ...(isEmpty ? { empty: true } : {}),
    waitingFor: move.waitingFor,
  };
}
