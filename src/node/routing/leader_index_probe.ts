// Fetches the applied index of partitions' leaders with linearizable reads. Probes that start in
// the same turn of the event loop are batched into one request per leader node.

import type { LogIndex, NodeId, PartitionId } from "../../base/ids.ts";
import { LOOK } from "../../store/mod.ts";
import { ask, groupsOf, type JointParts } from "./multi_partition_scan.ts";
import { PAGE } from "./read_kinds.ts";

/** Options of a probe. The caller retries one that fails. */
const OPTIONS = { forward: "forward", timeoutMs: 1_000 } as const;

type LookParts = Pick<JointParts, "clock" | "leaders" | "router" | "transport">;

interface Awaited {
  readonly partition: PartitionId;
  readonly settle: (index: LogIndex | undefined) => void;
}

export class LeaderLooks {
  readonly #parts: LookParts;
  #awaited: Awaited[] = [];

  constructor(parts: LookParts) {
    this.#parts = parts;
  }

  /**
   * Returns an index that covers everything committed before the call, or undefined if the leader
   * cannot be reached.
   */
  look(partition: PartitionId): Promise<LogIndex | undefined> {
    return new Promise((settle) => {
      if (this.#awaited.push({ partition, settle }) === 1) {
        this.#parts.clock.defer(() => this.#ask());
      }
    });
  }

  #ask(): void {
    const awaited = Map.groupBy(this.#awaited, ({ partition }) => partition);
    this.#awaited = [];
    const settle = (partition: PartitionId, index: LogIndex | undefined) => {
      for (const one of awaited.get(partition)!) one.settle(index);
    };
    const askAlone = async (partition: PartitionId) => {
      const answer = await this.#parts.router.read(PAGE, partition, LOOK, OPTIONS);
      settle(partition, answer.ok ? answer.appliedIndex : undefined);
    };
    const askTogether = async (nodeId: NodeId, group: readonly PartitionId[]) => {
      const page = await ask(this.#parts, nodeId, group, LOOK, OPTIONS.timeoutMs);
      const found = new Map(page?.parts.map((part) => [part.partition, part.appliedIndex]));
      for (const partition of group) {
        const index = found.get(partition);
        // The leader may have changed, so let the router find it.
        if (index === undefined) askAlone(partition);
        else settle(partition, index);
      }
    };
    const alone = new Set(awaited.keys());
    for (const [nodeId, group] of groupsOf(this.#parts, awaited.keys())) {
      if (nodeId === undefined) continue;
      for (const partition of group) alone.delete(partition);
      askTogether(nodeId, group);
    }
    for (const partition of alone) askAlone(partition);
  }
}
