// Tests the read-modify-write operations at their bounds.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../../src/base/codec.ts";
import { BYTES_TYPE, REDIS_TEXT_TYPE, TEXT_TYPE } from "../../../../src/base/content_type.ts";
import { Level } from "../../../../src/base/levels.ts";
import { INT64_MIN, UINT64_MAX } from "../../../../src/store/commands/numbers.ts";
import { readOperation, writeOperation } from "../../../../src/store/commands/operations.ts";
import {
  appendOf,
  editOf,
  incrementOf,
  operate,
  roundTrip,
  run,
  SET,
  TEXT,
} from "../../builders.ts";
import { Driver } from "../../support.ts";

const copied = (operation) => roundTrip(writeOperation, readOperation, operation);
const sumOf = (key, operand, kind = "sum") => ({ kind, key, operand, contentType: TEXT });
const spliceOf = (key, offset, text) => ({ ...appendOf(key, text), kind: "splice", offset });
const failure = (error) => ({ kind: "failed", error });

Deno.test("an increment may reach its bounds, and fails, clamps or wraps beyond them", () => {
  const add = (amount, beyond) => {
    const operation = incrementOf("n", { initial: 3n, amount, min: 1n, max: 5n, beyond });
    const result = operate(new Driver(), operation);
    return result.value ?? result.error;
  };
  const amounts = [-3n, -2n, 2n, 3n];
  assertEquals(amounts.map((one) => add(one, "fail")), ["out-of-range", "1", "5", "out-of-range"]);
  assertEquals(amounts.map((one) => add(one, "clamp")), ["1", "1", "5", "5"]);
  assertEquals(amounts.map((one) => add(one, "wrap")), ["5", "1", "5", "1"]);
});

Deno.test("the longest integer can be incremented", () => {
  const driver = new Driver();
  driver.put("n", `${INT64_MIN}`);
  assertEquals(operate(driver, incrementOf("n")).value, `${INT64_MIN + 1n}`);
});

Deno.test("from level Tiering, an increment reports that it met an inline collection", () => {
  const increment = (level, contentType) => {
    const driver = new Driver(level);
    driver.put("n", "[]", { contentType });
    return operate(driver, incrementOf("n"));
  };
  assertEquals(increment(Level.Tiering, SET), { ...failure("not-a-number"), isCollection: true });
  assertEquals(increment(Level.Tiering, TEXT), failure("not-a-number"));
  assertEquals(increment(Level.Tiering - 1, SET), failure("not-a-number"));
});

Deno.test("unsigned operations need 8 bytes of their own content type", () => {
  const driver = new Driver();
  driver.put("short", "1234567");
  driver.put("other", "12345678", { contentType: "other" });
  for (const key of ["short", "other"]) {
    assertEquals(operate(driver, sumOf(key, 1n)), failure("wrong-type"));
  }
  const steps = [
    [UINT64_MAX, "sum"],
    [6n, "sum"],
    [7n, "min"],
    [4n, "min"],
    [3n, "max"],
    [9n, "max"],
  ];
  const values = steps.map((step) => operate(driver, sumOf("n", ...step)).value);
  assertEquals(values, [`${UINT64_MAX}`, "5", "5", "4", "4", "9"]);
});

Deno.test("every computation on a large collection fails with long-value", () => {
  const driver = new Driver(Level.LargeCollections);
  run(driver, [editOf("a", SET, '["x"]')]);
  const operations = [incrementOf("a"), sumOf("a", 1n), appendOf("a", "x"), spliceOf("a", 0, "")];
  for (const one of operations) assertEquals(operate(driver, one), failure("long-value"));
});

Deno.test("an empty splice reports the length and writes nothing", () => {
  const driver = new Driver();
  driver.put("a", "abc");
  assertEquals(operate(driver, spliceOf("a", 9, "")), { kind: "length", length: 3, revision: 1 });
  assertEquals(operate(driver, spliceOf("b", 9, "")), { kind: "length", length: 0, revision: 0 });
  assertEquals(driver.store.size, 1);
});

function editJson(level, value, operation, contentType = "application/json") {
  const driver = new Driver(level);
  driver.put("a", value, { contentType });
  operate(driver, operation);
  return operate(driver, { kind: "get", key: "a" }).record.contentType;
}

Deno.test("a value keeps its JSON type only while it is JSON", () => {
  const invalidUtf8 = { ...spliceOf("a", 1, ""), bytes: Uint8Array.of(0xff) };
  const rows = [
    ["[1]", spliceOf("a", 2, ",2]"), "application/json"],
    ["1", appendOf("a", "2"), "application/json"],
    ["1", appendOf("a", '},{"key":"forged","value":1'), TEXT_TYPE],
    ["[1]", spliceOf("a", 9, " "), TEXT_TYPE],
    ["[1]x", appendOf("a", ""), TEXT_TYPE],
    ['"x"', invalidUtf8, BYTES_TYPE],
    ["1", { ...appendOf("a", "x"), contentType: REDIS_TEXT_TYPE }, TEXT_TYPE],
  ];
  for (const [value, operation, expected] of rows) {
    assertEquals(editJson(Level.Events, value, operation), expected, value);
  }
  assertEquals(editJson(Level.Events, "[]", appendOf("a", "x"), SET), TEXT_TYPE);
  assertEquals(editJson(Level.Events, "1", appendOf("a", "x"), "text/csv"), "text/csv");
});

Deno.test("JSON may be invalid between the operations of one transaction", () => {
  const findType = (...between) => {
    const driver = new Driver(Level.Events);
    driver.put("a", "[1]", { contentType: "application/json" });
    run(driver, [spliceOf("a", 2, ","), ...between, appendOf("a", "2]")]);
    return operate(driver, { kind: "get", key: "a" }).record.contentType;
  };
  assertEquals(findType(), "application/json");
  const value = new TextEncoder().encode("[1,");
  assertEquals(findType({ kind: "put", key: "a", value, contentType: TEXT }), TEXT);
});

Deno.test("an earlier level's log replays with the JSON type that it kept", () => {
  assertEquals(editJson(Level.Distance, "1", appendOf("a", "x")), "application/json");
});

Deno.test("bounds, operands and offsets are encoded up to the ends of their ranges", () => {
  const { min, max, beyond } = copied(incrementOf("n", { min: 2n, max: 2n }));
  assertEquals([min, max, beyond], [2n, 2n, "fail"]);
  for (const operand of [0n, UINT64_MAX]) {
    assertEquals(copied(sumOf("n", operand)).operand, operand);
  }
  for (const at of [0, 2 ** 32 - 1]) assertEquals(copied(spliceOf("a", at, "x")).offset, at);
  const invalid = [
    incrementOf("n", { min: 3n, max: 2n }),
    ...[-1n, UINT64_MAX + 1n].map((operand) => sumOf("n", operand)),
    ...[-1, 0.5, 2 ** 32].map((offset) => spliceOf("a", offset, "x")),
  ];
  for (const operation of invalid) assertThrows(() => copied(operation), CodecError);
});
