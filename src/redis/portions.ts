// Commands that are no more than operations of the store, on their way to partitions: neighbours go together, in portions
// that are cut where they may be.

import { assert } from "../base/assert.ts";
import {
  READ_RECORDS_MAX,
  REDIS_REPLY_SIZE_BYTES_MAX,
  TXN_OPERATIONS_MAX,
} from "../base/limits.ts";
import type { Failure } from "../node/service.ts";
import { storedLength } from "../store/mod.ts";
import type { Key, TxnOperation, TxnOperationResult } from "../store/types.ts";
import type { Call, Work } from "./commands/command.ts";
import { type Done, isRead } from "./execution/answers.ts";
import { NO_LIST, type Reply } from "./protocol/reply.ts";
import { REPLY_TOO_LARGE } from "./budget.ts";

/** Work on its way. */
export interface Task {
  readonly work: Work;
  readonly call: Call;
  /** By the places of its operations. */
  readonly results: TxnOperationResult[];
  /** How many operations have no outcome yet. */
  missing: number;
  failure: Failure | undefined;
  /** The reply, once it is known that there is no other. */
  reply: Reply | undefined;
  /** A part of it was done, with or without the rest. */
  isBegun: boolean;
  /** Of the values that its results hold. */
  readBytes: number;
  timeMs: number;
}

export function taskOf(work: Work, call: Call): Task {
  return {
    work,
    call,
    results: [],
    missing: work.operations.length,
    failure: undefined,
    reply: undefined,
    isBegun: false,
    readBytes: 0,
    timeMs: 0,
  };
}

/** Tasks' operations on one partition that go together, in order. */
export interface Portion {
  readonly operations: readonly TxnOperation[];
  /** Of each operation. */
  readonly owners: readonly Task[];
  /** Of each operation, in its task. */
  readonly places: readonly number[];
}

/** A portion that more may join. */
export class OpenPortion implements Portion {
  readonly operations: TxnOperation[] = [];
  readonly owners: Task[] = [];
  readonly places: number[] = [];
  #onlyReads = true;

  /** Whether `count` operations of a task may join, of which this is the next one. */
  hasRoom(task: Task, next: TxnOperation, count: number): boolean {
    const last = this.owners.at(-1);
    const isGuarded = (task.work.requires ?? last?.work.requires) !== undefined;
    if (isGuarded && last !== undefined && last !== task) return false;
    const max = this.#onlyReads && isRead(next) ? READ_RECORDS_MAX : TXN_OPERATIONS_MAX;
    return this.operations.length + count <= max;
  }

  add(task: Task, place: number): void {
    const operation = task.work.operations[place];
    this.operations.push(operation);
    this.owners.push(task);
    this.places.push(place);
    this.#onlyReads &&= isRead(operation);
  }
}

/** The key that decides where an operation goes. */
export function keyOf(operation: TxnOperation): Key {
  assert("key" in operation, "a command's operations name a key each");
  return operation.key;
}

function part({ operations, owners, places }: Portion, from: number, to?: number): Portion {
  return {
    operations: operations.slice(from, to),
    owners: owners.slice(from, to),
    places: places.slice(from, to),
  };
}

function isSeam({ owners }: Portion, at: number): boolean {
  return owners[at] !== owners[at - 1] || owners[at].work.divisible === true;
}

/** Whether it is more than what has to be done in one step. */
export function mayBeCut({ owners }: Portion): boolean {
  const [first] = owners;
  return owners.length > 1 && (owners.at(-1) !== first || first.work.divisible === true);
}

/** The portion in two, the first with `count` operations if it may be cut there; undefined if it can't be cut. */
export function cut(portion: Portion, count: number): [Portion, Portion] | undefined {
  if (!mayBeCut(portion)) return undefined;
  let at = Math.max(1, count);
  while (at > 0 && !isSeam(portion, at)) at--;
  if (at === 0) { for (at = count + 1; !isSeam(portion, at);) at++; }
  return [part(portion, 0, at), part(portion, at)];
}

/** The portion cut into its tasks. */
export function singlesOf(portion: Portion): Portion[] {
  const singles: Portion[] = [];
  const { owners } = portion;
  for (let from = 0, to = 1; from < owners.length; from = to++) {
    while (to < owners.length && owners[to] === owners[from]) to++;
    singles.push(part(portion, from, to));
  }
  return singles;
}

/** What became of a portion. */
export type Delivered = Failure | Omit<Done, "appliedIndex">;

/** Gives its tasks their part of the outcome. Returns how many bytes of values they got. */
export function deliver({ owners, places }: Portion, outcome: Delivered): number {
  let readBytes = 0;
  owners.forEach((owner, i) => {
    owner.missing--;
    if (!outcome.ok) owner.failure ??= outcome;
    else if (!outcome.succeeded) owner.reply = NO_LIST;
    else {
      const result = outcome.results[i];
      owner.results[places[i]] = result;
      owner.isBegun = true;
      owner.timeMs = outcome.timeMs;
      if (result.kind !== "get" || result.omitted || result.record === undefined) return;
      const sizeBytes = storedLength(result.record.value);
      readBytes += sizeBytes;
      owner.readBytes += sizeBytes;
      if (owner.readBytes <= REDIS_REPLY_SIZE_BYTES_MAX) return;
      owner.reply = REPLY_TOO_LARGE;
      owner.results.length = 0;
    }
  });
  return readBytes;
}
