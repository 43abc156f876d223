// Tests that large outputs are not held twice, and that only large arrays are freed early.

import { assertEquals } from "@std/assert";
import { freeIfLarge, LARGE_BUFFER_BYTES } from "../../src/base/bytes.ts";
import { BytesWriter, Slab } from "../../src/base/codec.ts";

Deno.test("a writer gives a large output away with its buffer, and can be used again", () => {
  const value = new Uint8Array(LARGE_BUFFER_BYTES).fill(7);
  const [writer, slab] = [new BytesWriter(), new Slab()];
  for (const count of [1, 3]) {
    for (let i = 0; i < count; i++) writer.u8(1).raw(value).u8(2);
    const taken = writer.takeInto(slab);
    assertEquals(writer.u8(9).view().buffer.byteLength < value.length, true);
    assertEquals([...writer.takeInto(slab)], [9]);
    const ends = [taken.length, taken[0], taken[1], taken.at(-1)];
    assertEquals(ends, [count * (value.length + 2), 1, 7, 2]);
  }
});

Deno.test("only a large array is freed, because a small one may share its buffer", () => {
  const arrays = [LARGE_BUFFER_BYTES, 100].map((sizeBytes) => new Uint8Array(sizeBytes));
  arrays.forEach(freeIfLarge);
  assertEquals(arrays.map(({ length }) => length), [0, 100]);
});
