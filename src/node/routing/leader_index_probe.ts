// Fetches the applied index of partitions' leaders with linearizable reads. Probes that start in
// the same turn of the event loop are batched into one request per leader node.

import { registerGauges } from "../../base/gauges.ts";
import type { LogIndex, NodeId, PartitionId } from "../../base/ids.ts";
import { INDEX_ONLY_QUERY } from "../../store/mod.ts";
import { groupByLeader, type MultiPartitionScanDeps, requestPage } from "./multi_partition_scan.ts";
import { PAGE } from "./read_kinds.ts";

/** Options of a probe. The caller retries one that fails. */
const OPTIONS = { forward: "forward", timeoutMs: 1_000 } as const;

type LeaderIndexProbeDeps = Pick<
  MultiPartitionScanDeps,
  "clock" | "leaders" | "router" | "transport"
>;

interface Awaited {
  readonly partition: PartitionId;
  readonly done: (index: LogIndex | undefined) => void;
}

export class LeaderIndexProbe {
  readonly #deps: LeaderIndexProbeDeps;
  #awaited: Awaited[] = [];

  constructor(deps: LeaderIndexProbeDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, { "probes of a leader's index": () => this.#awaited.length });
  }

  /**
   * Returns an index that covers everything committed before the call, or undefined if the leader
   * cannot be reached.
   */
  fetchAppliedIndex(partition: PartitionId): Promise<LogIndex | undefined> {
    return new Promise((done) => {
      if (this.#awaited.push({ partition, done }) === 1) {
        this.#deps.clock.defer(() => this.#ask());
      }
    });
  }

  #ask(): void {
    const awaited = Map.groupBy(this.#awaited, ({ partition }) => partition);
    this.#awaited = [];
    const done = (partition: PartitionId, index: LogIndex | undefined) => {
      for (const waiter of awaited.get(partition)!) waiter.done(index);
    };
    const askAlone = async (partition: PartitionId) => {
      const response = await this.#deps.router.read(PAGE, partition, INDEX_ONLY_QUERY, OPTIONS);
      done(partition, response.ok ? response.appliedIndex : undefined);
    };
    const queryLeader = async (nodeId: NodeId, group: readonly PartitionId[]) => {
      const { timeoutMs } = OPTIONS;
      const page = await requestPage(this.#deps, nodeId, group, INDEX_ONLY_QUERY, timeoutMs);
      const found = new Map(page?.parts.map((part) => [part.partition, part.appliedIndex]));
      for (const partition of group) {
        const index = found.get(partition);
        // The leader may have changed, so let the router find it.
        if (index === undefined) askAlone(partition);
        else done(partition, index);
      }
    };
    const alone = new Set(awaited.keys());
    for (const [nodeId, group] of groupByLeader(this.#deps, awaited.keys())) {
      if (nodeId === undefined) continue;
      for (const partition of group) alone.delete(partition);
      queryLeader(nodeId, group);
    }
    for (const partition of alone) askAlone(partition);
  }
}
