// Tests the order, the bounds and the fetches of the merge of partitions.

import { assertEquals } from "@std/assert";
import { ScanMerge } from "../../../src/http/scan/scan_merge.ts";
import { assertRows, createFailure, createRecord } from "../unit_fixtures.ts";

/** Returns a page with one record of two bytes for each character of `keys`. */
function createPage(partition, keys, { hasMore = false, appliedIndex = 1 } = {}) {
  return {
    records: [...keys].map((key) => createRecord(key)),
    positions: [...keys].map(() => 0),
    parts: [{ partition, appliedIndex, timeMs: 10 * partition }],
    rest: hasMore ? [{ partitions: [partition] }] : [],
  };
}

/** Returns a merge whose fetches get `responses` in turn: arrays of pages, or failures. */
function createMerge(responses, reverse = false) {
  return new ScanMerge([1, 2], reverse, () => {
    const next = responses.shift();
    const [pages, failures] = Array.isArray(next) ? [next, []] : [[], [[1, next]]];
    return Promise.resolve({ pages, failures: new Map(failures) });
  });
}

const join = (taken) => taken.map(({ record }) => record.key).join("");

Deno.test("records are merged in either direction, each with its partition's time", () =>
  assertRows(async (first, second, reverse) => {
    const merge = createMerge([[createPage(1, first), createPage(2, second)]], reverse);
    await merge.fill();
    return merge.take(9, 99).map(({ record, timeMs }) => record.key + timeMs).join();
  }, [["ad", "bc", false, "a10,b20,c20,d10"], ["da", "cb", true, "d10,c20,b20,a10"]]));

Deno.test("taking stops at the limit, and with the record that reaches the size", () =>
  assertRows(async (limit, sizeBytesMax) => {
    const merge = createMerge([[createPage(1, "abcd")]]);
    await merge.fill();
    return [join(merge.take(limit, sizeBytesMax)), merge.done];
  }, [
    [3, 99, ["abc", false]],
    [9, 4, ["ab", false]],
    [9, 5, ["abc", false]],
    [4, 99, [
      "abcd",
      true,
    ]],
  ]));

Deno.test("an exhausted page is refilled past empty pages before the merge continues", async () => {
  const merge = createMerge([
    [createPage(1, "a", { hasMore: true, appliedIndex: 4 }), createPage(2, "c")],
    [createPage(1, "", { hasMore: true, appliedIndex: 5 })],
    [createPage(1, "b", { appliedIndex: 6 })],
  ]);
  assertEquals(merge.done, false);
  await merge.fill();
  assertEquals([join(merge.take(9, 99)), merge.done], ["a", false]);
  await merge.fill();
  assertEquals([join(merge.take(9, 99)), merge.done], ["bc", true]);
  assertEquals([...merge.applied], [[1, 4], [2, 1]]);
});

Deno.test("a failed fetch leaves the merge unfinished, and can be repeated", async () => {
  const failure = createFailure("no-leader");
  const merge = createMerge([failure, [createPage(1, "a")]]);
  assertEquals([await merge.fill(), merge.done], [failure, false]);
  assertEquals([await merge.fill(), join(merge.take(9, 99))], [undefined, "a"]);
});
