// The queue that all clients of one partition share on a node. It never waits for locked or reserved
// keys (invariant: failure-isolation). The commands that need such keys move to queues that do.

import type { Key, TxnOperation } from "../../store/types.ts";
import { listKeys } from "../keyspace/keyspace_results.ts";
import type { BatchFailed } from "../speculation/speculative_batch.ts";
import { CommandQueue } from "./command_queue.ts";
import { ContendedKeys } from "./contended_keys.ts";
import type { QueueDeps } from "./queued_command.ts";

export class PartitionQueue extends CommandQueue {
  readonly mayWait = false;
  readonly contended: ContendedKeys;

  constructor(deps: QueueDeps) {
    const contended = new ContendedKeys(deps);
    super(deps, contended);
    this.contended = contended;
  }

  findContended(operations: readonly TxnOperation[]): Key[] {
    if (this.contended.isIdle()) return [];
    return listKeys(operations).filter((key) => this.contended.findQueue([key])?.isTakingTurns);
  }

  protected override handleFailure(failed: BatchFailed): void {
    const { code, keys, isReserved } = failed.failure;
    if (code !== "busy" || keys === undefined) return super.handleFailure(failed);
    const { commands, areCertain } = this.findBlocked(failed);
    if (!areCertain || !isReserved) return this.move(commands);
    const blocked = new Set(keys);
    // Owners that each took their own turn at a contended key would lose their batching.
    this.move(commands, (command) => {
      const queue = this.contended.mark(command.keys.filter((key) => blocked.has(key)), true);
      queue.takeTurns();
      return queue;
    });
  }
}
