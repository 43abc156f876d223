// Fast-check generators for extended transactions. Every field is set, as the decoder returns it.

import * as fc from "fast-check";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { isExtended } from "../../src/store/commands/operations.ts";
import { txnLimits } from "../../src/store/commands/limits.ts";
import type { CommandValue, Expiry, TxnCommand, TxnOperation } from "../../src/store/mod.ts";

const INT64_MAX = 2n ** 63n - 1n;

const int64 = fc.oneof(
  fc.bigInt(-9n, 9n),
  fc.bigInt(-INT64_MAX - 1n, INT64_MAX),
  fc.constantFrom(-INT64_MAX - 1n, INT64_MAX),
);
const uint64 = fc.oneof(fc.bigInt(0n, 9n), fc.bigInt(0n, 2n ** 64n - 1n));

/** Values that are valid operands for the numeric operations, and some near misses. */
const usable: fc.Arbitrary<Uint8Array> = fc.oneof(
  int64.map((number) => utf8Bytes(String(number))),
  fc.constantFrom("", "-0", "07", "1.5", " 1", "9223372036854775808").map(utf8Bytes),
  fc.uint8Array({ minLength: 8, maxLength: 8 }),
);

function either<T>(...values: T[]): fc.Arbitrary<T> {
  return fc.constantFrom(...values);
}

export interface TxnWords {
  readonly key: fc.Arbitrary<string>;
  readonly value: fc.Arbitrary<CommandValue>;
  readonly contentType: fc.Arbitrary<string>;
  readonly ttlMs: fc.Arbitrary<number>;
  readonly timeMs: fc.Arbitrary<number>;
}

export function extendedOperation(words: TxnWords): fc.Arbitrary<TxnOperation> {
  const { key, contentType } = words;
  const value = fc.oneof(words.value, usable);
  // Lease 0 is the lease that the transaction itself grants.
  const lease = fc.oneof(fc.constant(0), fc.nat(30));
  const expiry = fc.oneof<fc.Arbitrary<Expiry>[]>(
    fc.record({ kind: either("keep" as const, "none" as const) }),
    fc.record({ kind: fc.constant("after" as const), ttlMs: words.ttlMs }),
    fc.record({ kind: fc.constant("at" as const), timeMs: words.timeMs }),
    fc.record({ kind: fc.constant("lease" as const), lease }),
  );
  const bounds = fc.tuple(int64, int64)
    .map(([a, b]) => a <= b ? { min: a, max: b } : { min: b, max: a });
  const kind = <K extends string>(name: K) => fc.constant(name);
  const bytes = fc.uint8Array({ maxLength: 5 });
  return fc.oneof<fc.Arbitrary<TxnOperation>[]>(
    fc.record({ kind: kind("get"), key }),
    fc.record({
      kind: kind("put"),
      key,
      value,
      contentType,
      expiry,
      only: either(undefined, "present" as const, "absent" as const),
      previous: fc.boolean(),
    }),
    fc.record({ kind: kind("delete"), key, previous: fc.boolean() }),
    fc.record({ kind: kind("deleteRange"), start: key, end: key }),
    fc.record({
      kind: kind("putStamped"),
      prefix: either("{t}", "{t}a"),
      suffix: either("", "z"),
      value,
      contentType,
      expiry,
    }),
    fc.tuple(
      fc.record({
        kind: kind("increment"),
        key,
        amount: int64,
        initial: int64,
        beyond: either("fail" as const, "clamp" as const, "wrap" as const),
        expiry,
        contentType,
      }),
      fc.oneof(bounds, fc.constant({ min: -INT64_MAX - 1n, max: INT64_MAX })),
    ).map(([increment, bounds]) => ({ ...increment, ...bounds })),
    fc.record({
      kind: either("sum" as const, "min" as const, "max" as const),
      key,
      operand: uint64,
      contentType,
      expiry,
    }),
    fc.record({ kind: kind("append"), key, bytes, contentType, expiry }),
    fc.record({ kind: kind("splice"), key, offset: fc.nat(9), bytes, contentType, expiry }),
    fc.record({
      kind: kind("touch"),
      key,
      expiry,
      has: either(undefined, "expiry" as const, "no-expiry" as const),
      only: either(undefined, "later" as const, "earlier" as const),
    }),
    fc.record({ kind: kind("grant"), key, ttlMs: words.ttlMs }),
    fc.record({ kind: either("renew" as const, "drop" as const), key, lease }),
  );
}

export function extendedTxn(
  words: TxnWords,
  compares: fc.Arbitrary<TxnCommand["compares"]>,
): fc.Arbitrary<TxnCommand> {
  const operations = fc.array(extendedOperation(words), { maxLength: 8 });
  return fc.record({
    kind: fc.constant("txn" as const),
    compares,
    then: operations,
    else: operations,
    onFailure: either("undo" as const, "continue" as const),
    limits: fc.constant(txnLimits()),
  }).filter(isExtended);
}
