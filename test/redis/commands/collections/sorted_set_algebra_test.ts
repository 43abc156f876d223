// Tests unions, intersections and differences of sorted sets, against the replies of Redis 7.0.

import { assertEquals } from "@std/assert";
import { extractKeys } from "../../../../src/redis/commands/command_info.ts";
import { Cost, hashCost } from "../../../../src/redis_data/budget.ts";
import { resolve } from "../calls.ts";
import { defineEdits, defineWork } from "./fake_collections.ts";

Deno.test(defineEdits("plain sets count as sorted sets whose scores are 1", [
  ["ZADD z 5 1 6 2 7 3", 3, "z"],
  ["SADD s 2 4", 2, "s"],
  ["ZUNION 3 z s none WITHSCORES", ["4", "1", "1", "5", "2", "7", "3", "7"]],
  ["ZINTER 2 z s WEIGHTS 1 3 WITHSCORES", ["2", "9"]],
  ["ZADD y 9 2", 1, "y"],
  ["ZINTER 2 y s WEIGHTS 1 3 WITHSCORES", ["2", "12"]],
  ["ZDIFF 2 z s", ["1", "3"]],
  ["ZDIFF 2 s z WITHSCORES", ["4", "1"]],
  ["ZINTERCARD 2 z z LIMIT 2", 2],
  ["ZINTERCARD 2 z z LIMIT 0", 3],
  ["ZINTERCARD 2 z none", 0],
  ["ZDIFFSTORE d 3 z s y", 2, "d"],
  ["ZINTERSTORE d 2 d s", 0, "d"],
]));

Deno.test(defineEdits("MIN and MAX choose a score in any order of the sets, and NaN becomes 0", [
  ["ZADD a 1 x 4 y inf z", 3, "a"],
  ["ZADD b 2 x 3 y -inf z", 3, "b"],
  ["ZUNION 2 a b AGGREGATE MIN WITHSCORES", ["z", "-inf", "x", "1", "y", "3"]],
  ["ZUNION 2 a b AGGREGATE MAX WITHSCORES", ["x", "2", "y", "4", "z", "inf"]],
  ["ZINTER 2 a b WITHSCORES", ["z", "0", "x", "3", "y", "7"]],
  ["ZUNION 1 a WEIGHTS 0 WITHSCORES", ["x", "0", "y", "0", "z", "0"]],
  ["ZINTER 2 a b WEIGHTS 1 0 AGGREGATE MIN WITHSCORES", ["x", "0", "y", "0", "z", "inf"]],
  ["ZADD c 0 x", 1, "c"],
  ["ZUNION 2 c c WEIGHTS 1 -1 AGGREGATE MIN WITHSCORES", ["x", "0"]],
  ["ZUNION 2 c c WEIGHTS -1 1 AGGREGATE MAX WITHSCORES", ["x", "-0"]],
]));

Deno.test(defineEdits("each form of a combination accepts only its own, complete options", [
  ["ZUNION 0 a", "error: ERR at least 1 input key is needed for 'zunion' command"],
  ["ZUNION 2 a", "error: ERR syntax error"],
  ["ZUNION 2 a b WEIGHTS 1", "error: ERR syntax error"],
  ["ZUNION 1 a WEIGHTS x", "error: ERR weight value is not a float"],
  ["ZUNION 1 a OTHER 1", "error: ERR syntax error"],
  ["ZUNION 1 a OTHER MIN", "error: ERR syntax error"],
  ["ZUNION 1 a AGGREGATE", "error: ERR syntax error"],
  ["ZUNION 1 a AGGREGATE MEAN", "error: ERR syntax error"],
  ["ZDIFF 1 a WEIGHTS 1", "error: ERR syntax error"],
  ["ZDIFFSTORE d 1 a AGGREGATE MIN", "error: ERR syntax error"],
  ["ZUNIONSTORE d 1 a WITHSCORES", "error: ERR syntax error"],
]));

Deno.test("the keys of a combination include its destination, unless its count is invalid", () => {
  const keys = ["ZUNION 2 a b WITHSCORES", "ZUNIONSTORE d 1 a b", "ZUNIONSTORE d 2 a"]
    .map((request) => resolve(request))
    .map(({ command, call }) => extractKeys(command, call.words));
  assertEquals(keys, [["a", "b"], ["d", "a"], []]);
});

const hashed = hashCost("m") + Cost.element;

Deno.test(defineWork("an intersection lists its smallest set and charges each lookup", [
  "ZADD a 1 m 2 n 3 o",
  "ZADD b 1 m",
], [
  ["ZINTERCARD 2 a b", 2 * Cost.key + Cost.step + 2 * hashed, 2 + 1 + 2],
]));
