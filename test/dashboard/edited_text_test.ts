// Tests that the key editor keeps the line ends that the user did not touch.

import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { applyEdit, beginEdit, restoreLineEnds } from "../../src/dashboard/page/edited_text.ts";
import { testSeed } from "../support/seed.ts";

Deno.test("typing and deleting leave every other character as it was stored", () => {
  const characters = fc.array(fc.constantFrom("a", "b", "\n", "\r\n", "\rx"), { maxLength: 12 });
  const steps = fc.array(fc.tuple(fc.nat(), fc.nat(3), fc.constantFrom("", "", "z", "\n", "z\n")));
  fc.assert(
    fc.property(characters, steps, (parts, steps) => {
      // Each cell is one character of the textarea.
      const cells = parts.join("").match(/\r\n|[^]/g) ?? [];
      const original = [...cells];
      const display = (cells) => cells.map((cell) => cell.replace(/\r\n?/, "\n")).join("");
      const newLineEnd = cells.find((cell) => /[\r\n]/.test(cell)) ?? "\n";
      let text = beginEdit(cells.join(""));
      for (const [place, deleted, typed] of steps) {
        const at = place % (cells.length + 1);
        cells.splice(at, typed ? 0 : deleted, ...[...typed].map((c) => c === "z" ? c : newLineEnd));
        text = applyEdit(text, display(cells), at + typed.length);
        // An edit that was undone leaves no trace.
        if (display(cells) === display(original)) cells.splice(0, Infinity, ...original);
        assertEquals(restoreLineEnds(text), cells.join(""));
      }
    }),
    { seed: testSeed(), numRuns: 300 },
  );
});

Deno.test("pasting a changed copy over the whole text keeps its line ends", () => {
  const pasted = "A\nb\nc\nD\n";
  const text = applyEdit(beginEdit("a\r\nb\nc\rd\r\n"), pasted, pasted.length);
  assertEquals(restoreLineEnds(text), "A\r\nb\nc\rD\r\n");
});
