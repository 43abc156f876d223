// Tests that the summary of dropped changes hides no change, and which keys it still distinguishes.

import { assert, assertEquals } from "@std/assert";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import { BytesReader, BytesWriter } from "../../src/base/codec.ts";
import {
  DROPPED_GENERATION_EVENTS,
  DROPPED_PREFIX_LENGTH_MAX,
  DROPPED_PREFIXES_MAX,
} from "../../src/base/limits.ts";
import { DroppedKeys } from "../../src/store/dropped_keys.ts";
import { matchesFilter } from "../../src/store/watch_history.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { largeTest } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";

const at = (revision, subIndex = 0) => ({ revision, subIndex });
const key = (key) => ({ kind: "key", key });
const prefix = (prefix) => ({ kind: "prefix", prefix });
const random = new SeededRandom(testSeed());

/** Drops one change of each key, at the revisions after `revision`. Returns the last revision. */
function drop(dropped, revision, keys) {
  for (const text of keys) {
    dropped.add(bytesFromLatin1(text), 0, text.length, at(revision + 1), at(revision++));
  }
  return revision;
}

function encode(dropped) {
  const writer = new BytesWriter(64);
  dropped.write(writer);
  return writer.take();
}

const numbered = (stem, length) => Array.from({ length }, (_, i) => stem + i);

Deno.test("a few dropped keys are told apart exactly, by key and by position", () => {
  const dropped = new DroppedKeys();
  assert(dropped.mayMatch(key("a"), at(5)), "nothing is known before the first change");
  drop(dropped, 5, ["user/7", "user/80"]);
  assert(dropped.mayMatch(key("a"), at(4)));
  const filters = [key("user/7"), key("user/8"), prefix("user/8"), prefix("user/70"), prefix("")];
  const matches = (position) => filters.map((filter) => dropped.mayMatch(filter, position));
  assertEquals(matches(at(5)), [true, false, true, false, true]);
  assertEquals(matches(at(6)), [false, false, true, false, true]);
});

largeTest("a flood of distinct keys takes bounded space, and spares other prefixes", () => {
  const dropped = new DroppedKeys();
  const hex = () => random.int(2 ** 30).toString(16);
  drop(dropped, 0, ["config/a", ...numbered("page:", 50_000), ...numbered("", 50_000).map(hex)]);
  assertEquals([at(0), at(1)].map((from) => dropped.mayMatch(prefix("config/"), from)), [
    true,
    false,
  ]);
  assert(encode(dropped).length < DROPPED_PREFIXES_MAX * 32);
});

largeTest("the summary recovers from a flood, and forgets the oldest changes", () => {
  const dropped = new DroppedKeys();
  const flooded = drop(dropped, 0, numbered("user/", 5000));
  assert(dropped.mayMatch(key("user/4999x"), at(flooded - 1)));
  const bytes = bytesFromLatin1("user/4999");
  const end = 2 * DROPPED_GENERATION_EVENTS + 1;
  for (let i = flooded; i < end; i++) dropped.add(bytes, 0, bytes.length, at(i + 1), at(i));
  assertEquals(dropped.mayMatch(key("user/4999x"), at(end - DROPPED_GENERATION_EVENTS)), false);
  assertEquals(dropped.mayMatch(key("other"), at(flooded)), true);
});

Deno.test("no dropped change is hidden, and a copy or a snapshot continues alike", () => {
  const stems = ["", "a", "ab/", "x".repeat(DROPPED_PREFIX_LENGTH_MAX - 1)];
  for (const spread of [5, 300, 100_000]) {
    const draw = () => random.pick(stems) + random.int(spread).toString(7);
    const keys = Array.from({ length: 2000 }, draw);
    const dropped = new DroppedKeys();
    const half = drop(dropped, 0, keys.slice(0, 1000));
    const copies = [dropped.clone(), DroppedKeys.read(new BytesReader(encode(dropped)))];
    const before = encode(dropped);
    drop(dropped, half, keys.slice(half));
    for (const copy of copies) {
      assertEquals(encode(copy), before);
      drop(copy, half, keys.slice(half));
      assertEquals(encode(copy), encode(dropped));
    }
    keys.forEach((text, i) => {
      const filter = random.pick([key(text), prefix(text.slice(0, random.int(text.length + 1)))]);
      assert(matchesFilter(filter, text) && dropped.mayMatch(filter, at(i)), text);
    });
  }
});
