// Asks the other members which partitions they lead, for partitions without a replica here: the routing table for
// clients and the balance of leaders need the leaders of all partitions. A wrong entry costs a hop. The node that balances
// leaders learns from the same answers which disks are slow.

import { META_PARTITION, type NodeId, type PartitionId } from "../../base/ids.ts";
import type { CallResult } from "../../transport/mod.ts";
import { decodePlainAnswer, encodeLeadsRequest, readable } from "../forward.ts";
import type { Wal } from "../../wal/mod.ts";
import type { Hosting } from "../hosting/hosting.ts";
import type { NodeParts } from "./node_parts.ts";

interface SurveyParts extends NodeParts {
  readonly wal: Pick<Wal, "diskSlow">;
}

const INTERVAL_MS = 2000;
/** Known leaders are asked about this often: no refused request may have corrected a wrong entry. */
const REFRESH_MS = 10_000;
const ANSWER_TIMEOUT_MS = 1000;

export class LeaderSurvey {
  readonly #parts: SurveyParts;
  #nextMs = 0;
  #refreshMs = 0;
  readonly #slow = new Set<NodeId>();

  constructor(parts: SurveyParts) {
    this.#parts = parts;
  }

  /** Call at every tick. */
  tick(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + INTERVAL_MS;
    if (!this.#balances()) {
      if (nowMs < this.#refreshMs && !this.#isWanted()) return;
      if (!this.#hasElsewhere()) return;
    }
    this.#refreshMs = nowMs + REFRESH_MS;
    const { topology, nodeId, transport } = this.#parts;
    for (const { nodeId: other } of topology.map.members) {
      if (other === nodeId || !transport.isUp(other)) continue;
      transport.request(other, encodeLeadsRequest(), ANSWER_TIMEOUT_MS).then((result) =>
        this.#onAnswer(other, result)
      );
    }
  }

  /** Whether the member said last that its disk is slow. Known of this node, and to the node that balances leaders. */
  isSlow(nodeId: NodeId): boolean {
    return nodeId === this.#parts.nodeId ? this.#parts.wal.diskSlow : this.#slow.has(nodeId);
  }

  /** Whether this node balances leaders. */
  #balances(): boolean {
    return this.#parts.hosting.meta()?.replica.isLeader ?? false;
  }

  /** Whether a leader is not known here. */
  #isWanted(): boolean {
    const { topology, leaders, transport } = this.#parts;
    return topology.map.partitions.some(({ partition }) => {
      if (!this.#isElsewhere(partition)) return false;
      const leader = leaders.leaderOf(partition);
      return leader === undefined || !transport.isUp(leader);
    });
  }

  /** Whether some partition has no replica here. */
  #hasElsewhere(): boolean {
    return this.#parts.topology.map.partitions.some(({ partition }) =>
      this.#isElsewhere(partition)
    );
  }

  #isElsewhere(partition: PartitionId): boolean {
    return partition !== META_PARTITION && this.#parts.hosting.data(partition) === undefined;
  }

  #onAnswer(from: NodeId, result: CallResult): void {
    if (result.kind !== "answered") return;
    const answer = readable(decodePlainAnswer<Partial<SurveyAnswer>>, result.body);
    if (answer?.slowDisk === true) this.#slow.add(from);
    else this.#slow.delete(from);
    if (!Array.isArray(answer?.leads)) return;
    for (const partition of answer.leads) {
      if (this.#parts.topology.map.partitions[partition] === undefined) continue;
      if (this.#isElsewhere(partition)) this.#parts.leaders.note(partition, from);
    }
  }
}

export interface SurveyAnswer {
  /** The data partitions led there. */
  readonly leads: readonly PartitionId[];
  readonly slowDisk?: true;
}

/** The answer to another node's survey. */
export function surveyAnswer(hosting: Hosting, wal: Pick<Wal, "diskSlow">): SurveyAnswer {
  const leads: PartitionId[] = [];
  for (const hosted of hosting.all()) {
    if (hosted.kind === "data" && hosted.replica.isLeader) leads.push(hosted.partition);
  }
  return wal.diskSlow ? { leads, slowDisk: true } : { leads };
}
