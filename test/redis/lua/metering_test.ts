// Tests how the fuel metering decodes WebAssembly instructions.

import { assertEquals, assertGreater } from "@std/assert";
import { meterModule } from "../../../src/redis/lua/metering.ts";
import { countPortions } from "./evaluate.ts";

const [LOOP, END] = [0x03, 0x0b];
/** The instructions that subtract one unit from the first global. */
const CHARGE = [0x23, 0, 0x41, 1, 0x6b, 0x24, 0].join();

/** Meters a module with one function, and returns the number of charges in it. */
function countCharges(code, locals = [0]) {
  const body = [...locals, ...code, END];
  const sections = [[1, 0], [4, 1, 0x70, 0, 0], [6, 0], [7, 0], [10, 1, body.length, ...body]]
    .flatMap(([id, ...content]) => [id, content.length, ...content]);
  try {
    const metered = meterModule(Uint8Array.from([0, 0x61, 0x73, 0x6d, 1, 0, 0, 0, ...sections]));
    return metered.join().split(CHARGE).length - 1;
  } catch (error) {
    return error.message;
  }
}

/** Ranges of the opcodes that the metering knows, and their bytes of immediates. */
const INSTRUCTIONS = [
  ...[[0x00, 0x01, 0], [0x02, 0x04, 1], [0x05, 0x05, 0], [0x0b, 0x0b, 0], [0x0c, 0x0d, 1]],
  ...[[0x0e, 0x0e, 1 + LOOP + 1], [0x0f, 0x0f, 0], [0x10, 0x10, 1], [0x11, 0x11, 2]],
  ...[[0x1a, 0x1b, 0], [0x20, 0x24, 1], [0x28, 0x3e, 2], [0x3f, 0x42, 1], [0x43, 0x43, 4]],
  ...[[0x44, 0x44, 8], [0x45, 0xc4, 0], [0xfc, 0xfc, 1]],
];

Deno.test("a function is charged at its entry and at each loop, and other opcodes are rejected", () => {
  for (let op = 0; op < 256; op++) {
    const [, , sizeBytes] = INSTRUCTIONS.find(([first, last]) => op >= first && op <= last) ?? [];
    // Immediates that look like a loop reveal a decoder that skips too few or too many bytes.
    const charges = countCharges([op, ...new Array(sizeBytes ?? 0).fill(LOOP), LOOP, 0x40]);
    const rejection = `Cannot meter the module: opcode 0x${op.toString(16)} is unknown`;
    assertEquals(
      charges,
      sizeBytes === undefined ? rejection : op === LOOP ? 3 : 2,
      `opcode ${op}`,
    );
  }
});

Deno.test("declarations of locals and long immediates are not read as instructions", () => {
  assertEquals(countCharges([0x41, 0x83, 0x83, LOOP], [2, LOOP, 0x7f, 0x83, LOOP, LOOP]), 1);
});

Deno.test("of the prefixed opcodes, only saturating casts, copies and fills are known", () => {
  const immediates = new Map([[10, [LOOP, LOOP]], [11, [LOOP]]]);
  for (let op = 0; op < 18; op++) {
    const charges = countCharges([0xfc, op, ...immediates.get(op) ?? [], LOOP, 0x40]);
    const rejection = `Cannot meter the module: opcode 0xfc ${op} is unknown`;
    assertEquals(charges, op < 8 || immediates.has(op) ? 2 : rejection, `opcode ${op}`);
  }
});

Deno.test("a script that copies large strings can pause after each copy", () => {
  const script = "local s for i = 1, 100 do s = ARGV[1]:sub(i) end";
  assertGreater(countPortions(script, "x".repeat(1_000_000)), 99);
});
