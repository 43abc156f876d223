// Infers partitions with union-find over the cells that operations access. A step sees only its own
// cells, so operations in different connected components cannot affect each other. The history is
// therefore linearizable if and only if each component is (Herlihy and Wing's locality).

import type { Operation, PartitionKey } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";

/** Returns a partition function for these operations, or undefined if the model has no `cells`. */
export function findIndependent(
  model: AnyModel,
  operations: readonly Operation[],
): ((operation: Operation) => PartitionKey) | undefined {
  if (model.cells === undefined) return undefined;
  const parent = new Map<PartitionKey, PartitionKey>();
  const find = (cell: PartitionKey): PartitionKey => {
    let root = cell;
    for (let up = parent.get(root)!; up !== root; up = parent.get(root)!) root = up;
    for (let at = cell; at !== root;) {
      const up = parent.get(at)!;
      parent.set(at, root);
      at = up;
    }
    return root;
  };
  for (const operation of operations) {
    const cells = model.cells(operation);
    for (const cell of cells) {
      if (!parent.has(cell)) parent.set(cell, cell);
      parent.set(find(cell), find(cells[0]!));
    }
  }
  return (operation) => {
    const [cell] = model.cells!(operation);
    // An operation without cells is independent of all others.
    return cell === undefined ? "" : find(cell);
  };
}
