// The one rule for whom placement counts (invariant: dead-members-hold-only-seats). It decides how
// many voters each group has, and whether the rule for hosts is binding.
//
// An active member counts while it is reachable, and wherever it holds a voter. Elsewhere, an
// unreachable member makes no group grow. Until it is declared dead, it keeps groups from
// shrinking, so that a restart costs no replica. A member that cannot take a write counts as
// unreachable, and a member that has failed counts as dead.
//
// A dead member therefore counts only for a voter that the planner could neither replace nor drop.
// A meta leader that has not yet declared it dead wants no further voters, and so starts no move.

import type { NodeId } from "../base/ids.ts";
import { canSpread, countDataVoters, countMetaVoters, HostRule } from "./failure_domains.ts";
import {
  acceptsVoters,
  type ClusterMap,
  listCoreMembers,
  listVotingNodes,
  type Member,
} from "./map.ts";
import { type ClusterStatus, isAbsent, needsRepair } from "./status.ts";

/**
 * Number of voters below which a group keeps its dead or unreliable voters. Two voters tolerate no
 * more than three of which one is dead, and the dead one may yet return.
 */
export const VOTERS_KEPT_MIN = 3;

/** What the members allow for one group. */
export interface Quota {
  /** Number of voters up to which the group grows. */
  readonly votersMin: number;
  /** Number of voters down to which the group shrinks. */
  readonly votersMax: number;
}

export class Census {
  readonly hostRule: HostRule;
  readonly #map: ClusterMap;
  readonly #status: ClusterStatus;
  readonly #active: readonly Member[];
  /** Quotas by kind of group and absent voters. Most partitions share one. */
  readonly #quotas = new Map<string, Quota>();

  constructor(map: ClusterMap, status: ClusterStatus) {
    this.#map = map;
    this.#status = status;
    this.#active = map.members.filter(acceptsVoters);
    const voting = listVotingNodes(map);
    const counted = this.#active.filter(({ nodeId }) =>
      !needsRepair(status, nodeId) || voting.has(nodeId)
    );
    // A member that has lost its data rejoins once it is removed, so its host still counts.
    const lost = listCoreMembers(map).filter((member) => this.isLost(member));
    this.hostRule = new HostRule([...counted, ...lost], map.level);
  }

  /** Returns whether the member is unreachable and being removed, as after the loss of its disk. */
  isLost({ state, nodeId }: Member): boolean {
    return state === "leaving" && this.isAbsent(nodeId);
  }

  /** Returns whether the member is down, which includes the dead members. */
  isAbsent(nodeId: NodeId): boolean {
    return isAbsent(this.#status, nodeId);
  }

  /** Returns the quota of a group whose voters are on the nodes `voters`. */
  findQuota(kind: "meta" | "data", voters: readonly { readonly nodeId: NodeId }[]): Quota {
    const absent = voters.map(({ nodeId }) => nodeId).filter((nodeId) => this.isAbsent(nodeId));
    const key = `${kind} ${absent.sort()}`;
    let quota = this.#quotas.get(key);
    if (quota === undefined) this.#quotas.set(key, quota = this.#computeQuota(kind, absent));
    return quota;
  }

  #computeQuota(kind: "meta" | "data", absentVoters: readonly NodeId[]): Quota {
    const { level, replication } = this.#map;
    const countAll = (members: readonly Member[]): number =>
      kind === "meta"
        ? countMetaVoters(members, level)
        : countDataVoters(members, replication, level);
    const count = (members: readonly Member[]): number => {
      const reliable = members.filter(({ nodeId }) => !this.#status.unreliable.has(nodeId));
      const all = countAll(members);
      if (reliable.length >= all || reliable.length < VOTERS_KEPT_MIN) return all;
      // Unreliable voters may raise the quorum, and often fail to serve it.
      const few = countAll(reliable);
      const isBurden = countTolerated(reliable.length, all) < countTolerated(few, few) &&
        !reliable.some(({ nodeId }) => this.isAbsent(nodeId));
      // An odd group that is spread survives the loss of any domain, and must not give that up.
      const staysSpread = (domain: "host" | "zone") =>
        all % 2 === 0 || canSpread(reliable, domain, few) || !canSpread(members, domain, all);
      return isBurden && staysSpread("host") && staysSpread("zone") ? few : all;
    };
    const listExcept = (isOut: (nodeId: NodeId) => boolean): Member[] =>
      this.#active.filter(({ nodeId }) => !isOut(nodeId) || absentVoters.includes(nodeId));
    const present = listExcept((nodeId) => this.isAbsent(nodeId));
    const living = listExcept((nodeId) => needsRepair(this.#status, nodeId));
    const votersMin = count(present);
    // A further host or zone can lower the count.
    return { votersMin, votersMax: Math.max(votersMin, count(living)) };
  }
}

/** Returns how many of a group's working voters may fail. */
function countTolerated(working: number, voters: number): number {
  return working - Math.floor(voters / 2) - 1;
}
