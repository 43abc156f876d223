// Tests the index through which a message finds its patterns and tracking clients.

import { assertEquals } from "@std/assert";
import { PrefixIndex } from "../../../src/redis/push/prefix_index.ts";

Deno.test("a text finds the values of its prefixes in the order of their addition", () => {
  const index = new PrefixIndex();
  const prefixes = ["ab", "", "b", "abc", "a", "ab", "abcd"];
  prefixes.forEach((prefix, i) => index.add(prefix, i));
  assertEquals(index.find("abc"), [0, 1, 3, 4, 5]);
  for (const i of [0, 1, 3]) index.delete(prefixes[i], i);
  index.delete("a", 5);
  assertEquals([index.find("abc"), index.find("")], [[4, 5], []]);
});
