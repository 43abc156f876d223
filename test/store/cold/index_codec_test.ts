// Tests how the cold index of a checkpoint is encoded and validated (`cold/index_codec.ts`).

import { assert, assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { ColdIndex } from "../../../src/store/cold/cold_index.ts";
import { ColdIndexDecoder, encodeColdIndex } from "../../../src/store/cold/index_codec.ts";
import { FILE_SPAN_BYTES } from "../../../src/store/cold/value_log.ts";
import { ascii, f64, keysOf, numbered, recordOf, TEXT } from "../builders.ts";
import { StrictValueLog } from "./support.ts";
import { coldIndexOf, FILED } from "./fixtures.ts";
import { times } from "../../support/arrays.ts";

const MAX = Number.MAX_SAFE_INTEGER;

function varint(number) {
  return number < 128 ? [number] : [number % 128 | 128, ...varint(Math.floor(number / 128))];
}

/** Returns an entry. The default body has type 0, revision 1 and an empty inline value. */
function entry(shared, suffix, body = [0, 1, 0], flags = 0) {
  return [shared, suffix.length, body.length | flags, ...ascii(suffix), ...body];
}

/** Returns the entry of the key "a" with a value of 30 bytes, which takes 41 in its file. */
const filed = (address) => entry(0, "a", [0, 1, 60, ...varint(address)]);

function manifest(size, files = []) {
  const head = [1, ...f64(0), ...f64(size), 1, 1, 116, 0, 0, 0, files.length];
  return Uint8Array.from([...head, ...files.flat().flatMap(f64)]);
}

function decode(head, ...leaves) {
  const index = new ColdIndex(new StrictValueLog());
  const decoder = new ColdIndexDecoder(index);
  decoder.push(head);
  for (const leaf of leaves) {
    decoder.push(Uint8Array.from([leaf.length >> 8, leaf.length, ...leaf]));
  }
  return keysOf(index.range("", undefined));
}

const assertDamaged = (problem, ...chunks) =>
  assertThrows(() => decode(...chunks), CodecError, problem);

Deno.test("a decoded index has the records, expiries and files of the encoded one", () => {
  const records = times(
    400,
    (i) =>
      recordOf(numbered(i), i % 2 ? FILED : "", 1, { expiresAtMs: i % 3 ? undefined : 500 - i }),
  );
  const index = coldIndexOf(records);
  const copy = new ColdIndex(index.log);
  const decoder = new ColdIndexDecoder(copy);
  const progress = Array.from(
    encodeColdIndex(index, 7),
    (chunk) => (decoder.push(chunk), decoder.isComplete),
  );
  assertEquals([progress, decoder.hotCount, decoder.valueSizeBytesMax], [[false, true], 7, 30]);
  const observe = (
    one,
  ) => [one.size, one.expiringCount, one.nextDueMs, one.liveBytes, keysOf(one.due(110))];
  assertEquals(observe(copy), observe(index));
  assert(records.every(({ key }) => copy.get(key)?.contentType === TEXT));
  assertEquals(copy.sizeBytes, copy.leafBytes().reduce((sum, { length }) => sum + 320 + length, 0));
});

Deno.test("a replica without value files loads only a checkpoint without cold records", () => {
  const decoder = new ColdIndexDecoder(undefined);
  for (const chunk of encodeColdIndex(undefined, 3)) decoder.push(chunk);
  assert(decoder.isComplete);
  assertThrows(
    () => new ColdIndexDecoder(undefined).push(manifest(1)),
    CodecError,
    "no value files",
  );
});

Deno.test("a malformed manifest is rejected", () => {
  assertDamaged("unknown format 2", manifest(0).with(0, 2));
  assertDamaged("left over", Uint8Array.of(...manifest(0), 0));
  for (const files of [[[1, 9], [1, 9]], [[2, 9], [1, 9]], [[1, 0]]]) {
    assertDamaged("list of value files", manifest(1, files));
  }
});

Deno.test("the entries must add up to the manifest", () => {
  assertEquals(decode(manifest(1, [[0, 41]]), filed(0)), ["a"]);
  assertDamaged("more keys", manifest(1), [...entry(0, "a"), ...entry(0, "b")]);
  for (const sizeBytes of [40, 42]) {
    assertDamaged("do not add up", manifest(1, [[0, sizeBytes]]), filed(0));
  }
});

Deno.test("a value must lie within a file of the manifest", () => {
  const head = manifest(1, [[1, 41]]);
  assertEquals(decode(head, filed(2 * FILE_SPAN_BYTES - 41)), ["a"]);
  for (const address of [0, 2 * FILE_SPAN_BYTES - 40]) {
    assertDamaged("outside", head, filed(address));
  }
});

Deno.test("a leaf must start with a whole key, and end with a whole entry", () => {
  const rows = [
    [[0, 0], "no first key"],
    [entry(1, "a"), "no first key"],
    [[0, 0, 0], "malformed"],
    [[...entry(0, "a"), 0], "middle of an entry"],
    [entry(0, "a").slice(0, -1), "middle of an entry"],
  ];
  for (const [leaf, problem] of rows) assertDamaged(problem, manifest(2), leaf);
});

Deno.test("keys must ascend and share their longest prefix, within and across leaves", () => {
  const first = entry(0, "bb");
  for (const [shared, suffix] of [[2, "a"], [1, "c"], [0, "c"]]) {
    const key = "bb".slice(0, shared) + suffix;
    assertEquals(decode(manifest(2), [...first, ...entry(shared, suffix)]), ["bb", key]);
    assertEquals(decode(manifest(2), first, entry(0, key)), ["bb", key]);
  }
  for (const next of [entry(2, ""), entry(3, "c"), entry(1, "a"), entry(1, "bc"), entry(0, "a")]) {
    assertDamaged("ascending", manifest(2), [...first, ...next]);
  }
  for (const key of ["b", "bb", "ba"]) {
    assertDamaged("ascending", manifest(2), first, entry(0, key));
  }
  assertDamaged("ascending", manifest(2), entry(0, ""), entry(0, ""));
  assertEquals(decode(manifest(2), entry(0, ""), entry(0, "a")), ["", "a"]);
});

Deno.test("a key has at most 255 bytes", () => {
  const leaf = (suffix) => [...entry(0, "a".repeat(254)), ...entry(254, suffix)];
  assertEquals(decode(manifest(2), leaf("b")).length, 2);
  assertDamaged("too long", manifest(2), leaf("bb"));
});

Deno.test("a body must fill its entry, and hold a known type and safe integers", () => {
  const withRevision = (number) => entry(0, "a", [0, ...varint(number), 1, 0], 0x80);
  const withCreateRevision = (number) => entry(0, "a", [0, 1, ...varint(number), 0], 0x80);
  const withExpiry = (number) => entry(0, "a", [...varint(number), 0, 1, 0], 0x40);
  for (const make of [withRevision, withCreateRevision, withExpiry]) {
    for (const number of [1, MAX]) assertEquals(decode(manifest(1), make(number)), ["a"]);
    // The expiries above the safe integers mark absolute deadlines.
    assertDamaged("malformed", manifest(1), make(make === withExpiry ? 2 ** 54 : MAX + 1));
  }
  for (const leaf of [withExpiry(0), entry(0, "a", [1, 1, 0]), entry(0, "a", [0, 1, 0, 0])]) {
    assertDamaged("malformed", manifest(1), leaf);
  }
});
