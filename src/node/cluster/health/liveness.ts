// Member liveness through gossip. Connects the gossip protocol to the transport, supplies it with
// the member list and this node's load, and reports which members are reachable. The result is
// advisory: nothing here changes the cluster map.

import type { LogIndex, NodeId } from "../../../base/ids.ts";
import {
  decodeEnvelope,
  encodeEnvelope,
  Gossip,
  type LoadStats,
  type MemberUpdate,
  type Status,
} from "../../../gossip/mod.ts";
import type { Platform } from "../../../platform/ports.ts";
import { type ClusterMap, listCoreMembers } from "../../../partition/mod.ts";
import type { Transport } from "../../../transport/mod.ts";
import { isAlmostLow, type Wal } from "../../../wal/mod.ts";
import type { ReplicaManager } from "../../hosting/replica_manager.ts";
import type { NodeMetrics } from "../../metrics.ts";
import { onPeerSuspected } from "../../hosting/peer_events.ts";
import type { CpuPressure } from "../../admission/cpu_pressure.ts";
import type { Topology } from "../../topology.ts";
import type { NodeMetadata } from "../membership/node_metadata.ts";

/**
 * Round-trip time above which a member triggers a warning: a tenth of the election timeout. At this
 * distance, votes and acknowledgements take about as long as the rest of a request.
 */
const FAR_MS = 50;
/**
 * Interval between checks of the round-trip times. A member must be distant in two consecutive
 * checks, which rules out a slow start.
 */
const DISTANCES_INTERVAL_MS = 5000;
/** Interval between updates of this node's load metrics. */
const STATS_INTERVAL_MS = 2000;

interface LivenessDeps {
  readonly platform: Platform;
  /** The node record as it was at startup. */
  readonly record: NodeMetadata;
  readonly topology: Topology;
  readonly transport: Transport;
  readonly hosting: ReplicaManager;
  readonly wal: Wal;
  readonly meters: NodeMetrics;
  readonly cpuPressure: Pick<CpuPressure, "probeFactor">;
}

interface LivenessEvents {
  /** Called when a member's gossip status changes. */
  onStatus(nodeId: NodeId, status: Status): void;
  /** Called when another node has a newer cluster map than this node. */
  onNewerEpoch(epoch: LogIndex, from: NodeId): void;
}

export class Liveness {
  readonly #deps: LivenessDeps;
  readonly #events: LivenessEvents;
  readonly #gossip: Gossip;
  #statsMs = -Infinity;
  #distancesMs = -Infinity;
  /** Members that were distant at the last check, and whether the warning has been logged. */
  #far: ReadonlyMap<NodeId, boolean> = new Map();
  #countedRequests = 0;
  #requestsPerSecond = 0;
  /** The free disk space that this node last gossiped. */
  #ownFreeBytes = Infinity;

  constructor(deps: LivenessDeps, events: LivenessEvents) {
    this.#deps = deps;
    this.#events = events;
    const { record: { nodeId, boots }, platform: { random }, transport } = deps;
    this.#gossip = new Gossip({
      nodeId,
      boots,
      random,
      distanceMs: (nodeId) => transport.distanceMs(nodeId),
      timeoutMultiplier: (nodeId) => deps.cpuPressure.probeFactor(nodeId),
      isObserver: (nodeId) => deps.topology.isReadReplica(nodeId),
      send: (to, envelope) => transport.sendDatagram(to, encodeEnvelope(envelope)),
      onStatus: (nodeId, status, before) => this.#onStatus(nodeId, status, before),
      onEpoch: (epoch, from) => events.onNewerEpoch(epoch, from),
    });
  }

  mapChanged(map: ClusterMap): void {
    const nowMs = this.#deps.platform.clock.monotonicMs();
    this.#gossip.setMembers(map.members.map(({ nodeId }) => nodeId), nowMs);
  }

  /** Records evidence that a member is alive, although its link may delay a probe. */
  onPeerDelayed(nodeId: NodeId): void {
    this.#gossip.noteAlive(nodeId);
  }

  /** Advances gossip and the periodic checks. Call on every tick. */
  tick(): void {
    const nowMs = this.#deps.platform.clock.monotonicMs();
    if (nowMs - this.#statsMs >= STATS_INTERVAL_MS) this.#refreshStats(nowMs);
    if (nowMs - this.#distancesMs >= DISTANCES_INTERVAL_MS) this.#checkRoundTrips(nowMs);
    this.#gossip.tick(nowMs);
  }

  /** Logs one warning for each distant member. Read replicas are meant to be distant. */
  #checkRoundTrips(nowMs: number): void {
    this.#distancesMs = nowMs;
    const { platform: { log }, record, topology, transport } = this.#deps;
    if (topology.isReadReplica(record.nodeId)) return;
    const far = listCoreMembers(topology.map).filter(({ nodeId }) =>
      transport.distanceMs(nodeId) >= FAR_MS
    );
    for (const { nodeId, name } of far) {
      if (this.#far.get(nodeId) !== false) continue;
      log.log(
        "warn",
        "member has a high round-trip time: operations that need its acknowledgement will be slow",
        {
          event: "member.high_latency",
          member: name,
          roundTripMs: Math.round(transport.distanceMs(nodeId)),
          remedy:
            "keep the voters in one region, and use read replicas elsewhere (docs/how-to/edge-caching.md)",
        },
      );
    }
    this.#far = new Map(far.map(({ nodeId }) => [nodeId, this.#far.has(nodeId)]));
  }

  #refreshStats(nowMs: number): void {
    const { meters: { requestsBegun }, topology } = this.#deps;
    const seconds = (nowMs - this.#statsMs) / 1000;
    this.#requestsPerSecond = Math.round((requestsBegun - this.#countedRequests) / seconds);
    this.#statsMs = nowMs;
    this.#countedRequests = requestsBegun;
    this.#gossip.setLocalState(topology.epoch, this.#load(), nowMs);
  }

  #load(): LoadStats {
    const { hosting, wal } = this.#deps;
    const replicas = [...hosting.all()].filter((hosted) => hosted.kind !== "damaged");
    wal.space.measure();
    this.#ownFreeBytes = wal.space.roomBytes;
    return {
      replicaCount: replicas.length,
      leaderCount: replicas.filter(({ replica }) => replica.isLeader).length,
      logBytes: wal.sizeBytes + wal.retainedBytes,
      // Peers compare this with a fixed minimum before they hand over leadership.
      diskFreeBytes: this.#ownFreeBytes,
      requestsPerSecond: this.#requestsPerSecond,
    };
  }

  /** Rate of client requests to this node, as last gossiped. */
  get requestsPerSecond(): number {
    return this.#requestsPerSecond;
  }

  /**
   * Handles a gossip datagram, including its leading type byte. Throws `CodecError` if it is
   * malformed.
   */
  onDatagram(from: NodeId, body: Uint8Array): void {
    this.#gossip.receive(from, decodeEnvelope(body), this.#deps.platform.clock.monotonicMs());
  }

  onLinkUp(nodeId: NodeId): void {
    this.#gossip.contact(nodeId);
  }

  /** Returns a member's gossip state, or undefined for this node and for non-members. */
  gossipState(nodeId: NodeId): MemberUpdate | undefined {
    return this.#gossip.member(nodeId);
  }

  /**
   * Returns whether this node is connected to the member, or gossip has confirmed that it is alive.
   */
  isReachable(nodeId: NodeId): boolean {
    if (this.#deps.transport.isConnected(nodeId)) return true;
    const gossip = this.gossipState(nodeId);
    // Incarnation 0 means that nobody has heard from it. A new member that never responds must
    // count as down.
    return gossip !== undefined && gossip.status === "alive" && gossip.incarnation > 0;
  }

  /**
   * Returns whether a member is out of disk space or close to it, according to its last report.
   */
  isFull(nodeId: NodeId): boolean {
    const isOwn = nodeId === this.#deps.record.nodeId;
    const freeBytes = isOwn ? this.#ownFreeBytes : this.findDiskFreeBytes(nodeId) ?? Infinity;
    return isAlmostLow(freeBytes) || isOwn && this.#deps.wal.diskLow;
  }

  /** Returns the free disk space that another member last gossiped, if it has. */
  findDiskFreeBytes(nodeId: NodeId): number | undefined {
    const gossip = this.gossipState(nodeId);
    return gossip !== undefined && gossip.version > 0 ? gossip.load.diskFreeBytes : undefined;
  }

  #onStatus(nodeId: NodeId, status: Status, before: Status): void {
    const { hosting, platform: { log }, topology, transport } = this.#deps;
    // A member that cannot dial this node answers no probe, but it is evidently running.
    const isMute = status !== "alive" && transport.isUp(nodeId) && !transport.isInboundUp(nodeId);
    const message = isMute ? "member does not connect to this node" : `member is ${status}`;
    log.log(status === "dead" ? "warn" : "info", message, {
      event: "member.status_changed",
      member: nodeId,
      before,
    });
    // The member responded to neither direct nor indirect probes.
    if (status === "suspect") onPeerSuspected(hosting, topology, nodeId);
    this.#events.onStatus(nodeId, status);
  }
}
