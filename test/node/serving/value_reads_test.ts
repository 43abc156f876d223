// Tests of the failures that a request gets when a cold value cannot be read.

import { assertEquals } from "@std/assert";
import { failure } from "../../../src/node/api/errors.ts";
import { readValues, toReadFailure } from "../../../src/node/serving/value_reads.ts";
import { ValueReadError } from "../../../src/values/mod.ts";
import { NO_COLD_VALUES } from "../no_cold_values.ts";

Deno.test("each error of a fetch is a failure without an effect", async () => {
  const rows = [
    [new ValueReadError("closed", ""), "not-leader"],
    [new ValueReadError("too-large", ""), "read-too-large"],
    [new ValueReadError("timeout", ""), "unavailable"],
    [new ValueReadError("aborted", ""), "unavailable"],
    [new RangeError(), "internal"],
  ];
  for (const [error, expected] of rows) {
    const { code, outcome } = await readValues({ read: () => Promise.reject(error) }, () => {}, 0);
    assertEquals([code, outcome], [expected, "none"]);
  }
  assertEquals(readValues(NO_COLD_VALUES, () => "in memory", 0), "in memory");
});

Deno.test("a damaged value's key is named in ASCII, and listed if no replica has the value", () => {
  const damaged = (key, isLost) =>
    toReadFailure(Object.assign(new ValueReadError("damaged", "bad", { key }), { isLost }));
  const expected = (rest) =>
    failure("value-damaged", "none", `Cannot read a value from disk: bad, in the key ${rest}`);
  const elsewhere = expected('"\\u00e9". Another replica may have it or a newer value');
  assertEquals(damaged("\xc3\xa9", false), elsewhere);
  const lost = expected("base64url _w. No replica has it: overwrite or delete the key");
  assertEquals(damaged("\xff", true), { ...lost, keys: ["\xff"] });
});
