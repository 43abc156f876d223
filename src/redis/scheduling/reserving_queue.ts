// The queue of the commands on some contended keys of one partition. Their other writers are out of
// reach, such as HTTP clients, so its batches take turns with them by reservations.

import { CommandQueue } from "./command_queue.ts";
import type { QueuedCommand } from "./queued_command.ts";

export class ReservingQueue extends CommandQueue {
  readonly mayWait = true;

  override add(command: QueuedCommand): void {
    super.add({ ...command, hasMet: true });
  }

  get isTakingTurns(): boolean {
    return this.isBusy && this.committer.isReserving;
  }

  /** Makes the next batches reserve their keys before their first commit. */
  takeTurns(): void {
    if (!this.isTakingTurns) this.committer.startReserving();
  }
}
