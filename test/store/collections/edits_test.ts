// Tests the encoding, validation, splitting and undoing of edits.

import { assertEquals } from "@std/assert";
import { LONG_LISTS_MAX } from "../../../src/base/limits.ts";
import {
  applyEdits,
  buildLists,
  CountedLists,
  UndoLog,
  writeEdit,
} from "../../../src/store/collections/edits.ts";
import { bytes, encoded } from "../builders.ts";
import { joined, spliceOf, textsOf } from "./items.ts";

const twoItems = () => buildLists(spliceOf(0, "end", 0, ["b"], ["d"]));

function assertFits(expected, rows) {
  for (const edits of rows) {
    assertEquals(new CountedLists(twoItems()).take(edits), expected, `${edits}`);
  }
}

Deno.test("an edit's header is its list and three varints", () => {
  const header = (...fields) => encoded((writer) => writeEdit(writer, ...fields));
  assertEquals(
    [header(1, "by-key", 0, 127), header(2, "end", 0, 128)],
    [[1, 0, 0, 127], [2, 1, 0, 128, 1]],
  );
  assertEquals(header(0, 16_382, 1, 0), [0, 128, 128, 1, 1, 0]);
});

Deno.test("edits fit up to the end of their list, after the edits before them", () => {
  assertFits(true, [
    spliceOf(0, 0, 2),
    spliceOf(0, 2, 0, ["x"]),
    spliceOf(LONG_LISTS_MAX - 1, "end", 0, ["x"]),
    joined(spliceOf(0, "end", 0, ["x"]), spliceOf(0, "end", 0, ["y"]), spliceOf(0, 0, 4)),
  ]);
  assertFits(false, [
    spliceOf(0, 1, 2),
    spliceOf(0, 3, 0),
    spliceOf(0, "end", 1),
    spliceOf(LONG_LISTS_MAX, "end", 0, ["x"]),
    joined(spliceOf(0, 0, 1), spliceOf(0, 0, 2)),
  ]);
});

Deno.test("an insert by key needs new, ascending keys, and must be its list's first edit", () => {
  assertFits(true, [spliceOf(0, "by-key", 0, [""], ["c"], ["e"]), spliceOf(1, "by-key", 0, ["b"])]);
  assertFits(false, [
    spliceOf(0, "by-key", 0, ["b"]),
    spliceOf(0, "by-key", 0, ["a"], ["a"]),
    spliceOf(0, "by-key", 0, ["a"], ["e"], ["c"]),
    spliceOf(0, "by-key", 1, ["a"]),
    joined(spliceOf(0, 0, 1), spliceOf(0, "by-key", 0, ["a"])),
  ]);
});

Deno.test("truncated edits, empty items, overlong keys and overlong varints are rejected", () => {
  const valid = spliceOf(0, "end", 0, ["k".repeat(255), "v"]);
  const zeroIn = (length) => Uint8Array.of(0, 1, 0, ...Array(length - 1).fill(128), 0);
  assertFits(true, [valid, zeroIn(7), Uint8Array.of(0, 1, 0, 1, 2, 1, 97)]);
  assertFits(false, [
    ...[1, 2, 3, 4, 5, valid.length - 1].map((length) => valid.subarray(0, length)),
    Uint8Array.of(0, 1, 0, 1, 0),
    Uint8Array.of(0, 1, 0, 1, 2, 2, 97),
    Uint8Array.of(0, 1, 0, 1, 6, 255, 1, 0, 0, 1, 97),
    zeroIn(8),
  ]);
});

Deno.test("the undo log restores the lists after any kind of edit", () => {
  const lists = twoItems();
  const undo = new UndoLog();
  const rows = [
    [
      joined(
        spliceOf(0, "by-key", 0, ["a"], ["c"]),
        spliceOf(0, 1, 2),
        spliceOf(0, "end", 0, ["e"]),
      ),
      "ade",
    ],
    [spliceOf(0, 0, 1, ["x"]), "xd"],
    [spliceOf(0, 0, 1, ["x"], ["y"]), "xyd"],
    [spliceOf(0, 0, 2, ["x"]), "x"],
  ];
  for (const [edits, expected] of rows) {
    applyEdits(edits, (number) => lists[number], undo);
    assertEquals(textsOf(lists[0]), [...expected]);
    applyEdits(bytes(undo.take()), (number) => lists[number]);
    assertEquals(textsOf(lists[0]), ["b", "d"]);
  }
});
