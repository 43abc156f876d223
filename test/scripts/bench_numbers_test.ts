// Tests the argument parsers of the benchmarks.

import { assertEquals } from "@std/assert";
import { parseFlags, parseNumbers } from "../../scripts/bench/support/flags.ts";

Deno.test("parseNumbers() accepts only positional lists of positive integers", () => {
  const defaults = ["5", "1,64"];
  assertEquals(parseNumbers([], defaults), [[5], [1, 64]]);
  assertEquals(parseNumbers(["2"], defaults), [[2], [1, 64]]);
  assertEquals(parseNumbers(["2", "8"], defaults), [[2], [8]]);
  for (const wrong of [["--rounds"], ["0"], ["1.5"], ["1", "2", "3"], ["1", "2,"], ["-1"], [""]]) {
    assertEquals(parseNumbers(wrong, defaults), undefined, wrong.join(" "));
  }
});

Deno.test("parseFlags() parses numbers, lists, strings and switches, with defaults", () => {
  const defaults = { rounds: 3, sizes: [1, 64], against: "", json: false } as const;
  const all = { rounds: 3, sizes: [1, 64], against: undefined, json: false };
  assertEquals(parseFlags([], defaults), { flags: all, words: [] });
  const given = ["part", "--rounds", "0.5", "--sizes=8", "--against", "/x", "--json"];
  const flags = { rounds: 0.5, sizes: [8], against: "/x", json: true };
  assertEquals(parseFlags(given, defaults), { flags, words: ["part"] });
  for (const wrong of [["--round", "1"], ["--rounds"], ["--rounds", "1,2"], ["--sizes", "1,"]]) {
    assertEquals(parseFlags(wrong, defaults), undefined, wrong.join(" "));
  }
});
