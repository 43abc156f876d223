// Proposes the entries that a cluster writes under memory pressure and during an import. They
// change state that no lock protects, so they may land between any two steps of a request.

import { encodeEnvelope } from "../../../../src/store/mod.ts";
import type { SimNode } from "../../world/sim_node.ts";

/** Drops the watch history of the partitions that `node` leads. */
export function dropHistories({ process }: SimNode): void {
  const command = { kind: "trimHistory", sizeBytes: 0, limit: 1000 } as const;
  process?.incarnation.run(() => {
    for (const hosted of process.running?.node.hosting?.all() ?? []) {
      if (hosted.kind !== "data" || !hosted.replica.isLeader) continue;
      hosted.data.writes.write(encodeEnvelope({ timeMs: 0, command }), Infinity, () => {});
    }
  });
}

/** Asks `node` to raise the revision floor of all partitions. */
export function raiseRevisions({ process }: SimNode, floor: number): void {
  const api = process?.running?.node.api;
  if (!api?.hasMap) return;
  process!.incarnation.run(() => {
    void api.raiseRevisions(floor, { forward: "forward", timeoutMs: 1500 });
  });
}
