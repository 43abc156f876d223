// Initial replica placement for a new cluster. Every node computes it independently from the
// genesis record, so it must be deterministic, and any change to its result is a protocol change.

import type { NodeId, PartitionId } from "../base/ids.ts";
import { balance, spread, type StepRules } from "./balance.ts";
import { PlacementModel, type PlacementNode } from "./placement_model.ts";
import type { MemberDetails } from "./map.ts";

type Candidate = MemberDetails & { readonly nodeId: NodeId };

/** Step costs for a new cluster, in which no move copies data. */
const NO_DATA: StepRules = {
  cost: () => "planned",
  left: () => false,
  allows: () => true,
  moved: () => {},
};

function buildPlacementModel(members: readonly Candidate[]): PlacementModel {
  return new PlacementModel(
    members.map((member): PlacementNode => ({ ...member, eligible: true })),
  );
}

/**
 * Returns the nodes of each data partition, with partition 1 at index 0. Each partition gets
 * min(replication, member count) nodes.
 */
export function initialPlacement(
  partitionCount: number,
  members: readonly Candidate[],
  replication: number,
): NodeId[][] {
  const layout = buildPlacementModel(members);
  const partitions = Array.from({ length: partitionCount }, (_, i): PartitionId => i + 1);
  for (const partition of partitions) {
    const copies = Math.min(replication, members.length);
    while (layout.holders(partition).length < copies) {
      layout.add(partition, layout.bestTarget(partition));
    }
  }
  spread(layout, partitions, NO_DATA);
  balance(layout, NO_DATA);
  return partitions.map((partition) =>
    layout.holders(partition).map((node) => layout.nodes[node].nodeId)
  );
}

/** Returns the nodes for the meta group's initial voters. */
export function metaPlacement(members: readonly Candidate[], voterCount: number): NodeId[] {
  const layout = buildPlacementModel(members);
  while (layout.holders(0).length < voterCount) layout.add(0, layout.bestTarget(0));
  return layout.holders(0).map((node) => layout.nodes[node].nodeId);
}
