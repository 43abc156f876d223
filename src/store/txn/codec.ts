// Codecs for the two-phase commit commands, and for the fields that snapshots store about them.
// Fields are encoded in the order in which they are listed, and numbers as in `envelope.ts`.

import { CodecError } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import { FORGOTTEN_TOGETHER_MAX } from "../../base/limits.ts";
import { txnLimits } from "../commands/limits.ts";
import { maySpan } from "../commands/operations.ts";
import { readExtendedTxn, writeExtendedTxn } from "../commands/txn_codec.ts";
import { checkLength } from "../entries/fields.ts";
import {
  BOOLEAN,
  constant,
  type Form,
  INTEGER,
  list,
  members,
  U16,
  U32,
} from "../entries/codecs.ts";
import type {
  AbandonCommand,
  AskCommand,
  Attempt,
  ForgetCommand,
  PrepareCommand,
  SettleCommand,
  TxnCommand,
  TxnUsage,
} from "../types.ts";

const DEFAULT_LIMITS = txnLimits();

const NODE: Form<string> = {
  write(writer, node) {
    checkLength("node", node.length, 255);
    writer.u8(node.length).latin1(node);
  },
  read: (reader) => reader.latin1(reader.u8()),
};

export const ATTEMPT: Form<Attempt> = members({ node: NODE, boot: INTEGER, number: INTEGER });

export const PARTICIPANTS: Form<readonly PartitionId[]> = list("participants", U16, 0xffff, U32);

const PART: Form<TxnCommand> = {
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
  if (maySpan(txn)) return;
  throw new CodecError(
    "Cannot prepare transaction: it uses a range, a stamped key, a move or a lease, which work only within one partition",
  );
}

const USAGE: Form<TxnUsage> = members({ workSizeBytes: U32, answerSizeBytes: U32 });

/** Optional last field of a `prepare`. Entries below feature level `BindingVotes` end before it. */
const ALLOWANCE: Form<TxnUsage | undefined> = {
  write: (writer, allowance) => allowance && USAGE.write(writer, allowance),
  read: (reader) => reader.remaining === 0 ? undefined : USAGE.read(reader),
};

export const prepare: Form<PrepareCommand> = members({
  kind: constant("prepare"),
  attempt: ATTEMPT,
  participants: PARTICIPANTS,
  txn: PART,
  allowance: ALLOWANCE,
});
export const settle: Form<SettleCommand> = members({
  kind: constant("settle"),
  attempt: ATTEMPT,
  commits: BOOLEAN,
});
export const ask: Form<AskCommand> = members({ kind: constant("ask"), attempt: ATTEMPT });
export const forget: Form<ForgetCommand> = members({
  kind: constant("forget"),
  attempts: list("attempts", U16, FORGOTTEN_TOGETHER_MAX, ATTEMPT),
});
export const abandon: Form<AbandonCommand> = members({
  kind: constant("abandon"),
  partition: U32,
});
