// Backup source: freezes a data partition's state at one applied index, on any healthy replica. It
// costs the partition one log entry, which advances its partition time, and does not block other
// requests.

import type { LogIndex, NodeId, PartitionId } from "../../base/ids.ts";
import { Level, READABLE_LEVEL } from "../../base/levels.ts";
import { sleep } from "../../base/sleep.ts";
import { EntryType, NONE } from "../../raft/mod.ts";
import { encodeEnvelope, INDEX_ONLY_QUERY, type Store, StoreMachine } from "../../store/mod.ts";
import { ValueReadError } from "../../values/mod.ts";
import { failure, NOT_LEADER } from "../api/errors.ts";
import type { HostedData } from "../hosting/hosted_replica.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import { PAGE } from "../routing/read_kinds.ts";
import type { Router } from "../routing/router.ts";
import type { Failure, FrozenPartition, RequestOptions } from "../api/api_types.ts";
import { isEstablished } from "../routing/watch_source.ts";

interface FreezeDeps extends Pick<NodeDeps, "nodeId" | "clock" | "hosting" | "leaders"> {
  readonly router: Router;
  readonly wal: { readonly diskLow: boolean };
}

const POLL_MS = 10;

/** Returns the local state once it includes every write acknowledged before the call. */
export async function freezePartition(
  deps: FreezeDeps,
  partition: PartitionId,
  options: RequestOptions,
): Promise<FrozenPartition | Failure> {
  const { clock, hosting, leaders, nodeId, router, wal } = deps;
  const [hosted, route] = [hosting.following(partition), leaders.route(partition)];
  if (hosted === undefined || !isEstablished(hosted)) {
    const detail = "this node has no healthy replica of the partition";
    return { ...NOT_LEADER, detail, leaderHttp: route.kind === "remote" ? route.http : undefined };
  }
  const deadlineMs = clock.monotonicMs() + options.timeoutMs;
  const mayWrite = !(wal.diskLow && route.kind === "local");
  const index = await fetchCurrentIndex(router, mayWrite, partition, options);
  if (typeof index !== "number") return index;
  const { replica, data } = hosted;
  while (!replica.serving || data.appliedIndex < index) {
    if (clock.monotonicMs() >= deadlineMs) {
      return failure("unavailable", "none", "the replica did not catch up with the leader in time");
    }
    await sleep(clock, POLL_MS);
  }
  // The index and the state are captured in one synchronous step, so no entry is applied in
  // between.
  const { appliedIndex } = data;
  return { ok: true, nodeId, partition, appliedIndex, ...freeze(data.store, hosted) };
}

/** Freezes the replica's store, or a store that holds a clone of it. */
function freeze(store: Store, { tier }: HostedData): Pick<FrozenPartition, "state" | "fetchSteps"> {
  const state = store.freeze();
  return store.hasColdValues ? { state, fetchSteps: (steps) => tier.fetchSteps(steps) } : { state };
}

/** Returns an index that covers every write acknowledged so far. */
async function fetchCurrentIndex(
  router: Router,
  mayWrite: boolean,
  partition: PartitionId,
  options: RequestOptions,
): Promise<LogIndex | Failure> {
  if (mayWrite) {
    // Partition time advances only with entries, so an idle partition needs a new one.
    const envelope = encodeEnvelope({ timeMs: 0, command: { kind: "time" } });
    const written = await router.write(partition, envelope, true, options);
    if (written.ok) return written.applied.appliedIndex;
    if (written.isCutOff) return written;
    if (written.code !== "disk-full") {
      // An unknown outcome does not matter, because the entry changes nothing that a client can
      // see.
      return failure("no-leader", "none", written.detail);
    }
  }
  const response = await router.read(PAGE, partition, INDEX_ONLY_QUERY, options);
  return response.ok ? response.appliedIndex : response;
}

/**
 * Returns the local state of a partition that has no leader, for disaster recovery. It also applies
 * the log entries beyond the known commit index, because the lost majority may have acknowledged
 * them.
 */
export async function salvagePartition(
  nodeId: NodeId,
  hosted: HostedData | undefined,
): Promise<FrozenPartition | Failure> {
  // The learner of an unfinished move counts too: its log may be the best one that is left.
  if (hosted === undefined || !hosted.replica.serving) {
    return { ...NOT_LEADER, detail: "this node has no healthy replica of the partition" };
  }
  const { data, partition, replica, tier } = hosted;
  // A learner has no election timeout, so it can keep naming a leader that has stepped down.
  if (replica.leader !== NONE && replica.configuration.confState.voters.includes(replica.id)) {
    return failure("conflict", "none", "the partition has a leader: take a regular backup instead");
  }
  const salvaged = new StoreMachine(Level.First, READABLE_LEVEL);
  salvaged.store.replace(data.store.freeze());
  const entries = [...replica.core.entriesAfter(replica.appliedIndex) ?? []];
  const lastIndex = replica.appliedIndex + entries.length;
  const prefetcher = tier.createPrefetcher(salvaged);
  try {
    for (const entry of entries) {
      const { index, term, type, data } = entry;
      if (type !== EntryType.Normal || data.length === 0) continue;
      // The check must be in the step that applies the entry (invariant: values-before-apply).
      for (let fetched; (fetched = prefetcher.prefetch(entry, () => entries));) await fetched;
      prefetcher.run(() => salvaged.apply(index, term, data, false));
    }
    const appliedIndex = lastIndex + salvaged.store.revisionOffset;
    return { ok: true, nodeId, partition, appliedIndex, ...freeze(salvaged.store, hosted) };
  } catch (error) {
    if (error instanceof ValueReadError) return failure("unavailable", "none", error.message);
    throw error;
  } finally {
    prefetcher.release();
    salvaged.store.release();
  }
}
