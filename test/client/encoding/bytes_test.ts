// Checks which values count as binary data.

import { assert, assertEquals } from "@std/assert";
import { isBlob, isUint8Array, typeTag, viewBytes } from "../../../src/client/encoding/bytes.ts";

Deno.test("a Uint8Array is recognized, and neither another view nor a lookalike", () => {
  const lookalike = { [Symbol.toStringTag]: "Uint8Array" };
  const values = [new Uint8Array(), new Int8Array(), lookalike, "a"];
  assertEquals(values.map(isUint8Array), [true, false, false, false]);
});

Deno.test("binary data is viewed without a copy, within the bounds of its view", () => {
  const { buffer } = Uint8Array.of(0, 1, 2, 3, 4, 5, 6, 7);
  const cases = [
    [buffer, 0, 8],
    [new Uint8Array(buffer, 1, 2), 1, 2],
    [new DataView(buffer, 3, 4), 3, 4],
    [new BigInt64Array(buffer), 0, 8],
    [new BigUint64Array(buffer), 0, 8],
  ];
  for (const [value, offset, length] of cases) {
    const bytes = viewBytes(value);
    assertEquals([bytes.buffer === buffer, bytes[0], bytes.length], [true, offset, length]);
  }
});

Deno.test("shared memory is copied", () => {
  const shared = new SharedArrayBuffer(2);
  new Uint8Array(shared).set([1, 2]);
  for (const bytes of [shared, new Uint8Array(shared)].map(viewBytes)) {
    assertEquals([typeTag(bytes.buffer), [...bytes]], ["ArrayBuffer", [1, 2]]);
  }
});

Deno.test("other typed arrays and other values are not binary data", () => {
  for (const value of [new Float32Array(1), new Int8Array(1), [1], {}, null, "a", 1]) {
    assertEquals(viewBytes(value), undefined);
  }
});

Deno.test("only a Blob or a File is a blob", () => {
  for (const value of [new Blob(), new File([], "a")]) assert(isBlob(value));
  for (const value of [new Response(), { [Symbol.toStringTag]: "Blob" }, null, undefined, "a"]) {
    assert(!isBlob(value));
  }
});
