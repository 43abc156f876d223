// Helpers for the partition tests: small clusters with readable IDs, and assertions on meta
// commands.

import { assert, assertEquals } from "@std/assert";
import {
  applyCommand,
  type ClusterMap,
  type GenesisMember,
  initialMap,
  type MetaCommand,
} from "../../src/partition/mod.ts";
import type { MetaRejection } from "../../src/partition/result.ts";
import { validateMap } from "../../src/partition/map_codec.ts";

/** Returns the ID of node n, which is n in zero-padded hex. */
export function nodeId(n: number): string {
  return n.toString(16).padStart(32, "0");
}

export const CLUSTER_ID = "c".repeat(32);

export function memberDetails(
  n: number,
  labels: { host?: string; zone?: string } = {},
  weight = 1,
) {
  return {
    name: `n${n}`,
    peer: `10.0.0.1:${8000 + n}`,
    http: `10.0.0.1:${7000 + n}`,
    ...labels,
    weight,
  };
}

export function genesisMember(
  n: number,
  labels: { host?: string; zone?: string } = {},
  weight = 1,
): GenesisMember {
  return { nodeId: nodeId(n), ...memberDetails(n, labels, weight) };
}

/** Creates the initial map for nodes 1 to `nodeCount`. */
export function createCluster(
  nodeCount: number,
  partitionCount: number,
  replication = 3,
  member: (n: number) => GenesisMember = genesisMember,
): ClusterMap {
  const members = Array.from({ length: nodeCount }, (_, i) => member(i + 1));
  return initialMap({ level: 1, clusterId: CLUSTER_ID, replication, partitionCount, members });
}

/**
 * Applies a command at the next index and returns the new map. Fails if the command is rejected.
 */
export function mustApply(map: ClusterMap, command: MetaCommand): ClusterMap {
  const outcome = applyCommand(map, map.epoch + 1, command);
  assert(outcome.kind !== "refused", `rejected: ${JSON.stringify({ command, outcome })}`);
  if (outcome.kind === "unchanged") return map;
  assertEquals(validateMap(outcome.map), undefined);
  assertEquals(outcome.map.epoch, map.epoch + 1);
  return outcome.map;
}

export function assertRejected(
  map: ClusterMap,
  command: MetaCommand,
  code: MetaRejection,
  what?: string,
): void {
  const outcome = applyCommand(map, map.epoch + 1, command);
  assertEquals(outcome.kind === "refused" ? outcome.code : outcome.kind, code, what);
}

export function assertUnchanged(map: ClusterMap, command: MetaCommand): void {
  assertEquals(applyCommand(map, map.epoch + 1, command).kind, "unchanged");
}

export { testSeed } from "../support/seed.ts";
