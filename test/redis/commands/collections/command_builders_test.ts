// Tests the scans, the random sampling and the argument parsers that collection commands share.

import { assertEquals, assertThrows } from "@std/assert";
import { REDIS_ITEMS_READ_MAX, REDIS_SAMPLE_MAX } from "../../../../src/base/limits.ts";
import { sample } from "../../../../src/redis/commands/collections/command_builders.ts";
import { Cost } from "../../../../src/redis_data/budget.ts";
import { CommandError } from "../../../../src/redis_data/command_error.ts";
import { finish } from "../../../../src/redis_data/steps.ts";
import { measureWork } from "../work.ts";
import { countTo, defineEdits, defineWork, FakeCollections } from "./fake_collections.ts";

/** Returns a stand-in for a large collection whose members are their indexes. */
const largeOf = (size) => ({
  builder: {},
  size,
  slice: (from, to) => Array.from({ length: to - from }, (_, i) => from + i),
});

Deno.test(defineEdits("a scan validates its cursor and options, and filters by its pattern", [
  ["SSCAN none 0", ["0", []]],
  ["HSET h aa 1 ab 2 b 3", 3, "h"],
  ["HSCAN h x", "error: ERR invalid cursor"],
  ["HSCAN h 0 MATCH", "error: ERR syntax error"],
  ["HSCAN h 0 MATCH a* COUNT 5", ["0", ["aa", "1", "ab", "2"]]],
  ["HSCAN h 0 MATCH 1", ["0", []]],
  ["ZADD z 1.5 a", 1, "z"],
  ["ZSCAN z 0 COUNT 1", ["0", ["a", "1.5"]]],
]));

Deno.test("a scan of a large collection returns COUNT members, and ends with the last one", () => {
  const collections = new FakeCollections(["SADD s a b c d"], { isLarge: true });
  for (const [count, pages] of [[1, "a b c d"], [2, "ab cd"], [3, "abc d"], [4, "abcd"]]) {
    const found = [];
    let cursor = "0";
    do {
      const [next, members] = collections.run(`SSCAN s ${cursor} COUNT ${count}`);
      found.push(members.join(""));
      cursor = next;
    } while (cursor !== "0" && found.length < 9);
    assertEquals(found.join(" "), pages);
  }
});

Deno.test(defineEdits("a random read returns one member, a list, or pairs", [
  ["SRANDMEMBER none", null],
  ["SRANDMEMBER none 1", []],
  ["HSET h f v", 1, "h"],
  ["HRANDFIELD h", "f"],
  ["HRANDFIELD h 2", ["f"]],
  ["HRANDFIELD h -2 withvalues", ["f", "v", "f", "v"]],
  ["ZADD z 2 m", 1, "z"],
  ["ZRANDMEMBER z 1 WITHSCORES", ["m", "2"]],
  ["ZRANDMEMBER z 1 WITHVALUES", "error: ERR syntax error"],
]));

Deno.test("a sample without repetition draws from the members that remain", () => {
  const draw = (seed) => finish(sample([..."abcd"].values(), 3, { seed })).join("");
  const drawn = Array.from({ length: 2400 }, (_, seed) => draw(seed));
  const counts = [...Map.groupBy(drawn, (members) => members).values()].map(({ length }) => length);
  // Each of the 24 arrangements is expected 100 times, with a deviation of 10.
  assertEquals([counts.length, counts.filter((count) => Math.abs(count - 100) > 40)], [24, []]);
  assertEquals(drawn.filter((members) => new Set(members).size < 3), []);
  assertEquals(draw(7), drawn[7]);
  assertEquals(finish(sample(new Set("abc"), 3, { seed: 1 })), [..."abc"]);
  assertEquals(finish(sample(new Set("abc"), 0, { seed: 1 })), []);
  assertEquals(finish(sample(new Set(), -2, { seed: 1 })), []);
});

Deno.test("a sample is limited in its length, and in the members that it reads", () => {
  const call = { seed: 1 };
  const start = (members, count) => () =>
    measureWork(() => sample(members, count, call).next(), { isLate: true });
  start(new Set("a"), -REDIS_SAMPLE_MAX)();
  assertThrows(start(new Set("a"), -REDIS_SAMPLE_MAX - 1), CommandError, "the limit is 1000000");
  const tooMany = REDIS_ITEMS_READ_MAX + 1;
  assertThrows(start(largeOf(2 * tooMany), tooMany), CommandError, "may read at most");
  const { builder: _, ...inline } = largeOf(2 * tooMany);
  start(inline, tooMany)();
});

const { element, hashedMember, nestedReply, step } = Cost;

Deno.test(
  defineWork(
    "shared reads charge each member",
    ["HSET h a 1 b 2"],
    [
      ["HGETALL h", 2 * 2 * step, 1],
      ["HMGET h a x", 2 * hashedMember, 2],
      ["HSCAN h 0", 2 * 2 * element, 2],
      ["HRANDFIELD h 1", 2 * step + hashedMember + 2 * element, 2],
      ["HRANDFIELD h 1 WITHVALUES", 2 * step + hashedMember + element + 2 * nestedReply, 1],
    ],
  ),
);

Deno.test("a collection that Redis packs is scanned in one reply, whatever the COUNT", () => {
  const collections = new FakeCollections([["SADD", "s", ...countTo(3)]]);
  assertEquals(collections.run("SSCAN s 0 COUNT 1"), ["0", countTo(3)]);
});
