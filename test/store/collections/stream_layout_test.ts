// Tests the items of a large stream: their encodings, their validation and their JSON.

import { assertEquals, assertThrows } from "@std/assert";
import { renderCollectionJson } from "../../../src/store/collections/layouts.ts";
import {
  encodeStreamId,
  encodeStreamNumber,
  lengthPrefixed,
  STREAM,
  StreamItemReader,
} from "../../../src/store/collections/stream_layout.ts";
import { listsFrom, STREAM_TYPE } from "../builders.ts";
import { itemWith } from "./items.ts";

const ID = encodeStreamId("1-2");
const [ONE, NAN] = [1, NaN].map(encodeStreamNumber);
const GROUP = lengthPrefixed("g");

Deno.test("an ID is two canonical unsigned 64-bit integers", () => {
  for (const id of ["0-0", `${2n ** 53n - 1n}-${2n ** 53n + 1n}`, `${2n ** 64n - 1n}-1`]) {
    assertEquals(new StreamItemReader(encodeStreamId(id)).id(), id);
  }
  for (const id of [["1-2"], "1", "01-2", `${2n ** 64n}-0`, `0-${2n ** 64n}`]) {
    assertThrows(() => encodeStreamId(id), TypeError);
  }
});

Deno.test("a string's length takes a second byte from 128 on", () => {
  for (const [length, head] of [[127, "\x7f"], [128, "\x80\x01"]]) {
    const text = "x".repeat(length);
    assertEquals(lengthPrefixed(text), head + text);
    const reader = new StreamItemReader(head + text + "rest");
    assertEquals([reader.text(), reader.rest()], [text, "rest"]);
  }
});

Deno.test("a stream's JSON survives conversion with large IDs, long names and any read count", () => {
  const long = "x".repeat(128);
  const last = `${2n ** 64n - 1n}-${2n ** 53n + 1n}`;
  const consumers = {
    a: { seen: 0, pending: [["1-0", 5, 1], ["1-1", 6, 2]] },
    b: { seen: 7, pending: [[last, 8, 3]] },
  };
  const json = JSON.stringify({
    entries: [["1-0", 0, long], ["1-1", 1, "v", "w"], ["1-2", 0, ""], [last, 0, "v"]],
    fields: [[long], ["f", "g"]],
    last,
    added: 4,
    deleted: "0-0",
    groups: { g: { last, read: 0, consumers }, [long]: { last: "0-0", read: null, consumers: {} } },
  });
  const lists = listsFrom(STREAM_TYPE, json);
  assertEquals(renderCollectionJson(STREAM_TYPE, lists, json.length), json);
  assertEquals(renderCollectionJson(STREAM_TYPE, lists, json.length - 1), undefined);
});

Deno.test("JSON with a malformed entry, count or field is rejected", () => {
  const withEntry = (entry, fields = [["f"]]) => ({ entries: [entry], fields });
  const rows = [
    [{ other: 1 }, "unknown field"],
    [withEntry(["1-0", 1, "v"]), "malformed stream entry"],
    [withEntry(["1-0", 0, "v", "w"]), "malformed stream entry"],
    [withEntry(["1-0", 0], [[]]), "malformed stream entry"],
    [withEntry(["1-0", 0, 5]), "JSON string"],
    ...[-1, 0.5, "1"].map((
      added,
    ) => [{ last: "0-0", deleted: "0-0", added }, "non-negative integer"]),
  ];
  for (const [json, message] of rows) {
    assertThrows(() => STREAM.read(json, String), TypeError, message);
  }
});

Deno.test("an item is valid only with the exact layout of its list", () => {
  const pair = lengthPrefixed("f") + lengthPrefixed("v".repeat(128));
  const emptyIn = (length) => "\x80".repeat(length - 1) + "\0";
  const valid = [
    [0, ID, pair + pair],
    [0, ID, emptyIn(5) + "\0"],
    [1, "", ID + ID + ONE],
    [1, GROUP, ID + ONE],
    [1, `${GROUP}\0c`, ONE],
    [2, GROUP + ID, ONE + ONE],
    [2, GROUP + ID, ONE + ONE + "c"],
    [3, GROUP + GROUP + ID, ""],
  ];
  const invalid = [
    ...["", GROUP, pair.slice(0, -1), emptyIn(6) + "\0"].map((value) => [0, ID, value]),
    [0, ID + "x", pair],
    ...[ID + ONE, ID + ID + NAN, ID + ID + ONE + "x"].map((value) => [1, "", value]),
    [1, GROUP, ONE],
    [1, `${GROUP}xc`, ONE],
    [1, `${GROUP}\0c`, NAN],
    ...[NAN + ONE, ONE + NAN, ONE + ONE.slice(0, 7)].map((value) => [2, GROUP + ID, value]),
    [2, GROUP + ID + "x", ONE + ONE],
    [3, GROUP + ID, ""],
    [3, GROUP + GROUP + ID, "x"],
    [4, GROUP + GROUP + ID, ""],
  ];
  const isItem = ([list, key, value]) => STREAM.isItem(list, itemWith(key, value));
  assertEquals([valid.filter(isItem), invalid.filter(isItem)], [valid, []]);
});

Deno.test("a pending entry must be listed for its own consumer in both lists, or in neither", () => {
  const pending = [2, [GROUP + ID, ONE + ONE + "c"]];
  const owned = [3, [GROUP + lengthPrefixed("c") + ID, ""]];
  const foreign = [2, [GROUP + ID, ONE + ONE + "d"]];
  const rows = [
    [[pending, owned], true],
    [[], true],
    [[pending], false],
    [[foreign, owned], false],
  ];
  for (const [items, agrees] of rows) {
    const lookup = (list, key) => items.find((one) => one[0] === list && one[1][0] === key)?.[1][1];
    assertEquals([pending, owned].map((one) => STREAM.linked.agree(...one, lookup)), [
      agrees,
      agrees,
    ]);
  }
});
