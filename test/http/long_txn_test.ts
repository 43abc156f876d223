// Tests of transactions at the limits of `POST /txn`.

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  ENTRY_SIZE_BYTES_MAX,
  TXN_RANGE_COMPARES_MAX,
  TXN_REQUEST_COMPARES_MAX,
  TXN_REQUEST_OPERATIONS_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../src/base/limits.ts";
import { RequestError } from "../../src/http/problem.ts";
import { buildTxnCommand } from "../../src/http/txn/txn_command.ts";
import { parseLongTxn, TxnSchema } from "../../src/http/txn/txn_schema.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import { times } from "../support/arrays.ts";

const NO_PAUSES = { isOver: false };

Deno.test("the largest transaction with the most comparisons fits into a log entry", async () => {
  const contentType = `a/${"b".repeat(253)}`;
  const put = (value) => ({ op: "put", key: "k", value, contentType, ttl: 1 });
  const document = (valueBytes) => ({
    if: [
      ...times(TXN_REQUEST_COMPARES_MAX, () => ({ key: "k", revision: 1 })),
      ...times(TXN_RANGE_COMPARES_MAX, () => ({ start: "a", end: "b", others: false })),
    ],
    then: times(TXN_REQUEST_OPERATIONS_MAX, () => put("v".repeat(valueBytes))),
    else: times(TXN_REQUEST_OPERATIONS_MAX, () => put("")),
  });
  const build = (valueBytes) =>
    buildTxnCommand(document(valueBytes), { valueSizeBytesMax: 1 << 20 });
  const keysBytes = TXN_REQUEST_COMPARES_MAX +
    2 * (TXN_RANGE_COMPARES_MAX + TXN_REQUEST_OPERATIONS_MAX);
  const largest = Math.floor((TXN_SIZE_BYTES_MAX - keysBytes) / TXN_REQUEST_OPERATIONS_MAX);
  await assertRejects(() => build(largest + 1), RequestError, "exceed the limit");
  const { length } = encodeEnvelope({ timeMs: 0, command: await build(largest) });
  assert(length > TXN_SIZE_BYTES_MAX && length < ENTRY_SIZE_BYTES_MAX, `${length} bytes`);
});

Deno.test("validation in time slices agrees with the schema, and pauses between elements", async () => {
  const body = {
    if: [
      { key: "a", revision: 1 },
      { key: "a", lease: 2 },
      { start: "a", end: "b", others: false },
    ],
    then: [{ op: "get", key: "a" }],
    onFailure: "continue",
  };
  let pauses = 0;
  const steps = { isOver: true, rest: () => pauses++ };
  assertEquals([await parseLongTxn(body, steps), pauses], [TxnSchema.parse(body), 4]);
  assertEquals(await parseLongTxn({}, steps), { if: [], then: [], else: [] });
  const invalid = [
    [{ ...body, if: [...body.if, { typo: 1 }] }, "if.3"],
    [{ ...body, else: "x" }, "else"],
    [{ ...body, typo: [] }, "typo"],
    [{ then: times(TXN_REQUEST_OPERATIONS_MAX + 1, () => body.then[0]) }, "1,000 operations"],
  ];
  for (const [one, message] of invalid) {
    assertEquals(TxnSchema.safeParse(one).success, false);
    await assertRejects(() => parseLongTxn(one, NO_PAUSES), RequestError, message);
  }
});
