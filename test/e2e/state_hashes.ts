// Compares the state hashes of real nodes, which may run different versions.

import { assertEquals } from "@std/assert";
import type { TestNode } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";

interface Hashes {
  readonly partitions: readonly { partition: number; applied: number; hash: string }[];
}

/** Waits until each partition's replicas report hashes at the same index, and compares them. */
export async function compareStates(
  nodes: readonly TestNode[],
  partitionCount: number,
  timeoutMs: number,
): Promise<void> {
  const compared = new Set<number>();
  await until("all replicas report a hash at the same index", timeoutMs, async () => {
    const responses = await Promise.all(nodes.map(async ({ http }): Promise<Hashes> => {
      return await (await fetch(`http://${http}/cluster/hash`)).json();
    }));
    for (let partition = 1; partition <= partitionCount; partition++) {
      const reported = responses.flatMap(({ partitions }) =>
        partitions?.filter((one) => one.partition === partition) ?? []
      );
      if (
        reported.length < nodes.length || new Set(reported.map(({ applied }) => applied)).size > 1
      ) {
        continue;
      }
      assertEquals(new Set(reported.map(({ hash }) => hash)).size, 1, JSON.stringify(reported));
      compared.add(partition);
    }
    return compared.size === partitionCount;
  });
}
