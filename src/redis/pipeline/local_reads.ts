// Stale reads for a connection that has sent READONLY to a read replica.
//
// The connection alternates between two modes. Read-only commands outside MULTI run on the local
// replicas, and all others go to the leaders. The pipeline finishes the commands of one mode before
// it starts those of the other (invariant: connection-order). A connection reads its own writes as
// the SDK does: a read also goes to the leaders while a replica is below its `minApplied`.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { Client } from "../client.ts";
import type { ResolvedCommand } from "../commands/command.ts";
import { extractKeys } from "../commands/command_info.ts";
import type { RedisContext } from "../context.ts";

export class LocalReads {
  readonly #context: RedisContext;
  readonly #client: Client;
  /** The partitions that the commands in flight, or in the open transaction, may change. */
  readonly #writing = new Set<PartitionId>();
  /** For each partition, an index that includes the connection's acknowledged writes. */
  readonly #minApplied = new Map<PartitionId, LogIndex>();

  constructor(context: RedisContext, client: Client) {
    this.#context = context;
    this.#client = client;
  }

  get isWriting(): boolean {
    return this.#writing.size > 0;
  }

  /** Notes a command that is about to start, and returns whether it can be a local read. */
  admit(found: ResolvedCommand): boolean {
    const { flags, group } = found.command;
    const { isReadOnly, transaction, watched } = this.#client;
    if (!flags.includes("readonly")) {
      if (group !== "scripting" && !flags.includes("write")) return false;
      for (const partition of this.#listPartitions(found)) this.#writing.add(partition);
      return false;
    }
    // What a client reads after WATCH must not be older than the watched versions.
    return isReadOnly && transaction === undefined && watched.size === 0 &&
      !flags.includes("blocking");
  }

  /** Raises `minApplied` to the writes of the earlier commands. No command may be in flight. */
  noteWrites(): void {
    if (this.#client.transaction !== undefined) return;
    for (const partition of this.#writing) {
      this.#minApplied.set(partition, this.#context.dispatcher.acknowledged.get(partition) ?? 0);
    }
    this.#writing.clear();
  }

  /** Returns whether the local replicas of a read's partitions have reached `minApplied`. */
  isCaughtUp(found: ResolvedCommand): boolean {
    const { changes } = this.#context;
    const isTracking = this.#client.tracked !== undefined;
    if (this.#minApplied.size === 0 && !isTracking) return true;
    return this.#listPartitions(found).every((partition) => {
      // No invalidation would follow a value that is older than the change feed.
      const reported = isTracking ? changes.getReached(partition) : 0;
      const minApplied = Math.max(reported, this.#minApplied.get(partition) ?? 0);
      return minApplied === 0 || this.#context.dispatcher.hasApplied(partition, minApplied);
    });
  }

  /** Returns the partitions that a command may access. */
  #listPartitions({ command, words }: ResolvedCommand): readonly PartitionId[] {
    const { service } = this.#context;
    const namesAllKeys = service.hasMap && command.group !== "scripting" && !command.findsKeys;
    const keys = namesAllKeys ? extractKeys(command, words) : [];
    return keys.length > 0 ? keys.map((key) => service.partitionOf(key)) : service.dataPartitions();
  }
}
