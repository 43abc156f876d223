// Commands tried together, in their order, on what keys hold: nothing of it is in the cluster yet.

import {
  REDIS_TRY_MS_MAX,
  TXN_COMPARES_MAX,
  TXN_OPERATIONS_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { Clock } from "../../platform/ports.ts";
import type {
  Key,
  PartitionTimeMs,
  RecordView,
  TxnCompare,
  TxnOperation,
} from "../../store/types.ts";
import { type Basis, Unread } from "./basis.ts";
import type { Draft } from "./drafts.ts";
import { sizeBytesOf } from "./answers.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";
import { DryRun, type DryRunLimits, Impossible } from "./dry_run.ts";
import { checkReplySize, OverBudget, spentFraction, withBudget } from "../budget.ts";

/** What the first drafts of a group come to. */
export interface Tried {
  readonly replies: readonly Reply[];
  /** What is left to commit, if nothing that was looked at has changed. */
  readonly operations: readonly TxnOperation[];
  readonly compares: readonly TxnCompare[];
  /** Sorted sets to be tidied then. */
  readonly untidy: readonly Key[];
  /** Call it when that has been done, in the entry of this index if there was anything to do. */
  done(appliedIndex: LogIndex): void;
  /** What the changed keys hold then, but for their revisions. */
  written(timeMs: PartitionTimeMs): ReadonlyMap<Key, RecordView | undefined>;
}

/** Why the first `count` drafts of a group can't be done together. If it is one, that is the reply to it. */
export interface Untogether {
  readonly count: number;
  readonly reply: ErrorReply;
}

export const TOO_MANY_KEYS = new ErrorReply(
  `ERR a command or transaction may look at ${TXN_COMPARES_MAX} keys and change ${TXN_OPERATIONS_MAX}; ` +
    "nothing was done",
);
const TOO_LARGE = new ErrorReply("ERR the transaction would write too much; nothing was done");
/** What stands beside the key of a comparison, and beside key and value of an operation, in an entry. */
const COMPARE_OVERHEAD_BYTES = 16;
const OPERATION_OVERHEAD_BYTES = 64;

/** The part of the budget after which no further draft joins a group. */
const GROUP_BUDGET_FRACTION = 0.25;

/** Keys whose records are needed to try the first `count` drafts of a group. */
export interface Lacking {
  readonly count: number;
  readonly missing: ReadonlySet<Key>;
}

export interface TrialOptions extends DryRunLimits {
  readonly clock: Clock;
}

/** Tries drafts until they fill an entry, or a turn of the event loop (RULES 67); or says which keys they lack. */
export function tryTogether(
  group: readonly Draft[],
  basis: Basis,
  options: TrialOptions,
): Tried | Untogether | Lacking {
  // If a group exceeds the budget, it is split until the draft that is to blame runs alone.
  return withBudget(() => tryWithinBudget(group, basis, options));
}

function tryWithinBudget(
  group: readonly Draft[],
  basis: Basis,
  options: TrialOptions,
): Tried | Untogether | Lacking {
  const { clock } = options;
  const dryRun = new DryRun(basis, options);
  const endMs = clock.monotonicMs() + REDIS_TRY_MS_MAX;
  const replies: Reply[] = [];
  const missing = new Set<Key>();
  let count = 0;
  try {
    for (const draft of group) {
      if (count > 0 && (dryRun.isFull || clock.monotonicMs() >= endMs)) break;
      if (spentFraction() > GROUP_BUDGET_FRACTION) break;
      count++;
      try {
        const reply = draft.tryOut(dryRun);
        checkReplySize(reply);
        replies.push(reply);
      } catch (error) {
        // The others are tried all the same, to learn of their keys: each look at more takes its time.
        if (error instanceof Unread) { for (const key of error.keys) missing.add(key); }
        else if (missing.size === 0) throw error;
      }
    }
    for (const key of basis.guessed) missing.add(key);
    if (missing.size > 0) return { count, missing };
    const operations = dryRun.operations();
    const compares = basis.compares();
    const reply = operations.length === 0 ? undefined : excessOf(operations, compares);
    if (reply !== undefined) return { count, reply };
    return {
      replies,
      operations,
      compares,
      untidy: dryRun.untidy(),
      done: (appliedIndex) => dryRun.done(appliedIndex),
      written: (timeMs) => dryRun.written(timeMs),
    };
  } catch (error) {
    if (basis.guessed.size > 0) return { count, missing: basis.guessed };
    if (error instanceof Impossible || error instanceof OverBudget) {
      return { count, reply: error.reply };
    }
    // A fault of this program. Other clients' commands are in the same group, and go on without the one that fails.
    const reply = new ErrorReply(`ERR the command failed, and nothing was done: ${error}`);
    return { count, reply };
  } finally {
    dryRun.release();
  }
}

/** Why they are too much for one entry; undefined if they aren't. */
function excessOf(
  operations: readonly TxnOperation[],
  compares: readonly TxnCompare[],
): ErrorReply | undefined {
  if (operations.length > TXN_OPERATIONS_MAX || compares.length > TXN_COMPARES_MAX) {
    return TOO_MANY_KEYS;
  }
  let sizeBytes = 0;
  for (const { key } of compares) sizeBytes += COMPARE_OVERHEAD_BYTES + key.length;
  for (const operation of operations) {
    sizeBytes += OPERATION_OVERHEAD_BYTES + sizeBytesOf(operation);
    if ("key" in operation) sizeBytes += operation.key.length;
  }
  return sizeBytes > TXN_SIZE_BYTES_MAX ? TOO_LARGE : undefined;
}
