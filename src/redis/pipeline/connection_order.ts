// Keeps a pipelined write from taking effect after its predecessor has failed (invariant:
// connection-order). Every path on which a command reaches keys passes through here. The connection
// forgets the failures once its client can know of them (`failure_hold.ts`).
//
// A read can overtake nothing, so a failure does not stop it. Only the reads that have waited
// behind a failed read share its failure, so that a pipeline waits for one timeout, not for many.

import { META_PARTITION, type PartitionId } from "../../base/ids.ts";
import type { Failure } from "../../node/service.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import type { Key } from "../../store/types.ts";
import type { Call } from "../commands/command.ts";
import { failureReply } from "../errors.ts";
import { CROSS_PARTITION_ID } from "../keyspace/cross_partition.ts";
import { isCausedByRequest } from "../../node/api/submission.ts";
import { SpeculationError } from "../speculation/speculation_error.ts";
import type { SpeculativeTxn } from "../speculation/speculative_txn.ts";

export type Caller = Pick<Call, "client" | "context">;

export function listPartitions({ context }: Caller, keys: readonly Key[]): PartitionId[] {
  return [...new Set(keys.map((key) => context.service.partitionOf(key)))];
}

const NO_MAP: Failure = {
  ok: false,
  code: "no-leader",
  outcome: "none",
  detail: "this node has not received the cluster map yet",
};

/** Returns whether an earlier command of the pipeline was rejected for lack of the cluster map. */
export function hasLackedMap({ failures }: Caller["client"]): boolean {
  return failures.has(META_PARTITION);
}

/**
 * Rejects a command for lack of the cluster map. Its partitions are unknown, so the failure is
 * recorded for the meta group, and stops every successor that needs the map.
 */
export function rejectWithoutMap({ failures }: Caller["client"]): never {
  failures.set(META_PARTITION, NO_MAP);
  throw new CommandError(`CLUSTERDOWN ${NO_MAP.detail}`);
}

/** Returns the earlier failure that rejects a command for these partitions, if there is one. */
export function findFailure(
  client: Caller["client"],
  partitions: PartitionId | readonly PartitionId[],
  onlyReads = false,
): Failure | undefined {
  const failures = onlyReads ? client.readFailures : client.failures;
  if (failures === undefined || failures.size === 0) return undefined;
  const failed = [partitions, CROSS_PARTITION_ID].flat().find((one) => failures.has(one));
  return failed === undefined ? undefined : failures.get(failed);
}

/** Runs a command unless an earlier failure rejects it. */
export async function runInOrder<Result extends { readonly ok: true }>(
  caller: Caller,
  partitions: readonly PartitionId[],
  run: () => Promise<Result | Failure>,
  onlyReads = false,
): Promise<Result | Failure> {
  const result = findFailure(caller.client, partitions, onlyReads) ?? await run();
  if (!result.ok) noteFailure(caller, partitions, result, onlyReads);
  return result;
}

/** Makes the later writes for `partitions` fail too, unless the command caused its own failure. */
export function noteFailure(
  { client, context }: Caller,
  partitions: readonly PartitionId[],
  failure: Failure,
  onlyReads = false,
): void {
  if (isCausedByRequest(failure)) return;
  // Later commands are never started, so their outcome is `none` even if this one's is unknown.
  const stopped: Failure = { ...failure, outcome: "none" };
  for (const one of partitions) client.failures.set(one, stopped);
  // A write without keys may concern any partition.
  if (partitions.length === 0 && !onlyReads) client.failures.set(CROSS_PARTITION_ID, stopped);
  // The write may still take effect, and would then follow its successors in other partitions.
  if (failure.outcome === "unknown" && !onlyReads && context.keepsOrder(client)) {
    client.failures.set(CROSS_PARTITION_ID, stopped);
  }
  // A read of several partitions does not tell which of them has failed.
  if (onlyReads && partitions.length === 1) {
    (client.readFailures ??= new Map()).set(partitions[0], stopped);
  }
}

/**
 * Returns whether all failures are MOVED redirects. Those are routine, and the node redirects the
 * successors for the same reason, so the connection need not wait for them.
 */
export function isOnlyRedirected({ isClusterMode, failures }: Caller["client"]): boolean {
  return isClusterMode &&
    failures.values().every(({ code }) => code === "not-leader");
}

/** Aborts an execution that discovers a key in a partition which has failed. */
export function guardUndeclaredKeys({ client, context }: Caller, txn: SpeculativeTxn): void {
  if (client.failures.size === 0) return;
  txn.observe((key) => {
    const failure = findFailure(client, context.service.partitionOf(key));
    if (failure !== undefined) throw new SpeculationError(failureReply(failure));
  });
}
