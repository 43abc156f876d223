// Tests the fast paths for the strings and numbers that scripts pass to commands.

import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { latin1FromRange } from "../../src/base/bytes.ts";
import { parseInteger } from "../../src/redis/commands/arguments.ts";
import { formatGeneral } from "../../src/redis/lua/numbers.ts";
import { StringCache } from "../../src/redis/lua/string_cache.ts";
import { CommandError } from "../../src/redis_data/command_error.ts";
import { idAfter } from "../../src/redis_data/stream_id.ts";
import { testSeed } from "../support/seed.ts";

Deno.test("the string cache returns the current bytes after an address is reused", async () => {
  const step = fc.record({
    // Two of the addresses share a slot.
    start: fc.constantFrom(0, 8, 32_768),
    length: fc.constantFrom(0, 1, 2, 48, 49),
    changedAt: fc.constantFrom(0, 1, 47, 48),
    byte: fc.constantFrom(0, 0x61, 0xff),
  });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 50 }), (steps) => {
      const cache = new StringCache();
      const memory = new Uint8Array(33_000);
      for (const { start, length, changedAt, byte } of steps) {
        memory[start + changedAt] = byte;
        const expected = latin1FromRange(memory, start, start + length);
        assertEquals(cache.read(memory, start, length), expected);
      }
    }),
    { seed: testSeed() },
  );
});

Deno.test("integers are formatted in full up to the precision, whatever their sign", () => {
  assertEquals(
    [999, -999, -100, 1000, -1000, -0].map((value) => formatGeneral(value, 3)),
    ["999", "-999", "-100", "1e+03", "-1e+03", "-0"],
  );
});

Deno.test("short and long integer arguments are parsed by the same rules", () => {
  for (const text of ["0", "-1", "999999999999999", "-999999999999999", "9223372036854775807"]) {
    assertEquals(parseInteger(text), Number(text));
  }
  for (const text of ["", "-0", "01", "+1", " 1", "1e3", "0x1", "1.0", "9223372036854775808"]) {
    assertThrows(() => parseInteger(text), CommandError);
  }
});

Deno.test("stream sequence numbers stay exact beyond the precision of a double", () => {
  for (const sequence of [0n, 9n, 10n ** 15n - 1n, 10n ** 15n, 2n ** 53n, 2n ** 64n - 2n]) {
    assertEquals(idAfter(`7-${sequence}`), `7-${sequence + 1n}`);
  }
});
