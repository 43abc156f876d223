// Checks that no code block of the README or a tutorial can go untested.

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { codeBlocks } from "../support/pages.ts";
import { outputPattern, parseSteps } from "./page_steps.ts";
import { TESTED_PAGES } from "./tested_pages.ts";

const block = (language: string, source: string, file?: string) => ({ language, source, file });

Deno.test("every block of the README and the tutorials is a step that can run", () => {
  assert(TESTED_PAGES.length > 1);
  for (const page of TESTED_PAGES) assert(parseSteps(codeBlocks(page)).length > 0, page);
});

Deno.test("a block that would not run is rejected", () => {
  assertThrows(() => parseSteps([block("ts", "f();\n")]), Error, "Cannot test this block");
  assertThrows(() => parseSteps([block("console", "output\n")]), Error, "Cannot test this block");
  const unused = [block("sh", "deno run a.ts\n"), block("ts", "f();\n", "a.ts")];
  assertThrows(() => parseSteps(unused), Error, "no later command uses it");
});

Deno.test("a console block yields commands with their output and its fence's expectations", () => {
  const shown = block("console", "$ a \\\n  b\nx\n$ c\n");
  assertEquals(parseSteps([{ ...shown, info: " exit-code=1 exact repeat cluster=stopped" }]), [
    {
      command: "a b",
      exitCode: 1,
      output: "x\n",
      isExact: true,
      isRepeated: true,
      isOffline: true,
    },
    { command: "c", exitCode: 1, output: "", isExact: true, isRepeated: true, isOffline: true },
  ]);
});

Deno.test("expected output varies only in numbers, white space and ellipses", () => {
  const pattern = outputPattern("held: 2,412 ok (…)\n");
  assertMatch("held:  7 ok (two\nlines)\n", pattern);
  assert(!pattern.test("unknown: 7 ok ()"));
  assert(!pattern.test("held: 7 ok () and more"));
  assert(!outputPattern("").test("text"));
});

Deno.test("exact output allows no other number", () => {
  assertEquals(["97\n", "98", "197"].filter((text) => outputPattern("97", true).test(text)), [
    "97\n",
  ]);
});

Deno.test("a quoted argument may span lines", () => {
  assertEquals(parseSteps([block("console", "$ a '{\n  1}'\nit's done\n")]), [
    {
      command: "a '{\n  1}'",
      exitCode: 0,
      output: "it's done",
      isExact: false,
      isRepeated: false,
      isOffline: false,
    },
  ]);
});

Deno.test("a placeholder in the output captures one value", () => {
  const match = outputPattern('{"id":"<id>","n":<count>}').exec('{"id":"a-1.b","n":42}');
  assertEquals({ ...match?.groups }, { id: "a-1.b", count: "42" });
});
