// Checks the order and the links of the intrusive list.

import { assertEquals } from "@std/assert";
import { IntrusiveList, ListNode } from "../../../src/client/calls/intrusive_list.ts";

class Item extends ListNode {}

function listOf(...names) {
  const list = new IntrusiveList();
  const items = names.map((name) => Object.assign(new Item(), { name }));
  for (const item of items) list.add(item);
  return { list, items, order: () => list.all().map(({ name }) => name).join("") };
}

Deno.test("a list keeps its order whichever node is removed and added again", () => {
  for (const [position, rest, again] of [[0, "bc", "bca"], [1, "ac", "acb"], [2, "ab", "abc"]]) {
    const { list, items, order } = listOf("a", "b", "c");
    assertEquals([list.remove(items[position]), order(), list.first.name], [true, rest, rest[0]]);
    list.add(items[position]);
    assertEquals(order(), again);
  }
});

Deno.test("removing a node that is not linked changes nothing", () => {
  const { list, items: [a, b], order } = listOf("a", "b");
  const results = [a, b, a, new Item()].map((item) => list.remove(item));
  assertEquals([results, order(), list.first], [[true, true, false, false], "", undefined]);
});
