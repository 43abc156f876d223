// Tests the work budget of the collection renderer.

import { assertEquals } from "@std/assert";
import { DOCUMENT_ITEM_WORK_BYTES } from "../../../src/base/limits.ts";
import { CollectionRenderer } from "../../../src/store/collections/documents.ts";
import { LIST, listsFrom, times } from "../builders.ts";
import { spliceOf, textsOf } from "./items.ts";

const version = { base: listsFrom(LIST, '["a","b"]'), edits: [] };
const WORK_BYTES = 2 * (2 + DOCUMENT_ITEM_WORK_BYTES);

/** Returns whether rendering uses up each of the budgets `workBytes` and `workBytes + 1`. */
function exhausts(workBytes, ...rendered) {
  return [workBytes, workBytes + 1].map((budget) => {
    const renderer = new CollectionRenderer(budget);
    renderer.render(LIST, ...rendered);
    return renderer.isExhausted;
  });
}

Deno.test("the collection that uses up the budget is the last to be rendered", () => {
  const renderer = new CollectionRenderer(2 * WORK_BYTES);
  assertEquals(times(3, () => renderer.render(LIST, version, 99)), [
    '["a","b"]',
    '["a","b"]',
    undefined,
  ]);
});

Deno.test("rendering costs the items or the JSON, whichever is more, plus any edits", () => {
  assertEquals(exhausts(WORK_BYTES, version, 99), [true, false]);
  const escaped = JSON.stringify(["\x01".repeat(20)]);
  assertEquals(exhausts(escaped.length, { base: listsFrom(LIST, escaped), edits: [] }, 999), [
    true,
    false,
  ]);
  const edits = [spliceOf(0, 0, 0)];
  assertEquals(exhausts(4 + DOCUMENT_ITEM_WORK_BYTES, { ...version, edits }, 1), [true, false]);
});

Deno.test("a version's edits are rendered without changing its base", () => {
  const edits = [spliceOf(0, 0, 1), spliceOf(0, "end", 0, ["", "c"])];
  assertEquals(new CollectionRenderer(1).render(LIST, { ...version, edits }, 99), '["b","c"]');
  assertEquals(textsOf(version.base[0]), ["a", "b"]);
});
