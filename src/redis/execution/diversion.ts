// Contention management for optimistic execution. Retrying a conflict in place starves the slower
// writer, so a queue hands contended commands to a `Diversion`, which executes them where they do
// not conflict: at the partition's leader (`leader_offload.ts`) or in a lane that connections share
// (`shared_lanes.ts`).
//
// A queue gives up all commands of a connection at once, and only while none of them is in flight.
// They then run in order, each either diverted or back in the queue (invariant: diverted-in-order).

import type { PartitionId } from "../../base/ids.ts";
import type { Failure } from "../../node/service.ts";
import type { Reply } from "../../redis_data/resp/reply.ts";
import type { Key } from "../../store/types.ts";
import { isCausedByRequest } from "./keyspace_results.ts";

/** Final result of a speculative command. */
export type SpeculationResult = { readonly ok: true; readonly reply: Reply } | Failure;

/** The submitter's part in offloading a command to the leader. See `leader_offload.ts`. */
export interface Offload {
  /** Returns whether the command may be sent now, in which case `execute` is bypassed. */
  isAllowed(): boolean;
  onReply?(reply: Reply): void;
}

/** The properties of a speculative command that decide where it runs. */
export interface Divertible {
  readonly keys: readonly Key[];
  /** Forwardable form, which diversions pass on without inspecting it. */
  readonly forwardable?: object;
  readonly offload?: Offload;
}

export interface QueuedDivertible extends Divertible {
  /**
   * Submitter of the command. The commands of one owner execute in order. An owner submits its
   * commands for a queue in one turn, and submits no more until all have settled.
   */
  readonly owner: object;
  /** Number of times that a diversion has returned the command without executing it. */
  readonly returnCount?: number;
  done(result: SpeculationResult): void;
}

/** Result of a diverted command that had no effect and must be executed by its own queue. */
export const RETURNED: Failure = {
  ok: false,
  code: "unavailable",
  outcome: "none",
  detail: "the command was not executed",
};

export interface Diversion {
  /**
   * Records that the commit of `batch` has failed its comparisons `count` times in a row. `changed`
   * has the keys that others changed between the last two attempts.
   */
  noteConflict(
    partition: PartitionId,
    batch: readonly Divertible[],
    count: number,
    changed: readonly Key[],
  ): void;
  /** Returns whether the command should be diverted now. */
  accepts(partition: PartitionId, command: QueuedDivertible): boolean;
  /**
   * Executes one or more leading commands of one owner, the first of which was just accepted, and
   * returns their results. Only `RETURNED` follows `RETURNED`. Never rejects.
   */
  execute(
    partition: PartitionId,
    commands: readonly QueuedDivertible[],
  ): Promise<readonly SpeculationResult[]>;
}

/** Adds commands to a queue and returns their results, without settling the commands. */
export function collectResults<Command extends QueuedDivertible>(
  commands: readonly Command[],
  add: (command: Command) => void,
): Promise<SpeculationResult[]> {
  return Promise.all(
    commands.map((command) => new Promise<SpeculationResult>((done) => add({ ...command, done }))),
  );
}

/** Executes and settles the commands of one owner. `requeue` adds a command to its own queue. */
export async function runDiverted<Command extends QueuedDivertible>(
  diversion: Diversion,
  partition: PartitionId,
  commands: readonly Command[],
  requeue: (command: Command) => void,
): Promise<void> {
  const left = [...commands];
  while (left.length > 0) {
    const accepted = left.findIndex((command) => diversion.accepts(partition, command));
    const results = accepted === 0
      ? await diversion.execute(partition, left)
      : await collectResults(accepted < 0 ? left : left.slice(0, accepted), requeue);
    let failure: Failure | undefined;
    const returned: Command[] = [];
    left.splice(0, results.length).forEach((command, i) => {
      const result = results[i];
      if (result === RETURNED) {
        returned.push({ ...command, returnCount: (command.returnCount ?? 0) + 1 });
        return;
      }
      if (!result.ok && !isCausedByRequest(result)) failure ??= result;
      command.done(result);
    });
    left.unshift(...returned);
    // No command may take effect without its predecessor (invariant: connection-order).
    if (failure !== undefined) {
      for (const { done } of left.splice(0)) done({ ...failure, outcome: "none" });
    }
  }
}
