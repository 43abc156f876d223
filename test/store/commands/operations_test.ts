// Tests the queries over commands: required levels, accessed keys and growth.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { Level } from "../../../src/base/levels.ts";
import {
  TXN_COMPARES_MAX,
  TXN_OPERATIONS_MAX,
  TXN_OPERATIONS_MAX_FORMAT_1,
} from "../../../src/base/limits.ts";
import {
  countItems,
  findRoutingKey,
  isExtended,
  listComparedRanges,
  listTxnKeys,
  mayGrow,
  maySpanPartitions,
  readOperation,
  requiredTxnLevel,
  touchedBy,
  writeOperation,
} from "../../../src/store/commands/operations.ts";
import {
  after,
  deleteOf,
  encoded,
  existsIs,
  getOf,
  grantOf,
  incrementOf,
  leasedPut,
  moveOf,
  prepareOf,
  putOf,
  rangeIs,
  readerOf,
  readOf,
  roundTrip,
  spanOf,
  touchOf,
  txn,
  writeOf,
} from "../builders.ts";

const stamped = { ...putOf("unused"), kind: "putStamped", prefix: "{t}", suffix: "s" };
const range = { kind: "deleteRange", start: "a", end: "c" };
const prefixIs = { target: "prefix", key: "p", exists: true };

function assertLevels(rows) {
  assertEquals(rows.map(([command]) => requiredTxnLevel(command)), rows.map(([, level]) => level));
}

Deno.test("each count limit raises the required level only once it is exceeded", () => {
  const compares = (count) => txn([], Array(count).fill(existsIs("a")));
  const gets = (count) => Array(count).fill(getOf("a"));
  assertLevels([
    [compares(TXN_OPERATIONS_MAX_FORMAT_1), Level.First],
    [compares(TXN_OPERATIONS_MAX_FORMAT_1 + 1), Level.ExtendedTxn],
    [compares(TXN_COMPARES_MAX), Level.ExtendedTxn],
    [compares(TXN_COMPARES_MAX + 1), Level.Reservations],
    [txn(gets(TXN_OPERATIONS_MAX)), Level.ExtendedTxn],
    [txn(gets(TXN_OPERATIONS_MAX + 1)), Level.Reservations],
    [txn([], [], { else: gets(TXN_OPERATIONS_MAX + 1) }), Level.Reservations],
  ]);
});

Deno.test("each option of an operation or comparison requires the level that introduced it", () => {
  assertLevels([
    [txn([putOf("a", "v", { ttlMs: 1, previous: false }), deleteOf("a"), range]), Level.First],
    [txn([putOf("a", "v", { expiry: after(1) })]), Level.ExtendedTxn],
    [txn([putOf("a", "v", { only: "absent" })]), Level.ExtendedTxn],
    [txn([putOf("a", "v", { previous: true })]), Level.ExtendedTxn],
    [txn([{ ...deleteOf("a"), previous: true }]), Level.ExtendedTxn],
    [txn([leasedPut("a")]), Level.Leases],
    [txn([], [prefixIs]), Level.Leases],
    [txn([moveOf("a", "b")]), Level.LargeCollections],
    [txn([{ ...deleteOf("a"), isDraining: true }]), Level.Reservations],
    [txn([{ ...deleteOf("a"), isDraining: true, isOutgrowing: true }]), Level.Defaults],
  ]);
  const commands = [putOf("a"), txn([putOf("a")]), txn([incrementOf("a")])];
  assertEquals(commands.map(isExtended), [false, false, true]);
});

Deno.test("the draining mark is the high bit of an operation's code", () => {
  const draining = { ...getOf("a"), isDraining: true };
  assertEquals(encoded((writer) => writeOperation(writer, draining)), [0x80, 0, 1, 97]);
  for (const operation of [draining, { ...draining, isOutgrowing: true }, getOf("a")]) {
    assertEquals(roundTrip(writeOperation, readOperation, operation), operation);
  }
  assertThrows(() => readOperation(readerOf([0x7f])), CodecError, "unknown operation");
});

Deno.test("a transaction's keys and accesses are listed in request order", () => {
  const command = txn(
    [getOf("g"), range, stamped, grantOf("l", 1)],
    [existsIs("e"), rangeIs("r", "s"), prefixIs],
    { else: [moveOf("from", "to")] },
  );
  assertEquals(listTxnKeys(command), ["e", "r", "p", "g", "a", "{t}", "l", "to", "from"]);
  assertEquals(touchedBy(command), [
    readOf("e"),
    spanOf("r", "s"),
    spanOf("p", "q"),
    readOf("g"),
    spanOf("a", "c", true),
    spanOf("{t}", "{t~", true),
    writeOf("to"),
    writeOf("from"),
  ]);
  assertEquals([countItems(command), listComparedRanges(command)], [8, [{ start: "r", end: "s" }]]);
});

Deno.test("a command is routed by the first key that it names", () => {
  const commands = [
    putOf("a"),
    txn([getOf("b")], [existsIs("c")]),
    txn([stamped], [], { else: [getOf("d")] }),
    txn([], [], { else: [getOf("d")] }),
    txn([]),
    { kind: "time" },
  ];
  assertEquals(commands.map(findRoutingKey), ["a", "c", "{t}", "d", undefined, undefined]);
});

Deno.test("prefixes, stamps, moves and new leases keep a transaction in one partition", () => {
  assert(maySpanPartitions(txn([putOf("a", "v", { expiry: after(1) })], [rangeIs("a", "b")])));
  assert(maySpanPartitions(txn([range, leasedPut("a", 7)])));
  assert(!maySpanPartitions(txn([], [prefixIs])));
  for (const operation of [stamped, moveOf("a", "b"), grantOf("l", 1), leasedPut("a")]) {
    assert(!maySpanPartitions(txn([], [], { else: [operation] })), operation.kind);
  }
});

Deno.test("only commands that may store a value count as growth", () => {
  const growing = [putOf("a"), txn([], [], { else: [stamped] }), prepareOf(1, txn([putOf("a")]))];
  const others = [deleteOf("a"), txn([touchOf("a"), range]), prepareOf(1, txn([deleteOf("a")]))];
  assertEquals([growing.every(mayGrow), others.some(mayGrow)], [true, false]);
});
