// Codecs for the two-phase commit commands, and for the fields that snapshots store about them.
// Fields are encoded in the order in which they are listed, and numbers as in `envelope.ts`.

import { CodecError } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import { TXN_FORGET_BATCH_MAX } from "../../base/limits.ts";
import { txnLimits } from "../commands/limits.ts";
import { maySpanPartitions } from "../commands/operations.ts";
import { readExtendedTxn, writeExtendedTxn } from "../commands/txn_codec.ts";
import { checkLength } from "../entries/fields.ts";
import {
  BOOLEAN,
  type Codec,
  constant,
  fields,
  INTEGER,
  list,
  U16,
  U32,
} from "../entries/codecs.ts";
import type {
  AbandonCommand,
  ForgetCommand,
  PrepareCommand,
  QueryTxnCommand,
  ResolveTxnCommand,
  TxnAttemptId,
  TxnCommand,
  TxnUsage,
} from "../types.ts";

const DEFAULT_LIMITS = txnLimits();

const NODE: Codec<string> = {
  write(writer, node) {
    checkLength("node", node.length, 255);
    writer.u8(node.length).latin1(node);
  },
  read: (reader) => reader.latin1(reader.u8()),
};

export const ATTEMPT: Codec<TxnAttemptId> = fields({ node: NODE, boot: INTEGER, number: INTEGER });

export const PARTICIPANTS: Codec<readonly PartitionId[]> = list("participants", U16, 0xffff, U32);

const PART: Codec<TxnCommand> = {
  write(writer, txn) {
    checkSpan(txn);
    writeExtendedTxn(writer, txn, DEFAULT_LIMITS);
  },
  read(reader) {
    const txn = readExtendedTxn(reader);
    checkSpan(txn);
    return txn;
  },
};

function checkSpan(txn: TxnCommand): void {
  if (maySpanPartitions(txn)) return;
  throw new CodecError(
    "Cannot prepare transaction: it uses a range, a stamped key, a move or a lease, which work only within one partition",
  );
}

const USAGE: Codec<TxnUsage> = fields({ workSizeBytes: U32, answerSizeBytes: U32 });

/** Optional last field of a `prepare`. Entries below feature level `BindingVotes` end before it. */
const ALLOWANCE: Codec<TxnUsage | undefined> = {
  write: (writer, allowance) => allowance && USAGE.write(writer, allowance),
  read: (reader) => reader.remaining === 0 ? undefined : USAGE.read(reader),
};

export const prepare: Codec<PrepareCommand> = fields({
  kind: constant("prepare"),
  attempt: ATTEMPT,
  participants: PARTICIPANTS,
  txn: PART,
  allowance: ALLOWANCE,
});
/** Layout: attempt | commits | u8 1, if it overrides a fence */
export const settle: Codec<ResolveTxnCommand> = {
  write(writer, { attempt, commits, overridesFence }) {
    ATTEMPT.write(writer, attempt);
    BOOLEAN.write(writer, commits);
    if (overridesFence) BOOLEAN.write(writer, true);
  },
  read(reader) {
    const attempt = ATTEMPT.read(reader);
    const command = { kind: "settle", attempt, commits: BOOLEAN.read(reader) } as const;
    if (reader.remaining === 0) return command;
    if (BOOLEAN.read(reader)) return { ...command, overridesFence: true };
    throw new CodecError("Cannot read settle: its fence flag is present but not set");
  },
};
/** Layout: attempt | lost participants, if it fences */
export const ask: Codec<QueryTxnCommand> = {
  write(writer, { attempt, lost }) {
    ATTEMPT.write(writer, attempt);
    if (lost !== undefined) PARTICIPANTS.write(writer, lost);
  },
  read(reader) {
    const command = { kind: "ask", attempt: ATTEMPT.read(reader) } as const;
    return reader.remaining === 0 ? command : { ...command, lost: PARTICIPANTS.read(reader) };
  },
};
export const forget: Codec<ForgetCommand> = fields({
  kind: constant("forget"),
  attempts: list("attempts", U16, TXN_FORGET_BATCH_MAX, ATTEMPT),
});
export const abandon: Codec<AbandonCommand> = fields({
  kind: constant("abandon"),
  partition: U32,
});
