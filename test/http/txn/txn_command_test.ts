// Tests the limits of a transaction, and which transactions may span partitions.

import {
  TXN_RANGE_COMPARES_MAX,
  TXN_REQUEST_COMPARES_MAX,
  TXN_SIZE_BYTES_MAX,
  VALUE_SIZE_BYTES_MAX_DEFAULT,
} from "../../../src/base/limits.ts";
import { buildTxnCommand, isCrossPartition } from "../../../src/http/txn/txn_command.ts";
import { assertRows, bytes, createService, rejected } from "../unit_fixtures.ts";

const GET = { op: "get", key: "a" };
const DELETE = { op: "delete", key: "a" };
const EXISTS = { key: "a", exists: true };
const range = (start, end) => ({ start, end, others: false });

const build = (document, service = createService(), steps = undefined) =>
  buildTxnCommand({ if: [], then: [], else: [], ...document }, service, steps);
const isAccepted = async (...given) => (await build(...given)).kind === "txn";

Deno.test("each form of comparison has its own target", () =>
  assertRows(async (compare) => (await build({ if: [compare] })).compares[0], [
    [range("a", "b"), { target: "range", key: "a", end: "b" }],
    [range("a", "a"), rejected("invalid-body", "below its end")],
    [{ prefix: "{t}", exists: false }, { target: "prefix", key: "{t}", exists: false }],
    [{ prefix64: "e3R9", exists: true }, { target: "prefix", key: "{t}", exists: true }],
    [{ key: "a", lease: 7 }, { target: "lease", key: "a", lease: 7 }],
    [
      { key: "a", createRevision: 7, op: "<" },
      { target: "createRevision", key: "a", operator: "<", revision: 7 },
    ],
    [{ key: "a", json: 1 }, { target: "value", key: "a", operator: "=", value: bytes("1") }],
  ]));

Deno.test("keys and ranges have separate limits on their comparisons", () => {
  const tooMany = rejected("invalid-body", "can compare at most");
  return assertRows(
    (keys, ranges) =>
      isAccepted({ if: [...Array(keys).fill(EXISTS), ...Array(ranges).fill(range("a", "b"))] }),
    [
      [TXN_REQUEST_COMPARES_MAX, TXN_RANGE_COMPARES_MAX, true],
      [TXN_REQUEST_COMPARES_MAX + 1, 0, tooMany],
      [0, TXN_RANGE_COMPARES_MAX + 1, tooMany],
    ],
  );
});

Deno.test("`since` and `snapshot` allow only gets, and exclude each other", async () => {
  for (const [name, value] of [["since", {}], ["snapshot", "s"]]) {
    await assertRows((more) => isAccepted({ [name]: value, then: [GET], ...more }), [
      [{}, true],
      ...[{ if: [EXISTS] }, { else: [GET] }, { then: [GET, DELETE] }]
        .map((more) => [more, rejected("invalid-body", `"${name}"`)]),
      [{ since: {}, snapshot: "s" }, rejected("invalid-body", '"snapshot"')],
    ]);
  }
});

Deno.test("the size of a transaction counts its keys, range ends, operands and values", () => {
  const service = createService({ valueSizeBytesMax: TXN_SIZE_BYTES_MAX });
  // Four keys, a range end, an operand and an appended value have one byte each.
  const document = (length) => ({
    if: [range("a", "b"), { key: "a", value: "v" }],
    then: [{ op: "put", key: "a", value: "v".repeat(length), contentType: "a/b" }],
    else: [{ op: "append", key: "a", value: "v" }],
  });
  return assertRows((length) => isAccepted(document(length), service), [
    [TXN_SIZE_BYTES_MAX - 7, true],
    [TXN_SIZE_BYTES_MAX - 6, rejected("value-too-large", "keys and values")],
  ]);
});

Deno.test("16 ordering comparisons are accepted, however large a value may be", () => {
  const tooMany = rejected("value-too-large", "compares too many values");
  const orderings = (count) => Array(count).fill({ key: "a", op: "<", value: "" });
  return assertRows(
    (valueSizeBytesMax, compares) =>
      isAccepted({ if: [EXISTS, ...compares] }, createService({ valueSizeBytesMax })),
    [
      [VALUE_SIZE_BYTES_MAX_DEFAULT, orderings(16), true],
      [VALUE_SIZE_BYTES_MAX_DEFAULT, orderings(17), tooMany],
      [VALUE_SIZE_BYTES_MAX_DEFAULT, [...orderings(16), { key: "a", value: "v" }], tooMany],
      [1024, orderings(100), true],
    ],
  );
});

async function spansTwo(document) {
  const partitionOf = (key) => key === "far" ? 2 : 1;
  return isCrossPartition(await build(document), { partitionOf, dataPartitions: () => [1, 2] });
}

Deno.test("a deleted range spans all partitions unless its keys share a tag", () =>
  assertRows((start, end) => spansTwo({ then: [{ op: "deleteRange", start, end }] }), [
    ["}x{t}a", "}x{t}b", false],
    ["{t}", "{t~", false],
    ["a", "b", true],
    ["{}a", "{}b", true],
    ["{t}a", "{u}a", true],
    ["a{t}", "b{t}", true],
  ]));

Deno.test("a feature that needs one partition is rejected with the way that works", () => {
  const advises = (text) => rejected("cross-partition", text);
  const put = { op: "put", key: "a", value: "" };
  return assertRows((document) => spansTwo({ if: [{ key: "far", exists: true }], ...document }), [
    [{ then: [{ ...put, lease: 7 }] }, true],
    [{ then: [{ ...put, lease: 7 }], onFailure: "continue" }, advises("leave out onFailure")],
    [{ then: [{ ...put, lease: "new" }] }, advises("grant the lease first")],
    [{ then: [{ op: "drop", key: "a", lease: 7 }] }, advises("drop as a transaction of its own")],
    [{ then: [{ op: "move", key: "a", from: "b" }] }, advises("RENAME")],
    [{ then: [{ op: "putStamped", prefix: "{t}", value: "" }] }, advises("tx.enqueue")],
    [{ else: [put] }, advises("a second transaction")],
  ]);
});
