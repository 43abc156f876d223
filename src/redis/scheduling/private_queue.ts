// The queue of one owner's commands. It may wait for anything, because it delays no other owner. It
// is also the only queue from which commands go to another node.

import { REDIS_LANE_STALL_MS, REDIS_OFFLOADED_COMMANDS_MAX } from "../../base/limits.ts";
import { isCausedByRequest } from "../../node/api/submission.ts";
import type { Failure } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import { CROSS_PARTITION_ID } from "../keyspace/cross_partition.ts";
import { type Attempt, isReturned, STALLED } from "../speculation/speculative_command.ts";
import { CommandQueue } from "./command_queue.ts";
import { chooseQueue, type QueueChoice } from "./queue_choice.ts";
import type { QueuedCommand } from "./queued_command.ts";

export class PrivateQueue extends CommandQueue {
  readonly mayWait = true;

  #choose(): QueueChoice {
    if (this.contention.isIdle()) return { kind: "private", count: this.waiting.length };
    return chooseQueue(this.waiting, this.contention, (command) => this.mayTravel(command));
  }

  protected override advance(): Promise<void> | void {
    const choice = this.#choose();
    switch (choice.kind) {
      case "leader":
        return this.#offload(choice.count, choice.cause);
      case "shared":
        return this.move(this.waiting, () => this.contention.enter(this.waiting));
      case "private":
        return this.runBatch(choice.count);
    }
  }

  override onConflict(
    group: readonly QueuedCommand[],
    _count: number,
    changed: readonly Key[],
  ): boolean {
    this.recordPace();
    this.contention.noteConflict(group, changed, false);
    const choice = this.#choose();
    return choice.kind !== "private" || choice.count < group.length;
  }

  protected override async runAlone(run: () => Promise<Attempt>): Promise<void> {
    this.settleFirst(this.waiting[0].findObjection?.("leave") ?? await run());
  }

  /** Sends the leading commands to a leader, which may decline any suffix of them. */
  async #offload(count: number, cause: QueuedCommand): Promise<void> {
    const { contention, deps: { clock, leaders, partition } } = this;
    const home = contention.findHome(cause);
    if (home === undefined) return;
    // Reach: REDIS_OFFLOADED_COMMANDS_MAX
    const sent = this.waiting.slice(0, Math.min(count, REDIS_OFFLOADED_COMMANDS_MAX));
    // The receipts are stored under a key of the client, because its token may allow no other.
    const [key] = cause.keys;
    const sentMs = clock.monotonicMs();
    const attempts = await leaders!.offload(
      sent.map(({ forwardable }) => ({ key, forwardable: forwardable! })),
      partition === CROSS_PARTITION_ID
        ? { home, onContention: () => contention.startOffloading(sent) }
        : undefined,
    );
    let failure: Failure | undefined;
    for (const attempt of attempts) {
      if (isReturned(attempt)) {
        // Another attempt here would wait a whole timeout for whatever has stalled the lane.
        const hasStalled = clock.monotonicMs() - sentMs >= REDIS_LANE_STALL_MS;
        if (hasStalled && cause.isOptional) failure ??= STALLED;
        // The later commands stay too, so that they run as one batch.
        this.waiting = this.waiting.map((command) => ({ ...command, offload: undefined }));
        break;
      }
      const command = this.waiting.shift()!;
      if (attempt.ok) command.offload!.onReply?.(attempt.reply);
      else contention.stopOffloading(command);
      if (!attempt.ok && !isCausedByRequest(attempt)) failure ??= attempt;
      command.done(attempt);
    }
    if (failure === undefined) return;
    // No command may take effect without its predecessor (invariant: connection-order).
    for (const { done } of this.waiting.splice(0)) {
      done(failure.outcome === "none" ? failure : { ...failure, outcome: "none" });
    }
  }
}
