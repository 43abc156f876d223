// Tests hashing and comparison of keys in place.

import { assertEquals } from "@std/assert";
import { KeyView } from "../../../src/store/records/key_view.ts";
import { RecordPage } from "../../../src/store/records/record_page.ts";
import { bytes, viewOf } from "../builders.ts";
import { times } from "../../support/arrays.ts";

/** Returns a view of `key` in the middle of other bytes. */
function inside(key) {
  const view = new KeyView();
  view.take(bytes(`..${key}........`), 2, key.length);
  return view;
}

Deno.test("a key matches a record only with the same length and bytes", () => {
  const page = new RecordPage(64);
  page.bytes.set(bytes("abc"), page.writeRemovalHead(8, 3, "delete", 1));
  const matching = ["abc", "ab", "abc\0", "xbc", "abx"].filter((key) =>
    inside(key).matches(page, 8)
  );
  assertEquals(matching, ["abc"]);
});

Deno.test("keys compare in byte order, with views and with strings", () => {
  const keys = ["", "a", "a\0", "ab", "\xff"];
  for (const [i, a] of keys.entries()) {
    for (const [j, b] of keys.entries()) {
      const orders = [inside(a).compare(viewOf(b)), inside(a).compareText(b)];
      assertEquals(orders.map(Math.sign), [Math.sign(i - j), Math.sign(i - j)]);
    }
  }
  assertEquals([9, 2].map((most) => inside("abc").shared(inside("abc"), most)), [3, 2]);
});

Deno.test("the hash depends on every byte of the key, and on no byte around it", () => {
  const keys = times(10, (length) => "a".repeat(length))
    .flatMap((key) => [key, ...times(key.length, (i) => `${key.slice(0, i)}b${key.slice(i + 1)}`)]);
  const hashes = keys.map((key) => inside(key).hash());
  assertEquals(hashes, keys.map((key) => viewOf(key).hash()));
  assertEquals(new Set(hashes).size, keys.length);
});
