// Stale reads for a connection that has sent READONLY to a read replica.
//
// The connection alternates between two modes. Read-only commands outside MULTI run on the local
// replicas, and all others go to the leaders. The pipeline finishes the commands of one mode before
// it starts those of the other (invariant: connection-order). A connection reads its own writes,
// because it returns to local reads only once the local replicas have them.

import type { PartitionId } from "../../base/ids.ts";
import type { Client } from "../client.ts";
import type { Command } from "../commands/command.ts";
import { extractKeys } from "../commands/command_info.ts";
import type { RedisContext } from "../context.ts";

export class LocalReads {
  readonly #context: RedisContext;
  readonly #client: Client;
  /** The partitions that the connection may have changed since its last local read. */
  readonly #written = new Set<PartitionId>();

  constructor(context: RedisContext, client: Client) {
    this.#context = context;
    this.#client = client;
  }

  /** Returns whether a command belongs in the local mode. */
  accepts({ flags }: Command): boolean {
    const { isReadOnly, transaction, watched } = this.#client;
    // What a client reads after WATCH must not be older than the watched versions.
    return isReadOnly && transaction === undefined && watched.size === 0 &&
      flags.includes("readonly") && !flags.includes("blocking");
  }

  /** Records the partitions that a command may change, whether it runs now or in a transaction. */
  noteWrites(command: Command, words: readonly string[]): void {
    const { flags, group } = command;
    const { service } = this.#context;
    const isScript = group === "scripting" && !flags.includes("readonly");
    if (!service.hasMap || !isScript && !flags.includes("write")) return;
    const keys = isScript ? [] : extractKeys(command, words);
    const partitions = keys.length > 0
      ? keys.map((key) => service.partitionOf(key))
      : service.dataPartitions();
    for (const partition of partitions) this.#written.add(partition);
  }

  /** Changes the mode, unless a local replica is late. No command may be in flight. */
  async switchTo(readsLocally: boolean): Promise<void> {
    if (readsLocally) {
      await Promise.all([...this.#written].map(async (partition) => {
        if (await this.#context.awaitLeaderState(partition)) this.#written.delete(partition);
      }));
    }
    this.#client.readsLocally = readsLocally && this.#written.size === 0;
  }
}
