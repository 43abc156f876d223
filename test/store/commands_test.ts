// Example-based tests of extended transactions: limits, rollback, replay and snapshots.
// `model_long_test.ts` checks the individual operations against a reference model.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../src/base/codec.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { TXN_ENTRY_COMPARES_MAX, TXN_ENTRY_OPERATIONS_MAX } from "../../src/base/limits.ts";
import { txnLimits } from "../../src/store/commands/limits.ts";
import {
  encodeEnvelope,
  plainValue,
  type TxnCommand,
  type TxnOperation,
} from "../../src/store/mod.ts";
import { largeTest } from "../support/scale.ts";
import { bareKey, Driver, inSession, put } from "./support.ts";
import { scanStore } from "./scan.ts";

const contentType = "text/plain";

function txn(then: readonly TxnOperation[], extra: Partial<TxnCommand> = {}): TxnCommand {
  return { kind: "txn", compares: [], then, else: [], ...extra };
}

function increment(key: string, amount = 1n): TxnOperation {
  return { kind: "increment", key, amount, contentType };
}

function append(key: string, bytes: Uint8Array): TxnOperation {
  return { kind: "append", key, bytes, contentType };
}

function textOf(driver: Driver, key: string): string | undefined {
  const record = driver.store.get(key);
  return record && plainValue(record.value);
}

Deno.test("the cached result of 1,000 operations survives a snapshot and is replayed", () => {
  const driver = new Driver();
  const command = txn(Array.from({ length: 1000 }, (_, i) => increment(`n${i % 10}`)));
  const first = driver.apply(command, 5, inSession(1, 1));
  assert(first.result.kind === "txn" && first.result.results.length === 1000);
  assertEquals(first.result.results.at(-1), { kind: "number", value: "100", revision: 1 });
  const hash = driver.hash();
  driver.reload();
  assertEquals(driver.hash(), hash);
  assertEquals(driver.apply(command, 5, inSession(1, 1)), { ...first, replayed: true });
  assertEquals(textOf(driver, "n0"), "100");
});

largeTest("encoding rejects a transaction with too many operations or comparisons", () => {
  const encode = (command: TxnCommand) => () => encodeEnvelope({ timeMs: 0, command });
  const many = (length: number) => Array.from({ length }, () => increment("n"));
  encode(txn(many(TXN_ENTRY_OPERATIONS_MAX), { else: many(TXN_ENTRY_OPERATIONS_MAX) }))();
  const beyond = TXN_ENTRY_OPERATIONS_MAX + 1;
  assertThrows(encode(txn(many(beyond))), CodecError, `then of length ${beyond}`);
  const compares = (length: number) =>
    Array.from({ length }, () => ({ target: "exists", key: "n", exists: true }) as const);
  encode(txn(many(1), { compares: compares(TXN_ENTRY_COMPARES_MAX) }))();
  const more = compares(TXN_ENTRY_COMPARES_MAX + 1);
  assertThrows(
    encode(txn(many(1), { compares: more })),
    CodecError,
    `compares of length ${more.length}`,
  );
});

Deno.test("a failed operation rolls back the transaction, or only reports its error with `continue`", () => {
  const driver = new Driver();
  driver.put("word", "one");
  const before = [...scanStore(driver.store)];
  const operations = [increment("n"), increment("word"), increment("n")];
  const undone = driver.apply(txn(operations));
  assertEquals(undone.result, { kind: "txn-failed", operation: 1, error: "not-a-number" });
  assertEquals([...scanStore(driver.store)], before);
  assertEquals(driver.lastEvents(), []);
  const { result } = driver.apply(txn(operations, { onFailure: "continue" }));
  assert(result.kind === "txn");
  assertEquals(result.results, [
    { kind: "number", value: "1", revision: 3 },
    { kind: "failed", error: "not-a-number" },
    { kind: "number", value: "2", revision: 3 },
  ]);
  assertEquals(driver.lastEvents(), ["put n", "put n"]);
});

Deno.test("a transaction that exceeds a limit in its entry changes nothing, even with `continue`", () => {
  const limits = txnLimits(100);
  const check = (then: TxnOperation[], own: Partial<typeof limits>, expected: string) => {
    const driver = new Driver();
    for (const key of ["a", "b", "c"]) driver.put(key, "0123456789");
    const command = txn([increment("n"), ...then], {
      onFailure: "continue",
      limits: { ...limits, ...own },
    });
    const { result } = driver.apply(command);
    assertEquals(result.kind, expected);
    assertEquals(driver.store.get("n") === undefined, expected !== "txn");
  };
  const range: TxnOperation = { kind: "deleteRange", start: "a", end: "d" };
  check([range], { rangeKeysMax: 3 }, "txn");
  check([range], { rangeKeysMax: 2 }, "range-too-large");
  const appended = [append("a", new Uint8Array(5)), append("a", new Uint8Array(5))];
  // The first append reads 10 bytes and writes 15. The second reads 15 and writes 20.
  check(appended, { workSizeBytesMax: 60 }, "txn");
  check(appended, { workSizeBytesMax: 59 }, "txn-too-large");
  const got: TxnOperation[] = [{ kind: "get", key: "a" }, { kind: "get", key: "b" }];
  check(got, { answerSizeBytesMax: 1000 }, "txn");
  check(got, { answerSizeBytesMax: 500 }, "txn-too-large");
});

Deno.test("comparisons count against a transaction's work limit", () => {
  const driver = new Driver();
  driver.put("a", "0123456789");
  const compares = [{ target: "value", key: "a", operator: "<", value: utf8Bytes("1") }] as const;
  const run = (workSizeBytesMax: number) =>
    driver.apply(txn([increment("n")], {
      compares,
      limits: { ...txnLimits(), workSizeBytesMax },
    })).result.kind;
  assertEquals([run(9), run(10)], ["txn-too-large", "txn"]);
});

Deno.test("append and splice cannot grow a value beyond the limit in the entry", () => {
  const driver = new Driver();
  const limits = txnLimits(10);
  const run = (operation: TxnOperation) =>
    driver.apply(txn([operation], { limits, onFailure: "continue" })).result;
  const lengthOf = (operation: TxnOperation) => {
    const result = run(operation);
    assert(result.kind === "txn");
    const [one] = result.results;
    return one.kind === "length" ? one.length : one.kind === "failed" ? one.error : one.kind;
  };
  assertEquals(lengthOf(append("a", new Uint8Array(10))), 10);
  assertEquals(lengthOf(append("a", new Uint8Array(1))), "value-too-large");
  const splice = (offset: number): TxnOperation => ({
    kind: "splice",
    key: "b",
    offset,
    bytes: Uint8Array.of(65),
    contentType,
  });
  assertEquals(lengthOf(splice(4_294_967_295)), "value-too-large");
  assertEquals(lengthOf(splice(3)), 4);
  assertEquals(textOf(driver, "b"), "\0\0\0A");
});

Deno.test("a replay returns the previous records that were cached, and keeps the revision of the rest", () => {
  const driver = new Driver();
  driver.put("short", "s");
  driver.put("long", "l".repeat(5000));
  const take = (key: string): TxnOperation => ({ kind: "delete", key, previous: true });
  const command = txn([take("short"), take("long"), take("none"), { kind: "get", key: "short" }]);
  const run = () => {
    const { result, replayed } = driver.apply(command, 0, bareKey("k"));
    assert(result.kind === "txn");
    const held = result.results.map((one) => {
      const { revision, record } = one.kind === "get"
        ? one
        : one.kind === "delete" && one.previous!
        ? one.previous
        : { revision: -1 };
      return [revision, record && plainValue(record.value).length];
    });
    return { replayed, held };
  };
  const nothing = [0, undefined];
  assertEquals(run(), { replayed: false, held: [[1, 1], [2, 5000], nothing, nothing] });
  const replay = { replayed: true, held: [[1, 1], [2, undefined], nothing, nothing] };
  assertEquals(run(), replay);
  driver.reload();
  assertEquals(run(), replay);
});

Deno.test("operations keep a key's expiry unless they specify a new one", () => {
  const driver = new Driver();
  driver.put("n", "5", { ttlMs: 100 });
  const expiry = () => driver.store.get("n")?.expiresAtMs;
  driver.apply(txn([increment("n")]), 10);
  assertEquals([textOf(driver, "n"), expiry()], ["6", 100]);
  driver.apply(txn([{ ...increment("n"), expiry: { kind: "after", ttlMs: 100 } } as TxnOperation]));
  assertEquals(expiry(), 110);
  driver.apply(txn([{ kind: "touch", key: "n", expiry: { kind: "at", timeMs: 10 } }]));
  assertEquals([driver.store.get("n"), driver.lastEvents()], [undefined, ["expire n"]]);
});

Deno.test("a transaction that fits format 1 is encoded in format 1", () => {
  const plain = txn([{ kind: "get", key: "a" }], { onFailure: "continue", limits: txnLimits() });
  assertEquals(encodeEnvelope({ timeMs: 0, command: plain })[0], 1);
  assertEquals(encodeEnvelope({ timeMs: 0, command: txn([increment("a")]) })[0], 3);
  assertEquals(encodeEnvelope({ timeMs: 0, command: put("a") })[0], 1);
});

Deno.test("a stamped key contains its commit's revision, and requires a hash tag", () => {
  const driver = new Driver();
  driver.advance(0);
  const stamped = (prefix: string): TxnOperation => ({
    kind: "putStamped",
    prefix,
    suffix: "!",
    value: utf8Bytes("v"),
    contentType,
  });
  const { result } = driver.apply(txn([stamped("{log}")]));
  const key = "{log}0000000000000002!";
  assert(result.kind === "txn");
  assertEquals(result.results, [{ kind: "put", created: true, revision: 2, key }]);
  assertEquals(textOf(driver, key), "v");
  assertThrows(() => driver.apply(txn([stamped("log")])), CodecError, "{tag}");
});
