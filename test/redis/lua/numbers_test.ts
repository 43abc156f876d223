// Tests the emulation of C's numeric casts and of `%g`.

import { assertEquals } from "@std/assert";
import { formatGeneral, toInt32, toInt64, toUint64 } from "../../../src/redis/lua/numbers.ts";

Deno.test("casts truncate, and treat values beyond 64 bits as x86-64 does", () => {
  const lowest = -(2n ** 63n);
  assertEquals([-1.9, 2 ** 62, 2 ** 63, NaN].map(toInt64), [-1n, 2n ** 62n, lowest, lowest]);
  assertEquals([1.9, -1, 2 ** 63, 1.5 * 2 ** 63, 2 ** 64].map(toUint64), [
    1n,
    2n ** 64n - 1n,
    2n ** 63n,
    3n * 2n ** 62n,
    0n,
  ]);
  assertEquals([-1.9, 2 ** 32 + 5, 2 ** 63 + 2048].map(toInt32), [-1, 5, 0]);
});

Deno.test("a tie is rounded to the even digit", () => {
  const values = [0.125, 0.375, 0.1251, 125, 135];
  assertEquals(values.map((value) => formatGeneral(value, 2)), [
    "0.12",
    "0.38",
    "0.13",
    "1.2e+02",
    "1.4e+02",
  ]);
});

Deno.test("an exponent is written below 0.0001, and beyond the precision", () => {
  const texts = ["0", "0.5", "1.5", "-0.0001", "1e-05", "-1.5e-100", "100", "1e+03", "1e+100"];
  assertEquals(texts.map((text) => formatGeneral(Number(text), 3)), texts);
});

Deno.test("values that are not finite are written as in C", () => {
  const texts = [NaN, Infinity, -Infinity].map((value) => formatGeneral(value, 3));
  assertEquals(texts, ["nan", "inf", "-inf"]);
});
