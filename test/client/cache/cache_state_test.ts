// Tests the contents of a cache: their size, key order, age and private copies.

import { assertEquals } from "@std/assert";
import { AgeClock, CacheState, entryAt } from "../../../src/client/cache/cache_state.ts";

const START = { monotonicMs: 0, wallMs: 0 };
const agedBy = (elapsedMs) => new AgeClock(() => elapsedMs, () => 0);

function holding(...keys) {
  const state = new CacheState();
  for (const key of keys) state.set(key, {}, START);
  return state;
}

Deno.test("an age is the longer of the times on the monotonic clock and the wall clock", () => {
  for (const [monotonicMs, wallMs, ageMs] of [[5, 3, 5], [3, 9, 9], [4, -100, 4]]) {
    const ages = new AgeClock(() => monotonicMs, () => wallMs);
    assertEquals([ages.now(), ages.since(START)], [{ monotonicMs, wallMs }, ageMs]);
  }
});

Deno.test("a range has the keys that are within both its prefix and its bounds", () => {
  const state = holding("a", "b", "ba", "bb", "b\xff", "c");
  const rows = [
    ["", "", undefined, "a b ba bb b\xff c"],
    ["b", "", undefined, "b ba bb b\xff"],
    ["b", "a", "z", "b ba bb b\xff"],
    ["b", "ba", undefined, "ba bb b\xff"],
    ["b", "b", "bb", "b ba"],
    ["b", "c", undefined, ""],
    ["d", "", undefined, ""],
  ];
  for (const [prefix, start, end, expected] of rows) {
    assertEquals(state.keysWithin(prefix, start, end).join(" "), expected);
  }
});

Deno.test("only the text of a JSON value is parsed, unless the reader asks for text", () => {
  const rows = [
    ["[1]", "application/json", undefined, [1]],
    ["[1]", "application/json", "text", "[1]"],
    ["[1]", "text/plain", undefined, "[1]"],
    [undefined, "application/json", undefined, undefined],
    [Uint8Array.of(255), "application/json", undefined, Uint8Array.of(255)],
  ];
  for (const [value, contentType, json, expected] of rows) {
    const entry = { key: "k", value, contentType };
    assertEquals(entryAt({ entry, since: START }, agedBy(5), { json }), {
      ...entry,
      value: expected,
    });
  }
});
