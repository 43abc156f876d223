// Tests the encoding of a change to a large collection's items.

import { assertEquals } from "@std/assert";
import { decodeListsChange, encodeListsChange } from "../../../src/store/collections/change.ts";
import { COLLECTION_MARKER } from "../../../src/store/value.ts";
import { bytes } from "../builders.ts";

Deno.test("each change is a letter followed by its edits or its source key", () => {
  const rows = [
    [{ kind: "edit", isNew: true, edits: bytes("m\xff") }, "nm\xff"],
    [{ kind: "edit", isNew: false, edits: bytes("") }, "e"],
    [{ kind: "move", from: "key" }, "mkey"],
  ];
  for (const [change, long] of rows) {
    assertEquals([encodeListsChange(change), decodeListsChange({ long })], [long, change]);
  }
  assertEquals(decodeListsChange(COLLECTION_MARKER), undefined);
});
