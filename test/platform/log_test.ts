// Tests the JSON lines that `DenoLog` writes.

import { assertEquals, assertMatch } from "@std/assert";
import { DenoLog } from "../../src/platform/deno/log.ts";

Deno.test("a log line escapes every control character and parses back to the same string", () => {
  const lines: string[] = [];
  const text = "a\x1b[2J\x7f\x9b31m\x85\u2028\u202e\nb";
  new DenoLog("info", {}, (line) => lines.push(line)).with({ by: text }).log("warn", "m", {
    event: "a.b",
    text,
  });
  assertMatch(lines[0], /^[ -~]+\n$/);
  const { by, text: parsed } = JSON.parse(lines[0]);
  assertEquals([by, parsed], [text, text]);
});
