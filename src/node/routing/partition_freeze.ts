// A data partition's state at one applied index, for backups, on whichever replica is asked. Costs the
// partition one entry of its log, which brings partition time up to now; other requests don't wait for it.

import type { LogIndex, NodeId, PartitionId } from "../../base/ids.ts";
import { Level, READABLE_LEVEL } from "../../base/levels.ts";
import type { Clock } from "../../platform/ports.ts";
import { EntryType, NONE } from "../../raft/mod.ts";
import { encodeEnvelope, LOOK, StoreMachine } from "../../store/mod.ts";
import { failure, NOT_LEADER } from "../failure.ts";
import type { HostedData } from "../hosting/group.ts";
import { PAGE } from "./reads.ts";
import type { Router } from "./router.ts";
import type { Failure, FrozenPartition, RequestOptions } from "../api_types.ts";
import { isWhole } from "./watch_source.ts";

interface FreezeParts {
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly router: Router;
  readonly hosted: HostedData | undefined;
  /** The partition's leader, if that is another node. */
  readonly leaderHttp: string | undefined;
  /** False if this node leads it and its disk is almost full. */
  readonly mayWrite: boolean;
}

const POLL_MS = 10;

/** The state here, once it holds all that was acknowledged before the call. */
export async function freezePartition(
  parts: FreezeParts,
  partition: PartitionId,
  options: RequestOptions,
): Promise<FrozenPartition | Failure> {
  const { clock, hosted, nodeId, leaderHttp } = parts;
  if (hosted === undefined || !isWhole(hosted)) {
    const detail = "this node holds no whole replica of the partition";
    return { ...NOT_LEADER, detail, leaderHttp };
  }
  const deadlineMs = clock.monotonicMs() + options.timeoutMs;
  const index = await presentIndex(parts, partition, options);
  if (typeof index !== "number") return index;
  const { replica, data } = hosted;
  while (!replica.serving || replica.appliedIndex < index) {
    if (clock.monotonicMs() >= deadlineMs) {
      return failure("unavailable", "none", "the replica was not far enough in time");
    }
    await new Promise<void>((resolve) => clock.setTimer(POLL_MS, resolve));
  }
  // One synchronous step: no entry is applied between the two.
  const { appliedIndex } = replica;
  return { ok: true, nodeId, partition, appliedIndex, state: data.store.freeze() };
}

/** An index by which everything is applied that was acknowledged by now. */
async function presentIndex(
  { router, mayWrite }: FreezeParts,
  partition: PartitionId,
  options: RequestOptions,
): Promise<LogIndex | Failure> {
  if (mayWrite) {
    // Entries carry partition time: without a new one, that of a quiet partition would be old.
    const envelope = encodeEnvelope({ timeMs: 0, command: { kind: "time" } });
    const written = await router.write(partition, envelope, true, options);
    if (written.ok) return written.applied.appliedIndex;
    if (written.code !== "disk-full") {
      // Its fate does not matter: the entry changes nothing that a client can see.
      return failure("no-leader", "none", written.detail);
    }
  }
  const answer = await router.read(PAGE, partition, LOOK, options);
  return answer.ok ? answer.appliedIndex : answer;
}

/**
 * The state of a partition that has no leader, as this node has it. Also of what its log holds beyond the last commit
 * that it heard of: a majority may have acknowledged that, and can't be asked any more.
 */
export function salvagePartition(
  nodeId: NodeId,
  hosted: HostedData | undefined,
): FrozenPartition | Failure {
  if (hosted === undefined || !isWhole(hosted)) {
    return { ...NOT_LEADER, detail: "this node holds no whole replica of the partition" };
  }
  const { data, partition, replica } = hosted;
  if (replica.leader !== NONE) {
    return failure("conflict", "none", "the partition has a leader: a backup holds all of it");
  }
  const salvaged = new StoreMachine(Level.First, READABLE_LEVEL);
  salvaged.store.replace(data.store.freeze());
  let { appliedIndex } = replica;
  for (const { index, term, type, data } of replica.core.entriesAfter(appliedIndex) ?? []) {
    if (type === EntryType.Normal && data.length > 0) salvaged.apply(index, term, data, false);
    appliedIndex = index;
  }
  return { ok: true, nodeId, partition, appliedIndex, state: salvaged.store.freeze() };
}
