// Executes consecutive commands such as DEL, or such as MGET, whole if it can and otherwise in
// parts (`multi_key.ts`).

import type { PartitionId } from "../../base/ids.ts";
import { TXN_OPERATIONS_MAX } from "../../base/limits.ts";
import { ErrorReply } from "../../redis_data/resp/reply.ts";
import { measureReply } from "../../redis_data/resp/reply_encoder.ts";
import { recordOf } from "../commands/read_helpers.ts";
import { isCausedByRequest } from "../../node/api/submission.ts";
import { listKeys } from "../keyspace/keyspace_results.ts";
import { buildReply } from "../replies.ts";
import type { SpeculationResult } from "../speculation/speculative_command.ts";
import { commitWriteOnly } from "../speculation/write_only.ts";
import { type Caller, listPartitions, runInOrder } from "./connection_order.ts";
import type { MultiKeyItem } from "./items.ts";
import { itemToJob, type Job } from "./jobs.ts";
import { countMergeable, mergeCommands, mustDivide, readAndValidate } from "./multi_key.ts";
import { newPendingCommand, type PendingCommand } from "./operation_batch.ts";
import type { OptimisticPath } from "./optimistic_path.ts";
import type { ReplyQueue } from "./reply_queue.ts";

export class MultiKeyPath {
  readonly #caller: Caller;
  readonly #replies: ReplyQueue;
  readonly #optimistic: OptimisticPath;
  readonly #executeParts: (task: PendingCommand) => Promise<void>;

  /** `executeParts` executes a direct command whose keys are in several partitions. */
  constructor(
    caller: Caller,
    replies: ReplyQueue,
    optimistic: OptimisticPath,
    executeParts: (task: PendingCommand) => Promise<void>,
  ) {
    this.#caller = caller;
    this.#replies = replies;
    this.#optimistic = optimistic;
    this.#executeParts = executeParts;
  }

  /** Executes commands that all read or all write. `partition` may be `CROSS_PARTITION_ID`. */
  async execute(partition: PartitionId, items: readonly MultiKeyItem[]): Promise<void> {
    for (let at = 0; at < items.length;) {
      const next = items.slice(at, at + TXN_OPERATIONS_MAX);
      const group = next.slice(0, countMergeable(next.map(({ whole }) => whole)));
      at += group.length;
      if (group[0].whole.writes) await this.#write(partition, group);
      else await this.#read(partition, group);
    }
  }

  /** Commits the commands together, or else each as a whole, or else in parts. */
  async #write(partition: PartitionId, group: readonly MultiKeyItem[]): Promise<void> {
    const [first] = group;
    const work = mergeCommands(group.map(({ whole }) => whole));
    const partitions = listPartitions(this.#caller, listKeys(work.operations));
    const commit = () => commitWriteOnly(first.call, partition, work, group.length > 1);
    const result = await runInOrder(this.#caller, partitions, commit);
    const isRejected = result.ok ? result.reply instanceof ErrorReply : isCausedByRequest(result);
    if (isRejected && group.length > 1) {
      for (const item of group) await this.#write(partition, [item]);
    } else if (mustDivide(first.whole, result)) await this.#divide(first);
    else this.#finishMerged(group, result);
  }

  /** Gives each command its part of the result of `mergeCommands`. */
  #finishMerged(group: readonly MultiKeyItem[], result: SpeculationResult): void {
    const { client, context } = this.#caller;
    group.forEach((item, i) => {
      if (!result.ok) item.reply = context.failureToReply(client, result, item.speculation.keys[0]);
      else item.reply = Array.isArray(result.reply) ? result.reply[i] : result.reply;
    });
  }

  /** Reads the commands' keys together, or else executes them optimistically, or else in parts. */
  async #read(partition: PartitionId, items: readonly MultiKeyItem[]): Promise<void> {
    const work = mergeCommands(items.map(({ whole }) => whole));
    const partitions = listPartitions(this.#caller, listKeys(work.operations));
    const read = () => readAndValidate(items[0].call, work.operations);
    const seen = await runInOrder(this.#caller, partitions, read, true);
    if (!seen.ok) return this.#finishMerged(items, seen);
    if (seen.results !== undefined) {
      for (const result of seen.results) this.#replies.countLookup(recordOf(result) !== undefined);
      this.#finishMerged(items, { ok: true, reply: buildReply(work, seen.results, 0) });
      for (const item of items) this.#replies.countReply(item, measureReply(item.reply!, 2));
      return await this.#replies.applyBackpressure();
    }
    const rejected: MultiKeyItem[] = [];
    const jobs = items.map((item): Job => {
      const job = itemToJob(item);
      const finish = (result: SpeculationResult) =>
        mustDivide(item.whole, result) ? void rejected.push(item) : job.finish(result);
      return { ...job, readKeys: job.keys, readsAtomically: seen.isContended, finish };
    });
    await this.#optimistic.execute(partition, jobs);
    for (const item of rejected) await this.#divide(item);
  }

  /** Executes a command that had no effect as a whole, in one or more parts per partition. */
  #divide(item: MultiKeyItem): Promise<void> {
    const { items } = this.#replies;
    const task = items[items.indexOf(item)] = newPendingCommand(item.whole.work, item.call);
    return this.#executeParts(task);
  }
}
