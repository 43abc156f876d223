// Tests the basic sorted-set commands. The expected replies are those of Redis 7.0.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { REDIS_STEP_MEMBERS } from "../../../../src/base/limits.ts";
import { Cost } from "../../../../src/redis_data/budget.ts";
import { CommandError } from "../../../../src/redis_data/command_error.ts";
import { handle, resolve } from "../calls.ts";
import { measureWork } from "../work.ts";
import { countTo, defineEdits, defineWork, FakeCollections } from "./fake_collections.ts";

Deno.test(defineEdits("ZADD applies its conditions, and counts updates only with CH", [
  ["ZADD z XX 1 a", 0],
  ["ZADD z 1 a 2 b", 2, "z"],
  ["ZADD z CH 1 a", 0],
  ["ZADD z 3 a", 0, "z"],
  ["ZADD z CH 1 a 3 c", 2, "z"],
  ["ZADD z NX CH 9 a 4 d", 1, "z"],
  ["ZADD z XX CH 0 a 5 e", 1, "z"],
  ["ZADD z GT CH 0 a 1 b 6 d 7 f", 2, "z"],
  ["ZADD z LT CH 0 a 3 b 5 d 8 g", 2, "z"],
  ["ZRANGE z 0 -1 WITHSCORES", ["a", "0", "b", "2", "c", "3", "d", "5", "f", "7", "g", "8"]],
  ["ZADD z NX GT 1 a", "error: ERR GT, LT, and/or NX options at the same time are not compatible"],
  ["ZADD z GT LT 1 a", "error: ERR GT, LT, and/or NX options at the same time are not compatible"],
  ["ZADD z NX XX 1 a", "error: ERR XX and NX options at the same time are not compatible"],
  ["ZADD z NX CH", "error: ERR syntax error"],
  ["ZADD z 1 a 2", "error: ERR syntax error"],
]));

Deno.test(defineEdits("an increment returns the new score, or nil if a condition rejects it", [
  ["ZADD z INCR 2 a", "2", "z"],
  ["ZADD z INCR 0 a", "2"],
  ["ZADD z GT INCR 0 a", null],
  ["ZADD z LT INCR 0 a", null],
  ["ZADD z LT INCR -1 a", "1", "z"],
  ["ZADD z NX INCR 1 a", null],
  ["ZADD z XX INCR 1 b", null],
  ["ZADD z INCR 1 a 1 b", "error: ERR INCR option supports a single increment-element pair"],
  ["ZINCRBY z 0 a", "1"],
  ["ZINCRBY z 0 b", "0", "z"],
  ["ZINCRBY z inf a", "inf", "z"],
  ["ZINCRBY z -inf a", "error: ERR resulting score is not a number (NaN)"],
  ["ZADD z INCR -inf a", "error: ERR resulting score is not a number (NaN)"],
  ["ZMSCORE z a b c", ["inf", "0", null]],
]));

Deno.test(defineEdits("ranks and pops count from the requested end", [
  ["ZPOPMIN z", []],
  ["ZPOPMIN z 1", []],
  ["ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g", 7, "z"],
  ["ZRANK z b", 1],
  ["ZREVRANK z b", 5],
  ["ZRANK z x", null],
  ["ZREVRANK z x", null],
  ["ZSCORE z x", null],
  ["ZPOPMIN z 0", []],
  ["ZPOPMIN z", ["a", "1"], "z"],
  ["ZPOPMAX z 2", ["g", "7", "f", "6"], "z"],
  ["ZMPOP 2 none z MAX", ["z", [["e", "5"]]], "z"],
  ["ZMPOP 1 z min COUNT 2", ["z", [["b", "2"], ["c", "3"]]], "z"],
  ["ZMPOP 1 z UP", "error: ERR syntax error"],
  ["ZMPOP 2 z z", "error: ERR syntax error"],
  ["ZMPOP 0 z MIN", "error: ERR numkeys should be greater than 0"],
  ["ZPOPMAX z 9", ["d", "4"], "z"],
  ["ZMPOP 1 z MIN", null],
]));

Deno.test(
  defineWork(
    "ZADD charges each score and member, and can pause before each member",
    [],
    [["ZADD z 1 a 2 b", 2 * (Cost.readMember + Cost.step + Cost.insertedMember), 2]],
  ),
);

Deno.test("ZADD sorts many new members in steps, at its end or before it moves a member", () => {
  const pairs = countTo(REDIS_STEP_MEMBERS + 1).flatMap((n) => [n, n]);
  for (const more of [[], ["-1", "5"]]) {
    const collections = new FakeCollections();
    const request = ["ZADD", "z", ...pairs, ...more];
    const { pauses } = measureWork(() => collections.start(request), { isLate: true });
    assert(pauses > (pairs.length + more.length) / 2);
  }
});

Deno.test("ZPOPMIN takes at most a count", () => {
  assertThrows(() => handle("collection", "ZPOPMIN z 1 2"), CommandError, "ERR");
});

Deno.test("ZADD discloses a score only with the INCR option", () => {
  const reveals = (request) => {
    const { command, call } = resolve(request);
    return command.reveals(call.words);
  };
  const requests = ["ZADD z XX CH incr 1 a", "ZADD z 1 incr", "ZADD z NX CH"];
  assertEquals(requests.map(reveals), [true, false, false]);
});

Deno.test("ZSCAN omits the members that a range removal has left in the index", () => {
  const pairs = countTo(1003).flatMap((n) => [n, n]);
  const collections = new FakeCollections([["ZADD", "z", ...pairs], "ZREMRANGEBYRANK z 1 -2"], {
    isLarge: true,
  });
  assertEquals(collections.run("ZSCAN z 0 COUNT 2000"), ["0", ["0", "0", "1002", "1002"]]);
});
