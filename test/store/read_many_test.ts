// Tests the limits of a multi-get, and when it reads in place.

import { assertEquals } from "@std/assert";
import { READ_IN_PLACE_SIZE_BYTES_MIN } from "../../src/base/limits.ts";
import { readMany } from "../../src/store/read_many.ts";
import { Records } from "../../src/store/records/records.ts";
import { recordOf } from "./builders.ts";
import { StrictValueLog } from "./cold/support.ts";
import { FILED } from "./cold/fixtures.ts";

const rangeOf = (start, end, limit = 9, reverse = false) => ({ start, end, limit, reverse });

function recordsOf(...all) {
  const records = new Records(undefined, new StrictValueLog());
  for (const record of all) records.set(record);
  return records;
}

const read = (records, query) => readMany(records, 10, { keys: [], ranges: [], ...query });
const three = () =>
  recordsOf(recordOf("a"), recordOf("b", "v", 1, { expiresAtMs: 10 }), recordOf("c"));

Deno.test("keys and ranges return live records, up to each range's limit", () => {
  const ranges = [
    rangeOf("", undefined),
    rangeOf("", "z", 1, true),
    rangeOf("", "z", 0),
    rangeOf("a", "a"),
  ];
  const [a, c] = [recordOf("a"), recordOf("c")];
  const found = read(three(), { keys: ["c", "b", "x"], ranges });
  assertEquals(found, { records: [c, undefined, undefined], ranges: [[a, c], [c], [], []] });
});

Deno.test("keys and ranges share the size limit, which counts values only if they are read", () => {
  const queries = [{ keys: ["a", "c"] }, { keys: ["a"], ranges: [rangeOf("b", undefined)] }];
  for (const query of queries) {
    const fits = (sizeBytesMax, ignoresValues) =>
      read(three(), { ...query, sizeBytesMax, ignoresValues }) !== undefined;
    assertEquals([fits(4), fits(3), fits(2, true), fits(1, true)], [true, false, true, false]);
  }
  assertEquals(read(three(), { keys: ["a"], ignoresValues: true }).records, [recordOf("a", "")]);
});

Deno.test("cold values are read in place only once all are fetched, and then outlast the fetch", () => {
  const records = recordsOf(recordOf("cold", FILED));
  records.evict(Infinity);
  records.set(recordOf("hot", "v".repeat(READ_IN_PLACE_SIZE_BYTES_MIN)));
  const query = { keys: ["hot", "absent"], ranges: [rangeOf("cold", "d")], inPlace: true };
  const { log } = records.cold;
  const misses = log.trial(() => assertEquals(read(records, query).release, undefined));
  const found = log.withFetched(misses, () => read(records, query));
  assertEquals(found.ranges[0][0].value, FILED);
  found.release();
});
