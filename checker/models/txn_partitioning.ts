// Infers the partition of operations that do not record one. Only responses report the partition,
// so operations of unknown outcome lack it. The inference assumes that each key, and all keys of a
// transaction, belong to one partition.

import { HistoryError, type Operation } from "../history/types.ts";

/** Union-find structure over keys that are known to share a partition. */
class Groups {
  readonly #parents = new Map<string, string>();
  readonly #partitions = new Map<string, string | number>();

  find(key: string): string {
    let root = key;
    for (let parent = this.#parents.get(root); parent !== undefined;) {
      root = parent;
      parent = this.#parents.get(root);
    }
    if (root !== key) this.#parents.set(key, root);
    return root;
  }

  join(a: string, b: string): void {
    const [from, to] = [this.find(a), this.find(b)];
    if (from !== to) this.#parents.set(from, to);
  }

  /** Assigns the key's group to `partition`. Returns false if it already has a different one. */
  place(key: string, partition: string | number): boolean {
    const root = this.find(key);
    const known = this.#partitions.get(root);
    this.#partitions.set(root, known ?? partition);
    return known === undefined || known === partition;
  }

  /** Returns the partition of the key's group, or a synthetic name if no response reported one. */
  partitionOf(key: string): string | number {
    const root = this.find(key);
    return this.#partitions.get(root) ?? `keys with ${JSON.stringify(root)}`;
  }
}

/**
 * Fills in each missing `partition` from operations on the same keys, or on keys connected to them
 * by transactions. If no operation has a partition, returns the history unchanged, as a single
 * partition.
 *
 * @param keysOf Returns the keys that an operation names explicitly, excluding ranges.
 * @throws HistoryError if a partition cannot be inferred.
 */
export function partitionByKeys<Op extends Operation>(
  history: readonly Op[],
  keysOf: (operation: Op) => ReadonlySet<string>,
): readonly Op[] {
  const isPlaced = ({ partition }: Op) => partition !== undefined;
  if (!history.some(isPlaced) || history.every(isPlaced)) return history;
  const groups = new Groups();
  const keys = history.map((operation) => [...keysOf(operation)]);
  for (const [first, ...others] of keys) {
    for (const other of others) groups.join(first!, other);
  }
  const torn = history.findIndex((operation, i) =>
    isPlaced(operation) && keys[i]!.some((key) => !groups.place(key, operation.partition!))
  );
  return history.map((operation, i) => {
    if (isPlaced(operation)) return operation;
    const [key] = keys[i]!;
    if (key === undefined) {
      throw new HistoryError(
        "cannot infer the operation's partition: it has no key",
        operation.line,
      );
    }
    if (torn >= 0) {
      throw new HistoryError(
        "cannot infer missing partitions: this operation's keys are in two partitions",
        history[torn]!.line,
      );
    }
    return { ...operation, partition: groups.partitionOf(key) };
  });
}
