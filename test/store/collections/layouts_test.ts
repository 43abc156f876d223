// Tests the conversion between large collections and JSON, as a whole and in pages, against the
// inline collection codecs.

import { assert, assertEquals } from "@std/assert";
import { bytesFromLatin1, latin1FromRange } from "../../../src/base/bytes.ts";
import { Level } from "../../../src/base/levels.ts";
import {
  type AnyCollection,
  CONTENT_TYPES,
  decodeStoredCollection,
  encodeCollection,
  type Kind,
  measureJson,
} from "../../../src/redis_data/codec.ts";
import { SortedSet } from "../../../src/redis_data/sorted_set.ts";
import { Stream } from "../../../src/redis_data/stream.ts";
import { ConsumerGroup } from "../../../src/redis_data/stream_group.ts";
import {
  CollectionEditBuilder,
  editsFromJson,
  type ItemsPosition,
  type Lists,
  NewItem,
  scoreAt,
} from "../../../src/store/mod.ts";
import { writeByteJson } from "../../../src/base/binary_safe_json.ts";
import { JsonWriter } from "../../../src/store/collections/json_writer.ts";
import { largeTest } from "../../support/scale.ts";
import { generator } from "../random.ts";
import { Driver, testSeed } from "../support.ts";
import { copyInto } from "../../../src/redis_data/conversion.ts";
import { finish } from "../../../src/redis_data/steps.ts";
import { DOCUMENT_ITEM_WORK_BYTES } from "../../../src/base/limits.ts";
import {
  findLayout,
  formatScore,
  hasKeyedItems,
  isCollectionType,
  itemsAfter,
  mayFitDocument,
  measureDocumentWork,
  parsePageItems,
  renderCollectionJson,
} from "../../../src/store/collections/layouts.ts";
import { HASH, LIST, listsFrom, SET, SORTED_SET, STREAM_TYPE, TEXT } from "../builders.ts";
import { itemWith, spliceOf } from "./items.ts";

const random = generator(testSeed());

function text(): string {
  const all = ["", "é".normalize(), "\xff\xfe", '"\\\n', "plain", "x".repeat(300)];
  const own = `${random(1e6)}${all[random(all.length)]}`;
  // The result is a latin1 string that holds either UTF-8 or arbitrary bytes.
  return random(5) === 0 ? String.fromCharCode(...new TextEncoder().encode(own)) : own;
}

function texts(count: number): string[] {
  return Array.from({ length: count }, text);
}

function stream(count: number): Stream {
  const made = new Stream();
  for (let i = 1; i <= count; i++) {
    const fields = random(3) === 0 ? texts(2) : ["a", "b"];
    made.add({ id: `${1_700_000_000_000 + i}-${random(9)}`, fields, values: texts(2) });
  }
  for (const name of ["", "workers", "\xff"]) {
    const group = new ConsumerGroup("17-0", name === "" ? undefined : 3);
    for (const consumer of ["", "one", "two"]) {
      group.seenMs.set(consumer, random(1e6));
      for (let i = 0; i < count / 9; i++) {
        const id = `${1_700_000_000_000 + random(count)}-0` as const;
        if (group.find(id) === undefined) {
          group.put({ id, consumer, deliveredMs: random(1e6), deliveries: 1 + random(9) });
        }
      }
    }
    made.groups.set(name, group);
  }
  made.deleted = "18446744073709551615-18446744073709551615";
  return made;
}

const SCORES = [0, -0, 1.5, -1e300, Infinity, -Infinity, 7];

const MADE: Record<Kind, (count: number) => AnyCollection> = {
  hash: (count) => new Map(texts(count).map((field) => [field, text()])),
  list: texts,
  set: (count) => new Set(texts(count)),
  zset: (count) =>
    new SortedSet(
      Array.from(new Set(texts(count)), (member) => ({
        member,
        score: random(2) === 0 ? SCORES[random(SCORES.length)] : random(1000),
      })),
    ),
  stream,
};

/** Decodes a collection into a canonical form, with hashes, sets and consumer groups sorted. */
function plainly(kind: Kind, document: string): unknown {
  const value = decodeStoredCollection(kind, document);
  assert(value !== undefined, document.slice(0, 1000));
  if (value instanceof Stream) {
    const { entries, last, added, deleted } = value;
    const groups = Array.from(
      value.groups,
      ([name, { last, read, seenMs, pending }]) => [name, last, read, [...seenMs].sort(), pending],
    );
    return [entries, last, added, deleted, groups.sort()];
  }
  if (value instanceof SortedSet) {
    return value.ranked.map(({ member, score }) => [member, score + 0]);
  }
  return Array.isArray(value) ? value : [...value].sort();
}

class Held {
  readonly driver = new Driver(Level.LargeCollections);

  constructor(readonly contentType: string) {}

  add(document: string): string {
    const revision = this.driver.store.get("k")?.revision ?? 0;
    const { edits } = editsFromJson(this.contentType, document, revision === 0)!;
    const { contentType } = this;
    const { result } = this.driver.apply({
      kind: "txn",
      compares: [{ target: "revision", operator: "=", key: "k", revision }],
      then: [{ kind: "edit", key: "k", contentType, isNew: revision === 0, edits }],
      else: [],
    });
    return result.kind;
  }

  get lists(): Lists {
    return this.driver.store.lists("k")!;
  }

  get document(): string {
    return this.driver.store.read("k")!.value as string;
  }

  pages(itemsMax: number): string[] {
    const pages: string[] = [];
    let after: ItemsPosition | undefined;
    do {
      const { record, next } = this.driver.store.readItems({ key: "k", after, itemsMax });
      pages.push(record!.value as string);
      after = next;
    } while (after !== undefined);
    return pages;
  }
}

for (const [kind, make] of Object.entries(MADE)) {
  largeTest(
    `a large ${kind} has the same JSON as an inline one, and can be rebuilt from its pages`,
    () => {
      const name = kind as Kind;
      const contentType = CONTENT_TYPES[name];
      for (const count of [1, 40, 700]) {
        const document = encodeCollection(make(count));
        const held = new Held(contentType);
        assertEquals(held.add(document), "txn");
        const expected = plainly(name, document);
        assertEquals(plainly(name, held.document), expected);
        for (const itemsMax of [7, 100]) {
          const copy = new Held(contentType);
          for (const page of held.pages(itemsMax)) assertEquals(copy.add(page), "txn", page);
          assertEquals(plainly(name, copy.document), expected);
          assertEquals(copy.lists.map((list) => list?.size), held.lists.map((list) => list?.size));
        }
        const [first] = held.pages(7);
        if (kind !== "list") assertEquals(held.add(first), "txn-failed");
      }
    },
  );
}

Deno.test("malformed JSON yields no edits, and duplicate members are merged", () => {
  const wrong = ["", "{", "[]", '{"a":[]}', '{"entries":[["0-0",0,"v"]],"fields":[[]]}'];
  for (const document of wrong) {
    assertEquals(editsFromJson(CONTENT_TYPES.stream, document, true), undefined, document);
  }
  assertEquals(editsFromJson(CONTENT_TYPES.zset, '["a"]', true), undefined);
  assertEquals(editsFromJson("text/plain", "[]", true), undefined);
  const held = new Held(CONTENT_TYPES.zset);
  held.add('[["b",2],["a",2],["b",1],["c",-0],["d",0]]');
  assertEquals(held.document, '[["c",0],["d",0],["b",1],["a",2]]');
  assertEquals(held.lists[0]?.find(bytesFromLatin1("")), 0);
  const set = new Held(CONTENT_TYPES.set);
  set.add('["b","a","a",7]');
  assertEquals(set.document, '["7","a","b"]');
});

Deno.test("a collection whose JSON exceeds the maximum value size is read as a marker", () => {
  const held = new Held(CONTENT_TYPES.list);
  held.add(JSON.stringify(Array.from({ length: 100 }, () => "12345678")));
  const { store } = held.driver;
  store.documentSizeBytesMax = 1101;
  assertEquals(held.document.length, 1101);
  store.documentSizeBytesMax = 1100;
  assertEquals(store.read("k")?.value, { long: "" });
  const query = { start: "", end: undefined, reverse: false, limit: 9, sizeBytesMax: 1e6 };
  assertEquals(store.page({ ...query, want: "records" }, "stop").records[0].value, { long: "" });
});

Deno.test("NewItem grows its buffer for every kind of field", () => {
  const long = "x".repeat(2000);
  for (const padding of [1010, 1016, 1018, 1020]) {
    const item = new NewItem().begin(0).text("p".repeat(padding)).u32(7).u64(8n).score(1)
      .range(bytesFromLatin1(long), 0, long.length).text(long);
    const view = new DataView(item.bytes.buffer, 1 + padding);
    assertEquals(
      [view.getUint32(0), view.getBigUint64(4), scoreAt(item.bytes, 13 + padding)],
      [...[7, 8n, 1]],
    );
    assertEquals(latin1FromRange(item.bytes, 21 + padding, item.end), long + long);
  }
});

Deno.test("the edits built from members equal those built from their JSON", () => {
  const members = [...new Set(texts(500))];
  const structures = {
    hash: new Map(members.map((member) => [member, text()])),
    list: texts(500),
    set: new Set(members),
    zset: new SortedSet(members.map((member) => ({ member, score: random(20) / 4 - 2 }))),
  };
  for (const [kind, collection] of Object.entries(structures)) {
    const expected = editsFromJson(CONTENT_TYPES[kind as Kind], encodeCollection(collection), true);
    const builder = new CollectionEditBuilder();
    finish(copyInto(builder, collection));
    assertEquals(builder.take(), expected!.edits, kind);
    assert(measureJson(collection) <= encodeCollection(collection).length, kind);
  }
});

Deno.test("the JSON writer formats strings and numbers like the inline codec", () => {
  const out = new JsonWriter();
  const everyByte = Array.from({ length: 256 }, (_, byte) => `a${String.fromCharCode(byte)}`);
  for (const one of [...everyByte, everyByte.join("").repeat(9), ...texts(200)]) {
    const expected = writeByteJson((quote) => quote(one));
    assertEquals(out.string(bytesFromLatin1(one), 0, one.length).take(), expected);
  }
  for (let power = 1; power <= 1e17; power *= 10) {
    for (
      const one of [power - 1, power, power + 1, 9 * power - 1, -power, power / 3, 2 ** 53 - 1]
    ) {
      assertEquals(out.number(one).take(), String(one));
    }
  }
});

Deno.test("an item is valid only in its own list and with its type's layout", () => {
  const scoreOf = (number) => latin1FromRange(new NewItem().begin(8).score(number).bytes, 1, 9);
  const [one, nan] = [1, NaN].map(scoreOf);
  const rows = [
    [HASH, [[0, "f", "v"]], [[1, "f", "v"]]],
    [SET, [[0, "m", ""]], [[1, "m", ""], [0, "m", "v"]]],
    [LIST, [[0, "", "v"]], [[1, "", "v"], [0, "k", "v"]]],
    [
      SORTED_SET,
      [[0, one, ""], [0, one + "m", ""]],
      [[0, one, "v"], [0, one.slice(0, 7), ""], [0, nan, ""]],
    ],
    [SORTED_SET, [[1, "m", one]], [[2, "m", one], [1, "m", one + "x"], [1, "m", nan]]],
  ];
  for (const [type, valid, invalid] of rows) {
    const isItem = ([list, key, value]) => findLayout(type).isItem(list, itemWith(key, value));
    assertEquals([valid.filter(isItem), invalid.filter(isItem)], [valid, []]);
  }
});

Deno.test("scores without a JSON form are written so that they parse back", () => {
  assertEquals([Infinity, -Infinity, -0, 0, 1.5].map(formatScore), [
    "1e999",
    "-1e999",
    "-0",
    "0",
    "1.5",
  ]);
  assertEquals(editsFromJson(SORTED_SET, '[["a","1"]]', true), undefined);
});

Deno.test("an unknown content type has no items, pages or JSON", () => {
  const bounds = { itemsMax: 1, sizeBytesMax: 1 };
  assertEquals(
    [isCollectionType(TEXT), hasKeyedItems(TEXT), mayFitDocument(TEXT, [], 9)],
    [false, false, false],
  );
  assertEquals(itemsAfter(TEXT, [], undefined, bounds), undefined);
  assertEquals(
    [parsePageItems(TEXT, "[]"), editsFromJson(TEXT, "[]", true)],
    [undefined, undefined],
  );
});

Deno.test("a page's items are parsed without derived items, and only from valid JSON", () => {
  assertEquals(parsePageItems(HASH, '{"f":"v"}'), [["f", "v"]]);
  assertEquals(parsePageItems(SORTED_SET, '[["a",1]]').length, 1);
  assertEquals(parsePageItems(HASH, "[]"), undefined);
});

Deno.test("a page resumes after its last key even if that is gone, and a list after its index", () => {
  const pageAfter = (type, key, place) =>
    itemsAfter(
      type,
      listsFrom(type, '["a","c","d"]'),
      { list: 0, key, place },
      { itemsMax: 9, sizeBytesMax: 99 },
    );
  const pages = [[SET, "a", 9], [SET, "b", 9], [SET, "d", 0], [LIST, "", 2]].map((one) =>
    pageAfter(...one)
  );
  assertEquals(pages.map(({ document }) => document), ['["c","d"]', '["c","d"]', "[]", '["d"]']);
});

Deno.test("a page ends exactly at its bounds, within a list and between two lists", () => {
  const next = (type, json, itemsMax, sizeBytesMax) =>
    itemsAfter(type, listsFrom(type, json), undefined, { itemsMax, sizeBytesMax }).next;
  const bounds = [[2, 99], [9, 4], [9, 5], [3, 99]];
  const second = { list: 0, key: "b", place: 2 };
  assertEquals(bounds.map((one) => next(SET, '["a","b","c"]', ...one)), [
    second,
    second,
    undefined,
    undefined,
  ]);
  const stream =
    '{"entries":[["1-0",0,"v"]],"fields":[["f"]],"last":"1-0","added":1,"deleted":"0-0"}';
  const metadata = { list: 1, key: "", place: 1 };
  const found = [[1, 99], [9, 41], [9, 42]].map((one) => next(STREAM_TYPE, stream, ...one));
  assertEquals(found, [metadata, metadata, undefined]);
});

Deno.test("the JSON may fit unless the number or the size of the items rules that out", () => {
  const rows = [
    [LIST, [{ size: 4, itemBytes: 4 }], 12],
    [SORTED_SET, [{ size: 2, itemBytes: 42 }], 30],
    [STREAM_TYPE, [undefined, { itemBytes: 30 }, { itemBytes: 10 }, { itemBytes: 99 }], 10],
  ];
  for (const [type, lists, leastBytes] of rows) {
    assertEquals([leastBytes - 1, leastBytes].map((max) => mayFitDocument(type, lists, max)), [
      false,
      true,
    ]);
  }
  assertEquals(
    measureDocumentWork([undefined, { size: 2, itemBytes: 5 }]),
    5 + 2 * DOCUMENT_ITEM_WORK_BYTES,
  );
});

Deno.test("the JSON is rendered up to exactly its limit, also with a missing list", () => {
  const render = (max) => renderCollectionJson(SET, listsFrom(SET, '["a"]'), max);
  assertEquals(
    [render(4), render(5), renderCollectionJson(SET, [undefined], 2)],
    [undefined, '["a"]', "[]"],
  );
});

Deno.test("JSON is inserted by key only into an existing keyed collection", () => {
  assertEquals(editsFromJson(SET, '["b","a","b"]', false), {
    edits: spliceOf(0, "by-key", 0, ["a"], ["b"]),
    itemCount: 2,
  });
  assertEquals(editsFromJson(SET, '["a"]', true).edits, spliceOf(0, "end", 0, ["a"]));
  assertEquals(editsFromJson(LIST, '["a"]', false).edits, spliceOf(0, "end", 0, ["", "a"]));
  assertEquals(editsFromJson(SET, "[]", true), { edits: new Uint8Array(), itemCount: 0 });
});
