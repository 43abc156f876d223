// Address discovery for members whose addresses have changed. A node announces its addresses at
// every start, and searches the seed addresses for members that it cannot reach. Discovery never
// admits a node and does not trust responses: the connection handshake proves a member's identity.

import { utf8Bytes } from "../../../base/bytes.ts";
import { type LogIndex, META_PARTITION, type NodeId } from "../../../base/ids.ts";
import { sleep } from "../../../base/sleep.ts";
import type { Wal } from "../../../wal/mod.ts";
import type { Address } from "../../../platform/ports.ts";
import {
  decodeMap,
  encodeMap,
  listVotingNodes,
  type MemberDetails,
  sameDetails,
} from "../../../partition/mod.ts";
import { HANDSHAKE_TIMEOUT_MS } from "../../../transport/mod.ts";
import type { NodeConfig } from "../../config.ts";
import { sendControlRequest } from "./bootstrap.ts";
import type { ControlResponse } from "./control_messages.ts";
import { type DisplacementDeps, hasReleasedAddress, releaseAddresses } from "./displacement.ts";
import type { Liveness } from "../health/liveness.ts";
import type { NodeMetadataStore } from "./node_metadata.ts";

export interface MembershipDeps extends DisplacementDeps {
  readonly config: NodeConfig;
  readonly details: MemberDetails;
  readonly metadata: NodeMetadataStore;
  readonly liveness: Liveness;
  readonly wal: Pick<Wal, "isExhausted">;
  /** Signal that aborts when the node stops. */
  readonly stopping: AbortSignal;
}

const ANNOUNCE_INTERVAL_MS = 1000;
/**
 * Retry interval after a rejected announcement. It is long because each attempt costs the meta
 * group a log entry.
 */
const REFUSED_INTERVAL_MS = 10_000;
const ANNOUNCE_TIMEOUT_MS = 5000;
/** Timeout for a proposal made on behalf of another node. */
const RELAY_TIMEOUT_MS = 1500;
/**
 * Time after which no announcement from this node's previous process can still be in flight, even
 * through a relay.
 */
const SETTLED_MS = HANDSHAKE_TIMEOUT_MS + RELAY_TIMEOUT_MS;
/** Timeout for each of the two steps of `findDuplicateProcess`. */
const OTHER_LIFE_MS = 1000;
const CHECK_INTERVAL_MS = 1000;
const CHECK_INTERVAL_MS_MAX = 5000;
/** Time for which a member may accept a link without opening one, before it is sent the map. */
const OFFER_INTERVAL_MS = 2000;

/**
 * Returns the address of another process that has this node's ID, which means that it runs on a
 * copy of this data directory. Call before the replicas start: two processes that vote under one ID
 * can lose acknowledged writes. The function queries the seeds for this node's address in the
 * cluster map, and then queries that address for its identity.
 */
export async function findDuplicateProcess(
  deps: MembershipDeps,
  seeds: readonly Address[],
): Promise<Address | undefined> {
  const { clock } = deps;
  const { nodeId, clusterId, bootNonce } = deps.metadata.record;
  const addresses = new Map<Address, LogIndex>();
  const asking = seeds.map(async (seed) => {
    const response = await sendControlRequest(deps.transport, seed, { ask: "map" });
    if (!response?.ok || response.clusterId !== clusterId || response.map === undefined) return;
    const { members, epoch } = decodeMap(utf8Bytes(response.map));
    const peer = members.find((member) => member.nodeId === nodeId)?.peer;
    if (peer !== undefined) addresses.set(peer, Math.max(epoch, addresses.get(peer) ?? 0));
  });
  // A map that cannot be decoded is skipped.
  await Promise.race([Promise.allSettled(asking), sleep(clock, OTHER_LIFE_MS)]);
  const newest = [...addresses].toSorted(([, a], [, b]) => b - a)[0]?.[0];
  if (newest === undefined) return undefined;
  const identity = await Promise.race([
    sendControlRequest(deps.transport, newest, { ask: "identity" }).then((response) =>
      response?.identity
    ),
    sleep(clock, OTHER_LIFE_MS),
  ]);
  // Compare nonces, not addresses: another address may reach this process, and this node's own host
  // name may reach another.
  const isOther = identity?.nodeId === nodeId &&
    identity.bootNonce !== bootNonce;
  return isOther ? newest : undefined;
}

/**
 * Announces this node at its start, and again whenever the map shows that it has lost an address,
 * which can happen while it is cut off.
 */
export async function keepAnnouncing(
  deps: MembershipDeps,
  seeds: readonly Address[],
): Promise<void> {
  await announce(deps, seeds);
  while (!deps.stopping.aborted) {
    await sleep(deps.clock, CHECK_INTERVAL_MS_MAX);
    const member = deps.topology.member(deps.nodeId);
    if (member !== undefined && hasReleasedAddress(member)) await announce(deps, seeds);
  }
}

/**
 * Proposes this node's addresses to the meta group, even if the local map already has them, because
 * that map may be out of date. Repeats the announcement once if the map differs shortly afterwards.
 * It stops there because two processes with one ID would otherwise overwrite each other
 * indefinitely.
 */
export async function announce(deps: MembershipDeps, seeds: readonly Address[]): Promise<void> {
  const { clock, details, topology } = deps;
  const { nodeId } = deps.metadata.record;
  let announcements = 0;
  announceByCalls(deps, seeds, () => announcements > 0);
  let lastRejection = "";
  while (!deps.stopping.aborted) {
    let pauseMs = ANNOUNCE_INTERVAL_MS;
    const member = topology.member(nodeId);
    if (announcements > 0 && (member === undefined || sameDetails(member, details))) return;
    if (member !== undefined) {
      const command = { kind: "updateMember", nodeId, details } as const;
      const result = await deps.metaProposals.propose(command, ANNOUNCE_TIMEOUT_MS);
      if (result.ok) {
        deps.hosting.mapWasAt(result.epoch);
        if (++announcements === 2) return;
        pauseMs = SETTLED_MS;
      } else if (!("outcome" in result)) {
        if (!await releaseAddresses(deps, nodeId, details)) pauseMs = REFUSED_INTERVAL_MS;
        if (result.detail !== lastRejection) {
          lastRejection = result.detail;
          deps.log.log("warn", "the cluster rejected this node's addresses", {
            event: "node.addresses_rejected",
            reason: result.detail,
          });
        }
      }
    }
    await sleep(clock, pauseMs);
  }
}

/**
 * Announces this node through control requests while it cannot reach the meta group's leader. The
 * response to a proposal arrives on a connection that the other node dials, which fails while that
 * node has an old address. A control response uses the request's own connection.
 */
async function announceByCalls(
  deps: MembershipDeps,
  seeds: readonly Address[],
  isAnnounced: () => boolean,
): Promise<void> {
  const { clock, details, topology, transport } = deps;
  const { nodeId } = deps.metadata.record;
  for (let i = 0;; i++) {
    await sleep(clock, ANNOUNCE_INTERVAL_MS);
    if (isAnnounced() || deps.stopping.aborted) return;
    if (hearsMetaLeader(deps) || topology.member(nodeId) === undefined) continue;
    // The other contacts may have moved too, but these members are known to answer.
    const mute = topology.map.members
      .filter((member) => transport.isUp(member.nodeId) && !transport.isInboundUp(member.nodeId));
    const contacts = new Set(pickContacts(deps, seeds, i));
    // The meta group may need this node, so its voters do not wait for their turn.
    const replicas = topology.map.partitions[META_PARTITION]?.replicas ?? [];
    mute.forEach((member, turn) => {
      const isVoter = replicas.some((replica) => replica.nodeId === member.nodeId);
      if (isVoter || turn === i % mute.length) contacts.add(member.peer);
    });
    await Promise.all(
      [...contacts].map((peer) =>
        sendControlRequest(transport, peer, { ask: "moved", nodeId, details })
      ),
    );
  }
}

/** Returns whether the meta group's leader is known and connected in both directions. */
export function hearsMetaLeader({ metadata, leaders, transport }: MembershipDeps): boolean {
  const leader = leaders.metaLeader();
  if (leader === metadata.record.nodeId) return true;
  return leader !== undefined && transport.isUp(leader) && transport.isInboundUp(leader);
}

/**
 * Handles a member's announcement: dials the new address immediately and proposes it to the meta
 * group. A dead member that has the address loses it, so that a later announcement succeeds.
 */
export async function takeAnnouncement(
  deps: MembershipDeps,
  nodeId: NodeId,
  details: MemberDetails,
): Promise<ControlResponse> {
  if (deps.topology.member(nodeId) === undefined) {
    return { ok: false, reason: `node ${nodeId} is not a member` };
  }
  deps.transport.seenAt(nodeId, details.peer);
  const command = { kind: "updateMember", nodeId, details } as const;
  const result = await deps.metaProposals.propose(command, RELAY_TIMEOUT_MS);
  if (result.ok) return { ok: true };
  if (!("outcome" in result)) await releaseAddresses(deps, nodeId, details);
  return { ok: false, reason: result.detail };
}

/**
 * On a voter of the meta group, sends the map to members that accept a link but open none. A member
 * whose peers were all replaced during its absence knows no address from which to fetch the map.
 */
export async function offerMap(deps: MembershipDeps): Promise<void> {
  const { clock, liveness, nodeId: own, topology, transport } = deps;
  let mute: readonly NodeId[] = [];
  while (!deps.stopping.aborted) {
    const { map } = topology;
    const isVoter = map.partitions[META_PARTITION]?.replicas.some(({ nodeId }) => nodeId === own);
    const members = map.members.filter(({ nodeId }) =>
      isVoter && transport.isUp(nodeId) && !transport.isInboundUp(nodeId) &&
      (liveness.gossipState(nodeId)?.epoch ?? 0) < map.epoch
    );
    for (const { peer } of members.filter(({ nodeId }) => mute.includes(nodeId))) {
      const text = new TextDecoder().decode(encodeMap(map));
      sendControlRequest(transport, peer, { ask: "adopt", clusterId: map.clusterId, map: text });
    }
    mute = members.map(({ nodeId }) => nodeId);
    await sleep(clock, OFFER_INTERVAL_MS);
  }
}

/**
 * Returns the addresses to call in a round of searching for the cluster. The seeds are included
 * because every member's address may have changed. Members without voters are called separately,
 * because hundreds of them may be dead.
 */
export function pickContacts(
  { nodeId: own, topology: { map } }: MembershipDeps,
  seeds: readonly Address[],
  round: number,
): Address[] {
  const voting = listVotingNodes(map);
  const listPeers = (isVoting: boolean) =>
    map.members.filter(({ nodeId }) => nodeId !== own && voting.has(nodeId) === isVoting)
      .map(({ peer }) => peer);
  const likely = new Set([...listPeers(true), ...seeds]);
  return [[...likely], listPeers(false).filter((peer) => !likely.has(peer))]
    .flatMap((addresses) => addresses[round % addresses.length] ?? []);
}

/**
 * While a member is unreachable, queries the identity of each seed address and dials the members
 * found. After all addresses of a cluster have changed, the map can be corrected only once a
 * quorum has reconnected in this way.
 */
export async function rediscoverPeers(
  deps: MembershipDeps,
  seeds: readonly Address[],
): Promise<void> {
  const { clock, topology } = deps;
  const respondedBy = new Map<Address, NodeId>();
  let pauseMs = CHECK_INTERVAL_MS;
  while (!deps.stopping.aborted) {
    await sleep(clock, pauseMs);
    const { nodeId: own, clusterId } = deps.metadata.record;
    const isWhole = topology.map.members.every(({ nodeId }) =>
      nodeId === own || deps.transport.isUp(nodeId)
    );
    pauseMs = isWhole ? CHECK_INTERVAL_MS : Math.min(CHECK_INTERVAL_MS_MAX, pauseMs * 1.5);
    if (isWhole) continue;
    await Promise.all(seeds.map(async (seed) => {
      const last = respondedBy.get(seed);
      if (last !== undefined && deps.transport.isUp(last)) return;
      const identity = (await sendControlRequest(deps.transport, seed, { ask: "identity" }))
        ?.identity;
      if (identity === undefined || identity.clusterId !== clusterId) return;
      respondedBy.set(seed, identity.nodeId);
      deps.transport.seenAt(identity.nodeId, seed);
    }));
  }
}
