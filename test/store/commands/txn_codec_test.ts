// Tests the codec for extended transactions.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { TXN_ENTRY_COMPARES_MAX, TXN_ENTRY_OPERATIONS_MAX } from "../../../src/base/limits.ts";
import { txnLimits } from "../../../src/store/commands/limits.ts";
import { readExtendedTxn, writeExtendedTxn } from "../../../src/store/commands/txn_codec.ts";
import {
  editOf,
  encoded,
  existsIs,
  getOf,
  readerOf,
  revisionIs,
  roundTrip,
  SET,
  txn,
} from "../builders.ts";

const write = (writer, command) => writeExtendedTxn(writer, command, txnLimits(7));
const copied = (command) => roundTrip(write, readExtendedTxn, command);

Deno.test("the failure mode and the caller survive encoding in every combination", () => {
  const callers = [
    {},
    { caller: { owner: "" } },
    { caller: { owner: "12345678", prefixes: ["a"] } },
  ];
  for (const caller of callers) {
    for (const onFailure of ["undo", "continue"]) {
      const command = txn([getOf("a")], [existsIs("b")], {
        else: [getOf("c")],
        onFailure,
        ...caller,
      });
      assertEquals(copied(command), command);
    }
  }
});

Deno.test("a transaction without limits gets the default limits", () => {
  assertEquals(copied(txn([], [], { limits: undefined })).limits, txnLimits(7));
});

Deno.test("unknown flags are rejected", () => {
  const layout = encoded((writer) => write(writer, txn([]))).with(20, 4);
  assertThrows(() => readExtendedTxn(readerOf(layout)), CodecError, "unknown flags 4");
});

Deno.test("lists that are too long, and a caller without any prefix, cannot be encoded", () => {
  const rows = [
    [{ compares: Array(TXN_ENTRY_COMPARES_MAX + 1) }, "compares of length"],
    [{ then: Array(TXN_ENTRY_OPERATIONS_MAX + 1) }, "then of length"],
    [{ else: Array(TXN_ENTRY_OPERATIONS_MAX + 1) }, "else of length"],
    [{ caller: { owner: "", prefixes: Array(0x10000) } }, "prefixes of length"],
    [{ caller: { owner: "", prefixes: [] } }, "without any prefix"],
  ];
  for (const [fields, message] of rows) {
    assertThrows(() => copied(txn([], [], fields)), CodecError, message);
  }
});

Deno.test("an edit needs an equality comparison of its own key's revision, in `then`", () => {
  const edit = editOf("a", SET, '["x"]');
  const guard = revisionIs("a", 0);
  assertEquals(copied(txn([edit], [guard])).then, [{ ...edit, expiry: { kind: "keep" } }]);
  const unguarded = [
    txn([edit], [revisionIs("b", 0)]),
    txn([edit], [{ ...guard, operator: "<" }]),
    txn([edit], [{ ...guard, target: "createRevision" }]),
    txn([], [guard], { else: [edit] }),
  ];
  for (const command of unguarded) assertThrows(() => copied(command), CodecError, "not compared");
});
