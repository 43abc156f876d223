// Tests the codecs for the two-phase commit commands.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { txnLimits } from "../../../src/store/commands/limits.ts";
import { writeExtendedTxn } from "../../../src/store/commands/txn_codec.ts";
import { ask, ATTEMPT, PARTICIPANTS, prepare, settle } from "../../../src/store/txn/codec.ts";
import {
  ALLOWANCE,
  attemptOf,
  encoded,
  existsIs,
  getOf,
  moveOf,
  prepareOf,
  readerOf,
  roundTrip,
  settleOf,
  txn,
} from "../builders.ts";
import { bareKey } from "../support.ts";

const copied = (codec, command) => roundTrip(codec.write, codec.read, command);
const layoutOf = (codec, command) => encoded((writer) => codec.write(writer, command));
const part = txn([getOf("a")], [existsIs("b")], { onFailure: "undo" });
const member = { idempotency: undefined, compareCount: 1, operationCount: 1, continues: false };
const PREFIX = { target: "prefix", key: "{a}", exists: true };
const ticketed = prepareOf(1, part, { allowance: ALLOWANCE, ticket: 7 });
const batch = (fields) => ({ ...ticketed, members: [{ ...member, ...fields }] });

Deno.test("a prepare survives encoding with each of its optional fields", () => {
  const commands = [
    prepareOf(1, part, { allowance: undefined }),
    prepareOf(1, part),
    prepareOf(1, { ...part, then: [moveOf("a", "b")] }),
    ticketed,
    batch({ idempotency: bareKey("k") }),
    batch({ continues: true }),
    batch({ refusal: "fails" }),
    batch({ refusal: "passes" }),
  ];
  for (const command of commands) assertEquals(copied(prepare, command), command);
});

Deno.test("an inconsistent prepare cannot be encoded", () => {
  const rows = [
    [{ ...batch(), ticket: undefined }, "members need a ticket"],
    [{ ...ticketed, allowance: undefined }, "members need a ticket"],
    [{ ...ticketed, txn: txn([]), members: [] }, "do not add up"],
    [{ ...batch(), txn: { ...part, else: [getOf("c")] } }, "do not add up"],
    [batch({ compareCount: 0 }), "do not add up"],
    [batch({ operationCount: 2 }), "do not add up"],
    [batch({ continues: true, refusal: "fails" }), "must not continue"],
    [prepareOf(1, txn([], [PREFIX])), "within one partition"],
    [{ ...ticketed, attempt: { ...attemptOf(1), node: "n".repeat(256) } }, "node of length 256"],
  ];
  for (const [command, text] of rows) {
    assertThrows(() => layoutOf(prepare, command), CodecError, text);
  }
});

Deno.test("an inconsistent prepare cannot be decoded", () => {
  const read = (layout) => () => prepare.read(readerOf(layout));
  const layout = layoutOf(prepare, batch());
  assertThrows(read(layout.with(-1, 4)), CodecError, "mode is unknown");
  assertThrows(read(layout.with(-2, 2)), CodecError, "do not add up");
  const local = encoded((writer) => {
    ATTEMPT.write(writer, attemptOf(1));
    PARTICIPANTS.write(writer, [1]);
    writeExtendedTxn(writer, txn([], [PREFIX]), txnLimits());
  });
  assertThrows(read(local), CodecError, "within one partition");
});

Deno.test("the fence fields of a settle and a query are stored only if they are set", () => {
  const query = { kind: "ask", attempt: attemptOf(1) };
  for (const command of [query, { ...query, lost: [2] }]) {
    assertEquals(copied(ask, command), command);
  }
  for (const command of [settleOf(1, false), { ...settleOf(1), overridesFence: true }]) {
    assertEquals(copied(settle, command), command);
  }
  const unset = [...layoutOf(settle, settleOf(1)), 0];
  assertThrows(() => settle.read(readerOf(unset)), CodecError, "present but not set");
});
