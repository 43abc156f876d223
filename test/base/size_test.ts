// Tests the sizes that command lines take.

import { assertEquals } from "@std/assert";
import { parseSizeBytes } from "../../src/base/size.ts";

Deno.test("a size has an optional unit, which is a power of 1,024", () => {
  for (const text of ["1GiB", "1Gi", "1G", "1gb", "1 GiB", "1024M", "1073741824", "1073741824B"]) {
    assertEquals(parseSizeBytes(text), 2 ** 30, text);
  }
  assertEquals(["1.5K", "2TiB"].map(parseSizeBytes), [1536, 2 ** 41]);
  for (const text of ["", "G", "1.5", "-1G", "1iB", "1PB", "1GiBs"]) {
    assertEquals(parseSizeBytes(text), undefined, text);
  }
});
