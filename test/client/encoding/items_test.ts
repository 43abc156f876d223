// Checks the requests that read a collection by pages and add to it.

import { assertEquals, assertRejects } from "@std/assert";
import { addItems, readItemPages } from "../../../src/client/encoding/items.ts";
import { JSON_TYPE } from "../../../src/client/encoding/value.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { scripted } from "../scripted_executor.ts";
import { callResponse } from "../stubs.ts";

Deno.test("items() follows its cursor, and ends or fails if the key has changed", async () => {
  const page = (next: string | null) => callResponse({ value: [next], next });
  const read = ({ caller }: ReturnType<typeof scripted>) =>
    Array.fromAsync(readItemPages(caller, "k", { pageSize: 2, after: "a" }), ({ next }) => next);
  const whole = scripted(page("b"), page(null));
  assertEquals(await read(whole), ["b", null]);
  const targets = whole.sent.map(({ target }) => target);
  assertEquals(targets, ["/key/k?limit=2&after=a", "/key/k?limit=2&after=b"]);
  assertEquals(await read(scripted(callResponse({}, 404))), []);
  const changed = scripted(page("b"), callResponse({}, 412));
  await assertRejects(() => read(changed), PontoonError, "the list changed");
});

Deno.test("addItems() sends text and bytes as they are, and other values as JSON", async () => {
  const bytes = Uint8Array.of(1);
  for (const [items, body] of [["[1]", "[1]"], [[1], "[1]"], [bytes, bytes]]) {
    const { caller, sent } = scripted(callResponse({ revision: 3 }, 201));
    await addItems(caller, "k", items, { contentType: "t", ifRevision: 0, ttlMs: 1500 });
    assertEquals<unknown>([sent[0].target, sent[0].body], ["/key/k/items?ttl=1.5", body]);
    assertEquals(sent[0].headers, { "content-type": "t", "if-none-match": "*" });
  }
});

Deno.test("a page is an entry with a cursor, and can keep its JSON as text", async () => {
  const fields = { revision: 2, createRevision: 1, contentType: JSON_TYPE, next: null };
  for (const [json, value] of [["parsed", [1]], ["text", "[1]"]]) {
    const { caller } = scripted(callResponse({ value: [1], ...fields }));
    const pages = await Array.fromAsync(readItemPages(caller, "k", { json }));
    assertEquals(pages, [{ key: "k", value, ...fields }]);
  }
});

Deno.test("a changed list is a permanent error without an effect", async () => {
  const pages = readItemPages(scripted(callResponse({}, 412)).caller, "k", {});
  const { code, outcome, retryable, status } = await assertRejects(() => pages.next());
  assertEquals([code, outcome, retryable, status], ["condition-failed", "none", false, 412]);
});

Deno.test("with strict, lossy items are rejected without a request", async () => {
  const { caller, sent } = scripted();
  const strict = true;
  await assertRejects(() => addItems(caller, "k", [NaN], { strict }), TypeError, "NaN");
  assertEquals(sent, []);
});
