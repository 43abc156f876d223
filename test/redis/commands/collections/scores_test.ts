// Tests the parsing and formatting of scores.

import { assertEquals } from "@std/assert";
import { scoreText, tryParseDouble } from "../../../../src/redis/commands/collections/scores.ts";
import { Cost } from "../../../../src/redis_data/budget.ts";
import { measureWork } from "../work.ts";

Deno.test("a score is a decimal or hexadecimal number that a double can hold, or an infinity", () => {
  const valid = { "1.": 1, "-.5e1": -5, "0e9": 0, "-0x10": -16, "+INF": Infinity };
  for (const [text, score] of Object.entries(valid)) {
    assertEquals(tryParseDouble(text), score, text);
  }
  assertEquals(tryParseDouble("-infinity"), -Infinity);
  assertEquals(Object.is(tryParseDouble("-0"), 0), true);
  for (const text of ["", " 1", "0b1", "nan", "1e999", "1e-999", "infinite"]) {
    assertEquals(tryParseDouble(text), undefined, text);
  }
});

Deno.test("a score is formatted with the sign of zero and of infinity", () => {
  const scores = [0, -0, 0.1, Infinity, -Infinity];
  assertEquals(scores.map(scoreText), ["0", "-0", "0.1", "inf", "-inf"]);
});

Deno.test("parsing is charged by length, and formatting twice for a fraction", () => {
  const units = [() => tryParseDouble("123"), () => scoreText(1), () => scoreText(0.5)]
    .map((run) => measureWork(run).units);
  assertEquals(units, [Cost.readMember + 3 * Cost.step, Cost.readMember, 2 * Cost.readMember]);
});
