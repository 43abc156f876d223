// Keeps a pipelined command from taking effect after its predecessor has failed (invariant:
// connection-order). Every path on which a command reaches keys passes through here. The connection
// forgets the failures once its client can know of them (`connection.ts`).

import { META_PARTITION, type PartitionId } from "../../base/ids.ts";
import type { Failure } from "../../node/service.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import type { Key } from "../../store/types.ts";
import type { Call } from "../commands/command.ts";
import { failureReply } from "../errors.ts";
import { isCausedByRequest } from "../keyspace/keyspace_results.ts";
import { SpeculationError } from "../speculation/speculation_error.ts";
import type { SpeculativeTxn } from "../speculation/speculative_txn.ts";

type Caller = Pick<Call, "client" | "context">;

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

/** Runs a command unless one of its partitions has failed an earlier command of the pipeline. */
export async function runInOrder<Result extends { readonly ok: true }>(
  { client: { failures } }: Caller,
  partitions: readonly PartitionId[],
  run: () => Promise<Result | Failure>,
): Promise<Result | Failure> {
  const failed = partitions.find((one) => failures.has(one));
  const result = failed === undefined ? await run() : failures.get(failed)!;
  if (!result.ok) noteFailure(failures, partitions, result);
  return result;
}

/** Makes the later commands for `partitions` fail too, unless the command caused its own failure. */
export function noteFailure(
  failures: Caller["client"]["failures"],
  partitions: readonly PartitionId[],
  failure: Failure,
): void {
  if (isCausedByRequest(failure)) return;
  // Later commands are never started, so their outcome is `none` even if this one's is unknown.
  for (const one of partitions) failures.set(one, { ...failure, outcome: "none" });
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
    const failure = client.failures.get(context.service.partitionOf(key));
    if (failure !== undefined) throw new SpeculationError(failureReply(failure));
  });
}
