// Polls the other members for their conditions, their distances and the partitions that they lead.
// A node polls all members only while it needs their responses: to choose leaders, to assess a
// follower that lags or is short of resources, to become ready, or to find a leader
// (`routing/leader_discovery.ts`).

import type { NodeId, PartitionId } from "../../../base/ids.ts";
import {
  findLeaderPlacement,
  type LinkCost,
  listCoreMembers,
  type RoundTrips,
} from "../../../partition/mod.ts";
import type { CallResult } from "../../../transport/mod.ts";
import type { Wal } from "../../../wal/mod.ts";
import { NOT_LEADER } from "../../api/errors.ts";
import {
  type DiskFault,
  type DiskReport,
  findDiskFault,
  type OwnDisk,
  reportDisk,
} from "../../hosting/peer_disks.ts";
import { decodeJsonResponse, encodeLeadsRequest, tryDecode } from "../../peer/peer_codec.ts";
import type { LeaderDiscovery } from "../../routing/leader_discovery.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";

/** The condition that a member reports. */
export interface Condition {
  readonly state: "working" | "starting" | DiskFault;
  /** Whether the member has joined, and is not yet proven. */
  readonly isNew: boolean;
}

interface MemberPollsDeps extends NodeDeps {
  readonly wal: OwnDisk & Pick<Wal, "holdCount">;
  readonly cpuPressure: { isSlow(nodeId: NodeId): boolean };
  readonly linkCosts: { of(nodeId: NodeId): LinkCost | undefined };
  readonly leaderDiscovery: LeaderDiscovery;
  /** Returns whether this node's readiness depends on the other members' conditions. */
  readonly awaitsReplicas?: () => boolean;
  /** Returns whether a partition of this node has a member that is short of disk space. */
  readonly sharesShortage?: () => boolean;
  readonly onCondition?: (nodeId: NodeId, condition: Condition) => void;
}

const INTERVAL_MS = 2000;
const RESPONSE_TIMEOUT_MS = 1000;

export class MemberPolls {
  readonly #deps: MemberPollsDeps;
  #nextMs = 0;
  #polledMs = -Infinity;
  readonly #roundTripsMs = new Map<NodeId, RoundTrips>();

  constructor(deps: MemberPollsDeps) {
    this.#deps = deps;
  }

  /** Polls the members when that is due. Call on every tick. */
  tick(): void {
    const { awaitsReplicas, clock, leaderDiscovery, wal } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + INTERVAL_MS;
    const needsConditions = this.#choosesLeaders() || wal.holdCount > 0 || awaitsReplicas?.() ||
      this.#deps.sharesShortage?.();
    if (!needsConditions && !leaderDiscovery.wantsPoll(nowMs - this.#polledMs)) return;
    this.#polledMs = nowMs;
    const { topology, nodeId, transport, hosting: { peerDisks } } = this.#deps;
    for (const reports of [peerDisks, this.#roundTripsMs]) {
      for (const other of reports.keys()) if (!topology.member(other)) reports.delete(other);
    }
    this.#roundTripsMs.set(nodeId, listRoundTrips(this.#deps) ?? {});
    for (const { nodeId: other } of listCoreMembers(topology.map)) {
      if (other !== nodeId && transport.isUp(other)) this.poll(other);
    }
  }

  /** The members' round-trip times. They are current only while this node chooses leaders. */
  get roundTripsMs(): ReadonlyMap<NodeId, RoundTrips> {
    return this.#roundTripsMs;
  }

  /** Asks one other member now. */
  poll(nodeId: NodeId): void {
    this.#deps.transport.request(nodeId, encodeLeadsRequest(), RESPONSE_TIMEOUT_MS)
      .then((result) => this.#onResponse(nodeId, result));
  }

  /**
   * Returns whether the member last reported a slow disk or CPU. Another member's disk is current
   * only while this node chooses leaders.
   */
  isSlow(nodeId: NodeId): boolean {
    return this.#findDisk(nodeId)?.slowDisk === true ||
      this.#deps.cpuPressure.isSlow(nodeId);
  }

  /** Like `isSlow`, for a disk that has stopped. */
  isStalled(nodeId: NodeId): boolean {
    return this.#findDisk(nodeId)?.stalledDisk === true;
  }

  #findDisk(nodeId: NodeId): DiskReport | undefined {
    const { wal, hosting } = this.#deps;
    return nodeId === this.#deps.nodeId ? reportDisk(wal) : hosting.peerDisks.get(nodeId);
  }

  /** Returns whether this node balances leaders for the meta group, or may hand over its own. */
  #choosesLeaders(): boolean {
    const { hosting, linkCosts, nodeId, wal } = this.#deps;
    const { unusable, relayed } = linkCosts.of(nodeId)!;
    return hosting.meta()?.replica.isLeader || wal.diskSlow || unusable + relayed > 0;
  }

  #onResponse(from: NodeId, result: CallResult): void {
    if (result.kind !== "responded") return;
    const response = tryDecode(decodeJsonResponse<PollResponse>, result.body);
    this.#deps.hosting.peerDisks.set(from, response ?? {});
    this.#roundTripsMs.set(from, response?.roundTripsMs ?? {});
    this.#deps.onCondition?.(from, readCondition(response ?? {}));
    if (Array.isArray(response?.leads)) this.#deps.leaderDiscovery.noteLeader(from, response.leads);
  }
}

export interface LeadsResponse extends DiskReport {
  /** The data partitions that the responding node leads. */
  readonly leads: readonly PartitionId[];
  /** Whether the node has joined, and is not yet proven. */
  readonly isNew?: true;
  /** The distances to the other voting members, if the leaders gather. */
  readonly roundTripsMs?: RoundTrips | undefined;
}

/** A response to a poll. A node that is loading its replicas rejects it as `not-leader`. */
type PollResponse = Partial<LeadsResponse> & { readonly code?: string };

/** Returns the condition that a response to `ListLeaders` reports. */
export function readCondition({ code, stalledDisk, fullDisk, isNew }: PollResponse): Condition {
  const fault = code === NOT_LEADER.code ? "starting" : findDiskFault(stalledDisk, fullDisk);
  return { state: fault ?? "working", isNew: isNew === true };
}

/** Returns the response to a `ListLeaders` request. */
export function buildLeadsResponse(
  deps: Pick<NodeDeps, "hosting" | "topology" | "transport">,
  wal: OwnDisk,
  isNew: boolean,
): LeadsResponse {
  const leads: PartitionId[] = [];
  for (const hosted of deps.hosting.all()) {
    if (hosted.kind === "data" && hosted.replica.isLeader) leads.push(hosted.partition);
  }
  return { leads, ...reportDisk(wal), ...isNew && { isNew }, roundTripsMs: listRoundTrips(deps) };
}

/**
 * Returns the shortest round-trip times ever measured, because recent ones would make every busy
 * leader look distant. Spread leaders do not use them.
 */
function listRoundTrips(
  { topology: { map }, transport }: Pick<NodeDeps, "topology" | "transport">,
): RoundTrips | undefined {
  if (findLeaderPlacement(map) !== "gathered") return undefined;
  return Object.fromEntries(
    listCoreMembers(map)
      .map(({ nodeId }) => [nodeId, Math.round(transport.closestMs(nodeId))] as const)
      .filter(([, roundTripMs]) => roundTripMs < Infinity),
  );
}
