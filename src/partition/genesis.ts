// The genesis record: the bootstrap configuration that the initial nodes agree on before any
// election, and the first cluster map derived from it.
//
// It acts as a snapshot at index 1, term 1 of every group, so each log starts at index 2. The
// derivation must produce the same map on every node and in every version (invariant:
// single-genesis).

import type { NodeId } from "../base/ids.ts";
import { MEMBERS_MAX, PARTITIONS_MAX } from "../base/limits.ts";
import {
  array,
  checked,
  integer,
  object,
  oneOf,
  optional,
  PartitionFormatError,
} from "./strict_json.ts";
import {
  type ClusterMap,
  GENESIS_INDEX,
  type Member,
  type MemberDetails,
  type PartitionEntry,
  type ReplicaRef,
  REPLICATION_MAX,
  splitSlots,
} from "./map.ts";
import { decodeWithLevel, encodeWithLevel, validateMap, validateMembers } from "./map_codec.ts";
import { byNodeId, DETAILS_FIELDS, ID } from "./members.ts";
import { countDataVoters, countMetaVoters } from "./failure_domains.ts";
import { initialPlacement, metaPlacement } from "./initial_placement.ts";

export type GenesisMember = MemberDetails & { readonly nodeId: NodeId };

export interface Genesis {
  /** Initial feature level (`base/levels.ts`), which all initial nodes support. */
  readonly level: number;
  /** 32 hex digits, generated once by the node that writes the record. */
  readonly clusterId: string;
  readonly replication: number;
  /** Number of data partitions, from 1 to `PARTITIONS_MAX`. It never changes. */
  readonly partitionCount: number;
  /** The map's field of this name, from `Level.Defaults`. */
  readonly gathersWhileSmall?: true | undefined;
  readonly members: readonly GenesisMember[];
}

const MEMBER = object<GenesisMember>({ nodeId: ID, ...DETAILS_FIELDS });

const GENESIS = object<Omit<Genesis, "level">>({
  clusterId: ID,
  replication: integer(1, REPLICATION_MAX),
  partitionCount: integer(1, PARTITIONS_MAX),
  gathersWhileSmall: optional(oneOf(true)),
  members: checked(array(MEMBER, MEMBERS_MAX), (members) => {
    if (members.length === 0) return "at least one member is required";
    return members.some(({ role }) => role !== undefined)
      ? "an initial member cannot be a read replica"
      : validateMembers(activate(members));
  }),
});

/** Encodes the record canonically, with members sorted by node ID and a fixed field order. */
export function encodeGenesis(genesis: Genesis): Uint8Array<ArrayBuffer> {
  return encodeWithLevel(GENESIS, { ...genesis, members: genesis.members.toSorted(byNodeId) });
}

/**
 * Decodes a genesis record. Throws `PartitionFormatError` if it is malformed, inconsistent or of an
 * unknown version.
 */
export function decodeGenesis(bytes: Uint8Array): Genesis {
  return decodeWithLevel(GENESIS, bytes, "genesis record");
}

/** Builds the map for epoch 1. Throws `PartitionFormatError` if the members conflict. */
export function initialMap(genesis: Genesis): ClusterMap {
  const members = activate(genesis.members);
  const voters = metaPlacement(members, countMetaVoters(members, genesis.level));
  const rest = members.filter((member) => !voters.includes(member.nodeId));
  const metaRefs = numbered([...voters, ...rest.map((member) => member.nodeId)]);
  const partitions: PartitionEntry[] = [{
    ...emptyEntry(0),
    replicas: metaRefs.slice(0, voters.length),
    learners: metaRefs.slice(voters.length),
    nextReplicaId: metaRefs.length + 1,
  }];
  const slots = splitSlots(genesis.partitionCount);
  const voterCount = countDataVoters(members, genesis.replication, genesis.level);
  const placed = initialPlacement(genesis.partitionCount, members, voterCount);
  for (let i = 0; i < genesis.partitionCount; i++) {
    partitions.push({
      ...emptyEntry(i + 1),
      slots: [slots[i]],
      replicas: numbered(placed[i]),
      nextReplicaId: placed[i].length + 1,
    });
  }
  const map: ClusterMap = {
    clusterId: genesis.clusterId,
    epoch: GENESIS_INDEX,
    level: genesis.level,
    replication: genesis.replication,
    ...genesis.gathersWhileSmall && { gathersWhileSmall: true },
    members,
    partitions,
  };
  const contradiction = validateMap(map);
  if (contradiction !== undefined) {
    throw new PartitionFormatError(`Cannot use genesis record: ${contradiction}`);
  }
  return map;
}

function activate(members: readonly GenesisMember[]): Member[] {
  return members.toSorted(byNodeId).map((one) => ({ ...MEMBER.canonical(one), state: "active" }));
}

function emptyEntry(partition: number): PartitionEntry {
  return {
    partition,
    slots: [],
    replicas: [],
    learners: [],
    dropping: [],
    retired: [],
    nextReplicaId: 1,
    confIndex: GENESIS_INDEX,
  };
}

function numbered(nodeIds: readonly NodeId[]): ReplicaRef[] {
  return nodeIds.map((nodeId, i) => ({ replicaId: i + 1, nodeId }));
}
