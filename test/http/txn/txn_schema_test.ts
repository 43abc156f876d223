// Tests when and how a transaction is validated in time slices.

import { TXN_REQUEST_OPERATIONS_MAX, TXN_VALIDATED_AT_ONCE_MAX } from "../../../src/base/limits.ts";
import { isLongTxn, parseLongTxn } from "../../../src/http/txn/txn_schema.ts";
import { assertRows, createSlices, rejected } from "../unit_fixtures.ts";

const gets = (length) => Array(length).fill({ op: "get", key: "a" });

Deno.test("a transaction is long by the elements of all of its arrays", () =>
  assertRows(isLongTxn, [
    [{ then: gets(TXN_VALIDATED_AT_ONCE_MAX) }, false],
    [{ if: gets(1), reserve: gets(1), else: gets(TXN_VALIDATED_AT_ONCE_MAX - 1) }, true],
    [{ then: "x".repeat(99) }, false],
    [null, false],
  ]));

Deno.test("a long transaction is rejected with the path of its first fault", () =>
  assertRows(async (body) => {
    const steps = createSlices(false);
    return [(await parseLongTxn(body, steps)).then.length, steps.rests];
  }, [
    [{ then: gets(TXN_REQUEST_OPERATIONS_MAX) }, [TXN_REQUEST_OPERATIONS_MAX, 0]],
    [
      { then: gets(TXN_REQUEST_OPERATIONS_MAX + 1) },
      rejected("invalid-body", "then: A transaction may have 1,000"),
    ],
    [{ else: [...gets(1), { op: "get", key: 7 }] }, rejected("invalid-body", "else.1.key: ")],
    [{ then: gets(1), if: 7 }, rejected("invalid-body", "if: ")],
  ]));
