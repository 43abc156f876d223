// Clears the dead members out of another node's way (invariant: addresses-expel-nobody). The node
// repeats its request until that has happened.
//
// - A dead member whose address the node needs loses only that address. It may return with its data
//   at another one. Any member may decide this, because the dead member's return undoes it.
// - A dead member is removed if a new node needs its name, or its place in a full map. The meta
//   group's leader decides: it marks the member as leaving, and the rebalancer removes it.

import type { NodeId } from "../../../base/ids.ts";
import { MEMBERS_MAX, READ_REPLICAS_MAX } from "../../../base/limits.ts";
import {
  DETAILS,
  listVotingNodes,
  type Member,
  type MemberDetails,
} from "../../../partition/mod.ts";
import type { MetaProposals } from "../../routing/meta_proposals.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import { sendControlRequest } from "./bootstrap.ts";
import type { ControlRequest } from "./control_messages.ts";
import type { MemberHealth } from "../health/member_health.ts";

const PROPOSAL_TIMEOUT_MS = 5000;

export interface DisplacementDeps extends NodeDeps {
  readonly memberHealth: MemberHealth;
  readonly metaProposals: MetaProposals;
}

/** A new node's request for a name, addresses and a place in the map. */
type Claim = ControlRequest & { readonly ask: "join" };

/**
 * Returns the placeholder for an address that a member has lost. The map requires a unique address,
 * and a name under `.invalid` never resolves (RFC 6761).
 */
function formatReleasedAddress(nodeId: NodeId): string {
  return `${nodeId}.invalid:1`;
}

export function hasReleasedAddress({ nodeId, peer, http }: Member): boolean {
  return [peer, http].includes(formatReleasedAddress(nodeId));
}

/** Returns the other members that have the name or one of the addresses in `details`. */
function listRivals(
  { topology }: DisplacementDeps,
  claimant: NodeId,
  details: MemberDetails,
): Member[] {
  return topology.map.members.filter(({ nodeId, name, peer, http }) =>
    nodeId !== claimant && (name === details.name || peer === details.peer || http === details.http)
  );
}

function isPresent({ nodeId: own, transport }: DisplacementDeps, { nodeId }: Member): boolean {
  return nodeId === own || transport.isConnected(nodeId);
}

/**
 * Takes the addresses in `details` from the members of other names that have them, if all of those
 * are dead. Returns whether the map has changed.
 */
export async function releaseAddresses(
  deps: DisplacementDeps,
  claimant: NodeId,
  details: MemberDetails,
): Promise<boolean> {
  const { memberHealth, log, metaProposals } = deps;
  const holders = listRivals(deps, claimant, details).filter(({ name }) => name !== details.name);
  if (holders.some((member) => isPresent(deps, member) || !memberHealth.isDead(member.nodeId))) {
    return false;
  }
  let hasChanged = false;
  for (const member of holders) {
    const { name, nodeId, peer, http } = member;
    const released = formatReleasedAddress(nodeId);
    const rest = DETAILS.canonical({
      ...member,
      peer: peer === details.peer ? released : peer,
      http: http === details.http ? released : http,
      // An update without a zone keeps one that an operator has assigned.
      zone: member.isZoneAssigned ? undefined : member.zone,
    });
    const command = { kind: "updateMember", nodeId, details: rest } as const;
    const result = await metaProposals.propose(command, PROPOSAL_TIMEOUT_MS);
    if (!result.ok || !result.changed) continue;
    hasChanged = true;
    log.log("warn", "a dead member's address now belongs to another node", {
      event: "member.address_released",
      name,
      nodeId,
      by: details.name,
    });
  }
  return hasChanged;
}

/**
 * Displaces the dead members that stand in the way of a `claim` that the meta group has rejected.
 * Returns what the node must wait for, if it can expect anything.
 */
export async function displaceDeadMembers(
  deps: DisplacementDeps,
  claim: Claim,
): Promise<string | undefined> {
  const { memberHealth, leaders, log, metaProposals, nodeId: own, topology, transport } = deps;
  const { details } = claim;
  const rivals = listRivals(deps, claim.nodeId, details);
  if (rivals.some((member) => isPresent(deps, member))) return undefined;
  const holder = rivals.find(({ name, nodeId }) =>
    name !== details.name && !memberHealth.isDead(nodeId)
  );
  if (holder !== undefined) {
    return `the address belongs to ${holder.name} until that member is declared dead`;
  }
  await releaseAddresses(deps, claim.nodeId, details);

  const member = rivals.length > 0
    ? rivals.find(({ name }) => name === details.name)
    : findSurplusMember(deps, details);
  if (member === undefined) return undefined;
  const { name, nodeId } = member;
  if (member.state === "leaving") return `the lost member ${name} is leaving`;
  if (!hasLostData(member, details)) {
    const leader = leaders.metaLeader();
    if (leader !== own || !memberHealth.isDead(nodeId)) {
      const peer = leader === undefined || leader === own
        ? undefined
        : topology.member(leader)?.peer;
      if (peer !== undefined && !claim.passedOn) {
        const response = await sendControlRequest(transport, peer, { ...claim, passedOn: true });
        if (response?.reason !== undefined) return response.reason;
      }
      return name === details.name
        ? `the name ${name} belongs to a member at ${member.peer} until that member is declared dead`
        : undefined;
    }
    const need = describeNeed(deps, member);
    if (need !== undefined) return need;
  } else if (mayPredate(claim, member)) {
    return undefined;
  }
  if (name === details.name) {
    log.log("warn", "a member restarted without its data: removing its old identity", {
      event: "member.data_lost",
      name,
      nodeId,
    });
  } else {
    log.log("warn", "removing a dead member, because another node needs its place", {
      event: "member.displaced",
      name,
      nodeId,
      by: details.name,
    });
  }
  await metaProposals.propose({ kind: "leaveMember", nodeId }, PROPOSAL_TIMEOUT_MS);
  return undefined;
}

/**
 * Returns whether the node is the member with a wiped data directory, which makes it a new node
 * (invariant: ids-never-reused). The member cannot return, so nobody waits for it.
 */
function hasLostData(member: Member, { name, peer }: MemberDetails): boolean {
  return member.name === name && member.peer === peer;
}

/**
 * Returns whether the claimant may have used the member's address before the member did. A request
 * can outlive its sender, so only a claim that names the member is known to be the newer of the two.
 */
function mayPredate({ namesake }: Claim, { nodeId }: Member): boolean {
  return namesake !== nodeId;
}

/**
 * Returns the member whose removal would bring the map below a limit, or none if no limit is
 * reached. It prefers a member without voters, then one that is leaving, then the longest dead.
 */
function findSurplusMember(
  { memberHealth, topology: { map } }: DisplacementDeps,
  { role }: MemberDetails,
): Member | undefined {
  const readReplicas = map.members.filter((member) => member.role === "read-replica");
  const candidates = role === "read-replica" && readReplicas.length >= READ_REPLICAS_MAX
    ? readReplicas
    : map.members.length >= MEMBERS_MAX
    ? map.members
    : [];
  const voting = listVotingNodes(map);
  const deadMs = (nodeId: NodeId) => memberHealth.measureDeadMs(nodeId) ?? -1;
  const down = new Set(memberHealth.listSilent());
  return candidates.filter(({ nodeId }) => down.has(nodeId)).sort((a, b) =>
    Number(voting.has(a.nodeId)) - Number(voting.has(b.nodeId)) ||
    Number(b.state === "leaving") - Number(a.state === "leaving") ||
    deadMs(b.nodeId) - deadMs(a.nodeId)
  )[0];
}

/** Explains why a member cannot be removed, if one of its groups can only wait for its return. */
function describeNeed(
  { memberHealth, topology }: DisplacementDeps,
  { nodeId, name }: Member,
): string | undefined {
  const down = memberHealth.listSilent();
  const entry = topology.map.partitions.find(({ replicas }) =>
    replicas.some((ref) => ref.nodeId === nodeId) &&
    2 * replicas.filter((ref) => down.includes(ref.nodeId)).length >= replicas.length
  );
  return entry &&
    `the dead member ${name} cannot be removed, because partition ${entry.partition} ` +
      "has no majority: bring the member back, or give this node another name";
}
