// Tracks which members are new (invariant: optional-steps-do-no-harm). A node that joins is new
// until one of its processes has worked for `--dead-after`. The node stores that fact and reports
// it when it is polled, so neither its restart nor an election shortens the time. The founders are
// never new, because no machine is more proven.

import type { NodeId } from "../../base/ids.ts";
import { findDiskFault, type OwnDisk } from "../hosting/peer_disks.ts";
import type { Condition } from "../routing/leader_discovery.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import { isInTouch } from "./downtimes.ts";
import type { NodeMetadataStore } from "./node_metadata.ts";

/** Longest interval between two updates that counts. The rest was a pause of this process. */
const STEP_MS_MAX = 1000;

interface ProbationDeps
  extends Pick<NodeDeps, "clock" | "leaders" | "nodeId" | "topology" | "transport"> {
  readonly deadAfterMs: number;
  readonly metadata: NodeMetadataStore;
  readonly wal: OwnDisk;
}

export class Probation {
  readonly #deps: ProbationDeps;
  /** The other members that were new at their last response. */
  readonly #others = new Set<NodeId>();
  #workedMs = 0;
  #updatedMs: number;

  constructor(deps: ProbationDeps) {
    this.#deps = deps;
    this.#updatedMs = deps.clock.monotonicMs();
  }

  /** Returns whether this node is new, or another member last said so of itself. */
  isNew(nodeId: NodeId): boolean {
    const { metadata: { record }, nodeId: own } = this.#deps;
    return nodeId === own ? record.isNew === true : this.#others.has(nodeId);
  }

  /** Records a member's response to a poll. A member that is starting does not say. */
  onCondition(nodeId: NodeId, { state, isNew }: Condition): void {
    if (isNew) this.#others.add(nodeId);
    else if (state !== "starting") this.#others.delete(nodeId);
  }

  /** Accounts for this node's work since the last call. Call on every tick. */
  tick(): void {
    const { clock, deadAfterMs, metadata, topology, wal } = this.#deps;
    for (const other of this.#others) if (!topology.member(other)) this.#others.delete(other);
    if (!metadata.record.isNew) return;
    const nowMs = clock.monotonicMs();
    if (findDiskFault(wal.diskStalled, wal.diskFull) !== undefined) this.#workedMs = 0;
    else if (isInTouch(this.#deps)) {
      this.#workedMs += Math.min(STEP_MS_MAX, nowMs - this.#updatedMs);
    }
    this.#updatedMs = nowMs;
    if (this.#workedMs >= deadAfterMs) metadata.save({ ...metadata.record, isNew: false });
  }
}
