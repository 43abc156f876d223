// Tests that JSON field names with escapes are not confused with those of earlier documents.

import { assertEquals } from "@std/assert";
import { decodeStoredCollection } from "../../src/redis_data/codec.ts";

const NAMES = ["\\", "\n", '"', "\0", "\\n", "\\\\", "\t\t"];

Deno.test("a hash keeps an escaped field after another hash had a backslash in its place", () => {
  for (const name of NAMES) {
    const document = `{"first":"1",${JSON.stringify(name)}:"2"}`;
    assertEquals([...decodeStoredCollection("hash", document).keys()], ["first", name]);
  }
});
