// Tests that JSON field names with escapes are not confused with those of earlier documents.

import { assertEquals } from "@std/assert";
import { parseJson } from "../../src/base/parse_json.ts";
import { decodeStoredCollection } from "../../src/redis_data/codec.ts";

const NAMES = ["\\", "\n", '"', "\0", "\\n", "\\\\", "\t\t"];

Deno.test("a hash keeps an escaped field after another hash had a backslash in its place", () => {
  for (const name of NAMES) {
    const document = `{"first":"1",${JSON.stringify(name)}:"2"}`;
    assertEquals([...decodeStoredCollection("hash", document).keys()], ["first", name]);
  }
});

Deno.test("nested objects keep their names, their values and their order", () => {
  for (const name of NAMES) {
    const quoted = JSON.stringify(name);
    const text = `[{"nested":{"a":"\\":",${quoted}:[null,{${quoted}:1}]},"__proto__":2}]`;
    assertEquals(JSON.stringify(parseJson(text)), text);
  }
});
