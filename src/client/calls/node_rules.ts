// The SDK's two routing rules. Safety depends on neither: a poor choice costs time, and leaving a
// node is an early timeout (invariant: leaving-is-a-timeout).
//
// Choosing (`chooseTarget`). A call goes to its partition's leader, unless a replica can serve it
// sooner. A near replica is preferred only while it keeps up. A replica that is passed over is
// measured again in the background, so no slow response excludes it for good.
//
// Leaving (`shouldLeave`). A node is silent if a response is overdue, nothing else arrives from the
// node, and it misses a probe. A request leaves a silent node once another node is known to be
// better: one that has responded since, or for a request to the leader, a new leader. Nothing
// leaves for an overloaded node or away from one, because retries would add to the load.

import { BATCHED_BODY_LENGTH_MAX, UNSPREAD_CALLS_MAX } from "../limits.ts";
import type { Attempt, Call } from "./call.ts";
import type { ConcurrencyLimiter } from "./limiter.ts";
import type { MapRefresher } from "./map_refresher.ts";
import { NEAR_MS_MAX } from "./node_latency.ts";
import type { NodePool } from "./node_pool.ts";
import type { PooledNode } from "./pooled_node.ts";
import type { Routing } from "./routing.ts";

/**
 * One in this many stale reads goes to the next replica of the region, to measure it. The choice is
 * not random, because Next.js rejects a prerender that draws a random number.
 */
const EXPLORE_ONE_IN = 64;
/** Multiple of a distant leader's latency above which a follower's gets are no gain. */
const FOLLOWER_LAG_FACTOR = 1.25;
/** Multiple of a near leader's latency above which a follower is too busy to relieve it. */
const FOLLOWER_LOAD_FACTOR = 2;
/** Times for which a response and then a probe may be late, beyond twice the node's latency. */
const OVERDUE_MS = 200;
const PROBE_MS = 100;
/** Time after a change of leaders in which a load balancer may still use the failed node. */
const BALANCER_LAG_MS = 5000;

export interface NodeRulesDeps {
  readonly mapRefresher: Pick<MapRefresher, "hint" | "poll" | "probe" | "remeasure">;
  readonly pool: NodePool;
  readonly routing: Routing;
}

export interface LeavingDeps extends NodeRulesDeps {
  readonly limiter: Pick<ConcurrencyLimiter, "isOverloaded">;
}

export interface Target {
  node: PooledNode;
  /** Whether the node may forward the call. */
  readonly forward: boolean;
}

/** A request that waits for a response or for more of it. */
export interface OpenRequest {
  readonly node: PooledNode;
  /** The attempt, or undefined for the stream of a watch. */
  readonly attempt: Attempt | undefined;
  readonly sentMs: number;
  /** Time for which the node may send nothing by design. */
  readonly waitMs: number;
  /** Time of the last progress of its connection, or `-Infinity`. */
  readonly progressMs: number;
  fail(reason: Error): void;
}

/** Chooses the node for a call's next attempt, while the client has `inFlight` calls. */
export function chooseTarget(deps: NodeRulesDeps, call: Call, inFlight: number): Target {
  const { mapRefresher, pool, routing } = deps;
  const { request: { partition, kind, forward = false, maySpread }, tried, nowMs } = call;
  if (kind === "stale") {
    return { node: chooseReplica(deps, partition, nowMs, tried, true), forward: true };
  }
  if (partition === undefined) {
    if (call.request.isForOutbox) return { node: pool.firstSeed, forward: true };
    const node = kind === "once" ? pool.mostReliable(nowMs, tried) : pool.nearest([], nowMs, tried);
    return { node, forward: true };
  }
  const leader = routing.leaderOf(partition);
  if (leader === undefined) mapRefresher.hint();
  // A replica knows the leader better than this client does, and may be able to reach it.
  if (leader === undefined || !pool.isUsable(leader, nowMs)) {
    return { node: pool.nearest(routing.replicasOf(partition), nowMs, tried), forward: true };
  }
  const hasReason = leader.latency.isDistant || inFlight > UNSPREAD_CALLS_MAX;
  const follower = hasReason && maySpread && call.attempts === 0 &&
    findFollower(deps, call, partition, leader);
  return follower ? { node: follower, forward: true } : { node: leader, forward };
}

/** Chooses the node for a stale read or a watch, which any replica serves by itself. */
export function chooseReplica(
  { mapRefresher, pool, routing }: NodeRulesDeps,
  partition: number | undefined,
  nowMs: number,
  tried: ReadonlySet<PooledNode>,
  mayExplore = false,
): PooledNode {
  const nodes = pool.listForStaleRead(routing.replicasOf(partition), nowMs, tried);
  let best = nodes[0];
  for (const node of nodes) if (node.latency.isQuickerThan(best.latency)) best = node;
  const explores = mayExplore && !best.isReader && ++pool.staleReadCount % EXPLORE_ONE_IN === 0;
  const turn = pool.staleReadCount / EXPLORE_ONE_IN;
  const explored = explores ? nodes[turn % nodes.length] : undefined;
  let chosen = best;
  for (const node of nodes) {
    // A read measures a node only if that is unlikely to take the read out of the region.
    if (!node.latency.isMeasured && node.zone === best.zone && !best.isReader) return node;
    if (!node.latency.isMeasured || !node.latency.isInRegionOf(best.latency)) {
      mapRefresher.remeasure(node, nowMs);
    } else if (node === explored && !node.isReader) chosen = node;
  }
  return chosen;
}

/**
 * Returns a follower that serves a get sooner than the leader. A follower confirms the get with the
 * leader, in the round trip that a distant client would need anyway, and at less cost to the leader.
 */
function findFollower(
  { mapRefresher, pool, routing }: NodeRulesDeps,
  { request, nowMs }: Call,
  partition: number,
  leader: PooledNode,
): PooledNode | undefined {
  let node = routing.findReadTarget(partition);
  if (leader.latency.isDistant) {
    node = leader;
    for (const replica of routing.replicasOf(partition)) {
      if (!pool.isUsable(replica, nowMs)) continue;
      if (!replica.latency.isNear) mapRefresher.remeasure(replica, nowMs);
      if (
        replica.latency.closestMs < Math.min(node.latency.closestMs, leader.latency.closestMs / 2)
      ) node = replica;
    }
  }
  if (node === undefined || node === leader || !pool.isUsable(node, nowMs)) return undefined;
  // Only a get shows whether a follower reaches its leader quickly, so a get must also clear it.
  const { averageMs, isDistant } = leader.latency;
  const lags = isDistant
    ? node.latency.hasGetsSlowerThan(FOLLOWER_LAG_FACTOR * averageMs + NEAR_MS_MAX)
    : node.latency.hasUnansweredGet;
  const isSlow = !isDistant &&
    (!node.latency.isNear ||
      node.latency.averageMs > FOLLOWER_LOAD_FACTOR * averageMs + NEAR_MS_MAX);
  if (!lags && !isSlow) return node;
  mapRefresher.remeasure(node, nowMs, lags ? request.target : undefined);
  return undefined;
}

/** Returns whether to give up on a request now. Sends the probes that a later verdict needs. */
export function shouldLeave(deps: LeavingDeps, open: OpenRequest, nowMs: number): boolean {
  const { limiter, mapRefresher, pool, routing } = deps;
  const { node, attempt, sentMs } = open;
  const { partition, kind, maySpread } = attempt?.call.request ?? {};
  if (kind === "once" || attempt?.call.request.isForOutbox) return false;
  const patienceMs = measurePatienceMs(node);
  const needsLeader = partition !== undefined && kind !== "stale";
  const leader = needsLeader ? routing.leaderOf(partition) ?? node : undefined;
  if (
    node.health.isStalling(nowMs) || leader?.health.isStalling(nowMs) || limiter.isOverloaded(nowMs)
  ) {
    return false;
  }
  const isAtFollower = leader !== undefined && leader !== node;
  // A node that is alive ends a long poll when it loses the lead.
  const dueMs = sentMs + (isAtFollower && !attempt!.forward ? 0 : open.waitMs);
  const lateMs = nowMs - Math.max(dueMs, open.progressMs);
  if (lateMs > patienceMs) examine(deps, node, lateMs, nowMs);
  if (node.health.isSilent && nowMs - node.health.heardMs > patienceMs) {
    if (leader !== node && pool.hasBetterThan(node, nowMs)) return true;
    mapRefresher.poll(
      node,
      routing.replicasOf(partition),
      nowMs - node.health.suspectSinceMs!,
      nowMs,
    );
  }
  if (!pool.isMember(node.url)) {
    return lateMs > patienceMs && isLostBehind(deps, open, lateMs, nowMs);
  }
  return maySpread === true && isAtFollower && isSilentToGets(deps, open, leader, nowMs);
}

/**
 * Returns whether a load balancer has probably passed an overdue request to a failed node. Other
 * nodes answer the probes, so the only sign is a change of leaders, and an upload has no progress.
 */
function isLostBehind(
  { mapRefresher, routing }: NodeRulesDeps,
  { node, attempt }: OpenRequest,
  lateMs: number,
  nowMs: number,
): boolean {
  if ((attempt?.call.request.body?.length ?? 0) > BATCHED_BODY_LENGTH_MAX) return false;
  mapRefresher.poll(node, [], lateMs, nowMs);
  return routing.leaderMovedMs > nowMs - lateMs - BALANCER_LAG_MS &&
    lateMs > measurePatienceMs(node) * 2 ** (attempt?.call.timeouts ?? 0);
}

/**
 * Returns whether a follower has stopped answering gets while its leader responds. A follower that
 * has lost its link to the leader still answers probes and stale reads.
 */
function isSilentToGets(
  deps: NodeRulesDeps,
  { node, sentMs, progressMs }: OpenRequest,
  leader: PooledNode,
  nowMs: number,
): boolean {
  const patienceMs = measurePatienceMs(node);
  const isReceiving = progressMs > node.health.respondedMs;
  const quietMs = nowMs -
    Math.max(sentMs, node.latency.lastGetMs, isReceiving ? progressMs : sentMs);
  if (quietMs <= patienceMs || !deps.pool.isUsable(leader, nowMs)) return false;
  examine(deps, leader, quietMs, nowMs);
  if (quietMs <= patienceMs + measurePatienceMs(leader)) return false;
  if (!leader.health.hasRespondedSince(sentMs + patienceMs)) return false;
  node.latency.noteUnansweredGet();
  return true;
}

function measurePatienceMs(node: PooledNode): number {
  return OVERDUE_MS + 2 * node.latency.averageMs;
}

/** Probes a node from which nothing arrives, and suspects it if the probe is late too. */
function examine(deps: NodeRulesDeps, node: PooledNode, lateMs: number, nowMs: number): void {
  const { examinedSinceMs } = node.health;
  if (examinedSinceMs !== undefined) {
    if (nowMs - examinedSinceMs >= PROBE_MS + 2 * node.latency.averageMs) {
      node.health.suspect("silent", nowMs);
    }
  } else if (nowMs - node.health.heardMs > Math.max(measurePatienceMs(node), lateMs / 2)) {
    node.health.noteExamination(nowMs);
    deps.mapRefresher.probe(node);
  }
}
