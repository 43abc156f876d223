// Checks that a cluster has healed: every group must tolerate as many failures as the living nodes
// allow. The expectation follows from the documented guarantees, and shares no code with the planner.

import { META_VOTERS_MAX } from "../../../src/base/limits.ts";
import { type ClusterMap, intendedVoters, type Member } from "../../../src/partition/mod.ts";
import type { Scheduler } from "../world/clock.ts";
import { describeNode, findMapMismatch } from "../world/cluster_state.ts";
import { Violation } from "./invariants.ts";
import type { SimNode } from "../world/sim_node.ts";
import { countWaiver } from "./tally.ts";

/** Time for noticing a loss and repairing it, in addition to `--dead-after`. */
const REPAIR_MS_MAX = 40_000;
const CHECK_INTERVAL_MS = 100;

/** Returns the newest map of any running node. */
export function findNewestMap(nodes: readonly SimNode[]): ClusterMap {
  return nodes.flatMap(({ process }) => process?.running?.node.topology.map ?? [])
    .reduce((newest, map) => map.epoch > newest.epoch ? map : newest);
}

function listLivingIds(nodes: readonly SimNode[]): Set<string> {
  return new Set(nodes.flatMap(({ process }) => process?.running?.node.nodeId ?? []));
}

/** Returns the number of further failures that each group tolerates, before and after its move. */
export function listMargins(nodes: readonly SimNode[]): number[] {
  const living = listLivingIds(nodes);
  return findNewestMap(nodes).partitions.map((entry) =>
    Math.min(
      ...[entry.replicas, intendedVoters(entry)].map((voters) =>
        voters.filter(({ nodeId }) => living.has(nodeId)).length - (voters.length >> 1) - 1
      ),
    )
  );
}

function listDomainSizes(members: readonly Member[], domain: "host" | "zone"): number[] {
  const groups = Map.groupBy(members, (member) => member[domain] ?? member);
  return Array.from(groups.values(), ({ length }) => length);
}

/** Returns the most failures that up to `votersMax` voters tolerate without a majority in a domain. */
function countTolerated(members: readonly Member[], domain: "host" | "zone", votersMax: number) {
  const sizes = listDomainSizes(members, domain);
  let failures = Math.min(votersMax, members.length) - 1 >> 1;
  const fits = () => sizes.reduce((sum, size) => sum + Math.min(size, failures), 0) > 2 * failures;
  while (sizes.length >= 3 && failures > 0 && !fits()) failures--;
  return failures;
}

/** Returns whether a repair may have to wait for a third host (invariant: no-host-majority). */
function lacksThirdHost(map: ClusterMap, living: readonly Member[]): boolean {
  const voters = map.members.filter(({ nodeId }) =>
    map.partitions.some(({ replicas }) => replicas.some((ref) => ref.nodeId === nodeId))
  );
  return living.length >= 3 &&
    listDomainSizes(living, "host").length < 3 &&
    listDomainSizes([...living, ...voters], "host").length >= 3;
}

function listLivingVoters(map: ClusterMap, livingIds: ReadonlySet<string>): Member[] {
  return map.members.filter(({ nodeId, state, role }) =>
    livingIds.has(nodeId) && state === "active" && role === undefined
  );
}

/** Returns the number of failures that the members `livingIds` allow a group to tolerate. */
export function countAllowedFailures(
  map: ClusterMap,
  livingIds: ReadonlySet<string>,
  partition: number,
): number {
  const living = listLivingVoters(map, livingIds);
  if (lacksThirdHost(map, living)) return 0;
  if (partition !== 0) return countTolerated(living, "host", map.replication);
  return Math.min(
    countTolerated(living, "host", META_VOTERS_MAX),
    countTolerated(living, "zone", META_VOTERS_MAX),
  );
}

/** Describes a group that tolerates fewer failures than the living nodes allow, if there is one. */
export function findUnhealed(nodes: readonly SimNode[]): string | undefined {
  const map = findNewestMap(nodes);
  const livingIds = listLivingIds(nodes);
  const living = listLivingVoters(map, livingIds);
  for (const [partition, margin] of listMargins(nodes).entries()) {
    const expected = countAllowedFailures(map, livingIds, partition);
    if (margin >= expected) continue;
    const nameOf = (id: string) => map.members.find(({ nodeId }) => nodeId === id)!.name;
    const voters = map.partitions[partition].replicas.map(({ nodeId }) => nameOf(nodeId));
    return `partition ${partition} on ${voters} tolerates ${margin} failures, but ` +
      `${living.map(({ name }) => name)} allow ${expected}`;
  }
  return findMapMismatch(nodes);
}

/** Runs until the cluster has healed and `findOther` has no complaint, or throws a violation. */
export async function requireHealing(
  scheduler: Scheduler,
  nodes: readonly SimNode[],
  deadAfterMs: number,
  findOther: () => string | undefined = () => undefined,
): Promise<void> {
  const endMs = scheduler.nowMs + deadAfterMs + REPAIR_MS_MAX;
  const find = () => findOther() ?? findUnhealed(nodes);
  for (let problem = find(); problem !== undefined; problem = find()) {
    if (scheduler.nowMs >= endMs) {
      throw new Violation("the cluster heals", [problem, ...nodes.map(describeNode)].join("; "));
    }
    await scheduler.runFor(CHECK_INTERVAL_MS);
  }
  const map = findNewestMap(nodes);
  if (lacksThirdHost(map, listLivingVoters(map, listLivingIds(nodes)))) {
    countWaiver("repair without a third host");
  }
}
