// Divides the commands that a connection has sent together into groups and steps
// (`total_order.ts`). Pure. A group fits in one commit. A step is a run of commands that keep their
// order without locks: a run of reads, or a run of commands for one queue.

import type { PartitionId } from "../../base/ids.ts";
import {
  REDIS_BATCH_SIZE_BYTES_MAX,
  REDIS_JOINING_KEYS_MAX,
  TXN_OPERATIONS_MAX,
} from "../../base/limits.ts";
import type { Key } from "../../store/types.ts";
import type { OperationPlan } from "../commands/command.ts";
import { CROSS_PARTITION_ID } from "../keyspace/cross_partition.ts";
import { payloadSizeBytes } from "../../node/api/submission.ts";
import { isRead, listKeys } from "../keyspace/keyspace_results.ts";
import type { SpeculativeCommand } from "../speculation/speculative_command.ts";
import { routeKeys } from "./command_speculation.ts";
import type { KeyedItem } from "./items.ts";

export interface Routed {
  readonly item: KeyedItem;
  /** The partition of its declared keys, or `CROSS_PARTITION_ID`. */
  readonly partition: PartitionId;
  /** Its store operations, unless they depend on stored values. */
  readonly work: OperationPlan | undefined;
  /** Whether it is known to change nothing. */
  readonly onlyReads: boolean;
  /** Whether it may share a commit or a read across partitions. */
  readonly mayJoin: boolean;
}

/** Routes a command. An optimistic item must have been resolved. */
export function route(item: KeyedItem): Routed {
  const { context } = item.call;
  if (item.path === "direct") {
    // A direct command has one partition, because `planCommand` knows of the order.
    const { operations } = item.work;
    const mayJoin = operations.length > 0 && operations.length <= REDIS_JOINING_KEYS_MAX;
    const partition = operations.length === 0
      ? CROSS_PARTITION_ID
      : context.service.partitionOf((operations[0] as { readonly key: Key }).key);
    return { item, partition, work: item.work, onlyReads: operations.every(isRead), mayJoin };
  }
  const { keys, isLong, onlyReads = false } = item.speculation as SpeculativeCommand;
  const mayJoin = keys.length > 0 && keys.length <= REDIS_JOINING_KEYS_MAX && !isLong;
  if (item.path === "multi-key") {
    return { item, partition: item.whole.partition, work: item.whole.work, onlyReads, mayJoin };
  }
  const partition = routeKeys(item.call, keys) ?? CROSS_PARTITION_ID;
  return { item, partition, work: item.writeOnly, onlyReads: onlyReads || item.onlyReads, mayJoin };
}

export function listDeclaredKeys({ item }: Routed): readonly Key[] {
  return item.path === "direct"
    ? listKeys(item.work.operations)
    : (item.speculation as SpeculativeCommand).keys;
}

/** Returns whether a command only reads the records of its keys. */
export function isRecordRead({ work, onlyReads }: Routed): boolean {
  return onlyReads && work !== undefined;
}

/** Returns the end of the group that starts at `from`. It has at least one command. */
export function findGroupEnd(commands: readonly Routed[], from: number, countMax: number): number {
  let [operationCount, sizeBytes] = [0, 0];
  const end = Math.min(commands.length, from + countMax);
  for (let at = from; at < end; at++) {
    const { work, mayJoin } = commands[at];
    if (work !== undefined) {
      operationCount += work.operations.length;
      for (const operation of work.operations) sizeBytes += payloadSizeBytes(operation);
    }
    const fits = operationCount <= TXN_OPERATIONS_MAX && sizeBytes <= REDIS_BATCH_SIZE_BYTES_MAX;
    if (!mayJoin || !fits) return Math.max(at, from + 1);
  }
  return end;
}

/** Returns the steps of a group, or undefined if it has more than `countMax`. */
export function divideIntoSteps(
  group: readonly Routed[],
  countMax: number,
): Routed[][] | undefined {
  const steps: Routed[][] = [];
  let [isReading, isConfined] = [false, false];
  for (const command of group) {
    const step = steps[steps.length - 1];
    isReading &&= isRecordRead(command);
    isConfined &&= command.partition === step[0].partition;
    if (isReading || isConfined) step.push(command);
    else if (steps.push([command]) > countMax) return undefined;
    else [isReading, isConfined] = [isRecordRead(command), true];
  }
  return steps;
}
