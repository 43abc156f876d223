// Codecs for the two-phase commit commands, and for the fields that snapshots store about them.
// Fields are encoded in the order in which they are listed, and numbers as in `envelope.ts`.

import { CodecError } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import { TXN_FORGET_BATCH_MAX } from "../../base/limits.ts";
import { txnLimits } from "../commands/limits.ts";
import { findLocalFeature } from "../commands/operations.ts";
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
import {
  idempotencyKindOf,
  readIdempotency,
  writeIdempotency,
} from "../entries/idempotency_codec.ts";
import type {
  AbandonCommand,
  BatchMember,
  ForgetCommand,
  Idempotency,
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
  // The keys of a move are both locked. Its sender checks that they share a partition.
  const local = findLocalFeature({ ...txn, then: txn.then.filter(({ kind }) => kind !== "move") });
  if (local === undefined) return;
  throw new CodecError(`Cannot prepare transaction: "${local}" works only within one partition`);
}

const USAGE: Codec<TxnUsage> = fields({ workSizeBytes: U32, answerSizeBytes: U32 });

/** Optional field of a `prepare`. Entries below feature level `BindingVotes` end before it. */
const ALLOWANCE: Codec<TxnUsage | undefined> = {
  write: (writer, allowance) => allowance && USAGE.write(writer, allowance),
  read: (reader) => reader.remaining === 0 ? undefined : USAGE.read(reader),
};

const SINGLE: Codec<PrepareCommand> = fields<Omit<PrepareCommand, "ticket" | "members">>({
  kind: constant("prepare"),
  attempt: ATTEMPT,
  participants: PARTICIPANTS,
  txn: PART,
  allowance: ALLOWANCE,
});

/** Layout: u8 kind, as in an envelope's header | identity, if there is one */
const IDEMPOTENCY: Codec<Idempotency | undefined> = {
  write(writer, idempotency) {
    writer.u8(idempotencyKindOf(idempotency));
    if (idempotency !== undefined) writeIdempotency(writer, idempotency);
  },
  read: (reader) => readIdempotency(reader, reader.u8()),
};

const MEMBER_HEAD = fields<Omit<BatchMember, "continues" | "refusal">>({
  idempotency: IDEMPOTENCY,
  compareCount: U16,
  operationCount: U16,
});

/** The values of a member's last byte. A member that continues after failures is never refused. */
const MEMBER_MODES: readonly Pick<BatchMember, "continues" | "refusal">[] = [
  { continues: false },
  { continues: true },
  { continues: false, refusal: "fails" },
  { continues: false, refusal: "passes" },
];

const MEMBERS = list<BatchMember>("members", U16, 0xffff, {
  write(writer, member) {
    MEMBER_HEAD.write(writer, member);
    const mode = MEMBER_MODES.findIndex(({ continues, refusal }) =>
      continues === member.continues && refusal === member.refusal
    );
    if (mode < 0) throw new CodecError("Cannot prepare batch: a refused member must not continue");
    writer.u8(mode);
  },
  read(reader) {
    const head = MEMBER_HEAD.read(reader);
    const mode = MEMBER_MODES.at(reader.u8());
    if (mode === undefined) throw new CodecError("Cannot read batch: a member's mode is unknown");
    return { ...head, ...mode };
  },
});

function checkMembers({ txn, members }: PrepareCommand): void {
  if (members === undefined) return;
  const sum = (name: "compareCount" | "operationCount") =>
    members.reduce((count, member) => count + member[name], 0);
  const addsUp = members.length > 0 && txn.else.length === 0 &&
    sum("compareCount") === txn.compares.length && sum("operationCount") === txn.then.length;
  if (!addsUp) throw new CodecError("Cannot prepare batch: its members do not add up to its part");
}

/** Layout: the fields of `SINGLE` | ticket, if any | members, if it is a batch */
export const prepare: Codec<PrepareCommand> = {
  write(writer, command) {
    const { allowance, ticket, members } = command;
    if (ticket === undefined ? members !== undefined : allowance === undefined) {
      throw new CodecError("Cannot prepare: members need a ticket, and a ticket an allowance");
    }
    checkMembers(command);
    SINGLE.write(writer, command);
    if (ticket !== undefined) INTEGER.write(writer, ticket);
    if (members !== undefined) MEMBERS.write(writer, members);
  },
  read(reader) {
    const single = SINGLE.read(reader);
    if (reader.remaining === 0) return single;
    const ticket = INTEGER.read(reader);
    if (reader.remaining === 0) return { ...single, ticket };
    const batch = { ...single, ticket, members: MEMBERS.read(reader) };
    checkMembers(batch);
    return batch;
  },
};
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
