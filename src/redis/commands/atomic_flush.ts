// FLUSHDB and FLUSHALL beside other commands on data in a transaction. A range deletion is not
// atomic, so the flush lists its keys as KEYS does (`script_scans.ts`), and deletes them in the
// transaction's commit.

import { REDIS_LISTED_KEYS_MAX } from "../../base/limits.ts";
import { ErrorReply, OK, type Reply } from "../../redis_data/resp/reply.ts";
import { commandErrorReply } from "../replies.ts";
import { SpeculationError } from "../speculation/speculation_error.ts";
import type { SpeculativeTxn } from "../speculation/speculative_txn.ts";
import type { Call, Command } from "./command.ts";
import { listFlushed } from "./keyspace.ts";

const TOO_MANY_KEYS = new ErrorReply(
  "ERR the flush has too many keys for a transaction; nothing was done. Send it before MULTI",
);

export function isFlush({ name }: Command): boolean {
  return name === "flushdb" || name === "flushall";
}

/** Deletes the keys, or fails the whole transaction. Throws `Reroute` in a first attempt. */
export function flushInTransaction(call: Call, txn: SpeculativeTxn): Promise<Reply> {
  // A first attempt ends here: it cannot wait, and `rest` throws.
  if (!txn.slices.mayYield) void txn.slices.rest();
  return deleteListed(call, txn).catch(commandErrorReply);
}

async function deleteListed(call: Call, txn: SpeculativeTxn): Promise<Reply> {
  const { slices, listing } = txn;
  const { keys, ranges } = await slices.wait(() =>
    listFlushed({ ...call, listing }, REDIS_LISTED_KEYS_MAX)
  );
  if (keys.length > REDIS_LISTED_KEYS_MAX) throw new SpeculationError(TOO_MANY_KEYS);
  const created = await slices.run(() =>
    txn.createdRecords().map(({ key }) => key).filter((key) =>
      ranges.some(({ start, end }) => key >= start && (end === undefined || key < end))
    )
  );
  const operations = [...keys, ...created].map((key) => ({ kind: "delete", key }) as const);
  if (operations.length === 0) return OK;
  const work = { operations, divisible: true, reply: () => OK };
  const reply = await slices.run(() => txn.runInSteps(work));
  if (reply instanceof ErrorReply) throw new SpeculationError(TOO_MANY_KEYS);
  return reply;
}
