// Tests SORT and SORT_RO. The expected replies are those of Redis 7.0.

import { assertEquals, assertThrows } from "@std/assert";
import { REDIS_REPLY_SIZE_BYTES_MAX } from "../../../../src/base/limits.ts";
import { extractKeys } from "../../../../src/redis/commands/command_info.ts";
import { Cost, hashCost, OverBudget, withStepBudget } from "../../../../src/redis_data/budget.ts";
import { finish } from "../../../../src/redis_data/steps.ts";
import { defineExchanges } from "../../exchanges.ts";
import { createPrincipal, handle, resolve } from "../calls.ts";
import { countTo, defineEdits, defineWork, FakeCollections } from "./fake_collections.ts";

Deno.test(defineEdits("SORT orders numbers or texts, and breaks numeric ties by the member", [
  ["RPUSH l 10 9 1.0 1 01", 5, "l"],
  ["SORT l", ["01", "1", "1.0", "9", "10"]],
  ["SORT l DESC", ["10", "9", "1.0", "1", "01"]],
  ["SORT l ALPHA", ["01", "1", "1.0", "10", "9"]],
  ["SORT l LIMIT 1 2", ["1", "1.0"]],
  ["SORT l LIMIT 1 0", []],
  ["SORT l LIMIT 0 1 STORE d", 1, "d"],
  ["SORT none STORE d", 0, "d"],
  ["SORT_RO l STORE d", "error: ERR syntax error"],
  ["SORT l OTHER d", "error: ERR syntax error"],
  [["RPUSH", "m", " 2", "", "1\u0000x"], 3, "m"],
  ["SORT m", ["", "1\x00x", " 2"]],
  ["HSET h f v", 1, "h"],
  ["SORT h", "error: WRONGTYPE Operation against a key holding the wrong kind of value"],
]));

Deno.test(defineEdits("SORT BY a constant keeps the order of a list or a sorted set", [
  ["RPUSH l 2 3 1", 3, "l"],
  ["SORT l BY nosort", ["2", "3", "1"]],
  ["SORT l BY nosort DESC", ["1", "3", "2"]],
  ["ZADD z 1 y 2 x", 2, "z"],
  ["SORT z BY nosort", ["y", "x"]],
  ["SORT z ALPHA", ["x", "y"]],
  ["SADD s b c a", 3, "s"],
  ["SORT s BY nosort STORE d", 3, "d"],
  ["LRANGE d 0 -1", ["a", "b", "c"]],
  ["SADD t 10 9", 2, "t"],
  ["SORT t", ["9", "10"]],
]));

Deno.test(defineExchanges("SORT reads weights and values from strings and hash fields", [
  ["RPUSH l c a b d", 4],
  ["MSET w_a 2 w_b 10 w_c 2 a_w 3 b_w 2 c_w 1 w_a-> arrow", "OK"],
  ["HSET h_a f 2", 1],
  ["HSET h_b f 1", 1],
  ["SORT l BY w_*", ["d", "a", "c", "b"]],
  ["SORT l BY w_* DESC", ["b", "c", "a", "d"]],
  ["SORT l BY *_w", ["d", "c", "b", "a"]],
  ["SORT l BY h_*->f", ["c", "d", "b", "a"]],
  ["SORT l BY w_* ALPHA LIMIT 0 2", ["d", "b"]],
  ["SORT l BY h_*->f ALPHA DESC LIMIT 0 2", ["a", "b"]],
  ["RPUSH m d a", 2],
  ["SORT m BY w_* ALPHA", ["d", "a"]],
  ["RPUSH n a d", 2],
  ["SORT n BY w_* ALPHA", ["d", "a"]],
  ["SORT l ALPHA LIMIT 0 1 GET # GET w_* GET h_*->f GET h_* GET w_*->f GET w_a GET w_*->", [
    "a",
    "2",
    "2",
    null,
    null,
    null,
    "arrow",
  ]],
  ["SORT l ALPHA LIMIT 2 2 GET w_* STORE d", 2],
  ["LRANGE d 0 -1", ["2", ""]],
]));

Deno.test("SORT with ALPHA keeps the order of members whose weights are equal", () => {
  new FakeCollections(["RPUSH l b c a"]).check([["SORT l BY w_* ALPHA", ["b", "c", "a"]]]);
});

Deno.test("SORT declares each key that it looks up once, and only those its token allows", () => {
  const collections = new FakeCollections(["RPUSH l 1 2 1"]);
  collections.client = { principal: createPrincipal("p", { prefixes: ["w", "v"] }) };
  collections.run("SORT l BY w* GET # GET v*->f");
  assertEquals(collections.neededKeys, ["w1", "w2", "v1", "v2"]);
  assertEquals(
    collections.run("SORT l GET x*"),
    "error: NOPERM this user has no permissions to access one of the keys used as arguments",
  );
});

Deno.test("the keys of SORT are its source and its last destination", () => {
  for (
    const [request, keys] of [
      ["SORT l", ["l"]],
      ["SORT l STORE a LIMIT 0 1 STORE b", ["l", "b"]],
      ["SORT l BY store ALPHA", ["l"]],
      ["SORT l STORE store DESC", ["l", "store"]],
    ]
  ) {
    const { command, call } = resolve(request);
    assertEquals(
      [extractKeys(command, call.words), handle("collection", request).keys],
      [keys, keys],
    );
  }
  const { command, call } = resolve("SORT l STORE a STORE");
  assertEquals(extractKeys(command, call.words), ["l", "a"]);
});

Deno.test("SORT looks up at most 100,000 keys", () => {
  const collections = new FakeCollections([["RPUSH", "l", ...countTo(1000)]]);
  const patterns = countTo(101).map((n) => ` GET ${n}:*`).join("");
  assertEquals(
    collections.run(`SORT l${patterns}`),
    "error: ERR SORT may look up at most 100000 keys",
  );
});

Deno.test("SORT rejects a result of more than a million values", () => {
  const collections = new FakeCollections([["RPUSH", "l", ...countTo(1001)]]);
  assertEquals(
    collections.run(`SORT l BY nosort${" GET #".repeat(1000)}`),
    "error: ERR SORT may return at most 1000000 values",
  );
});

Deno.test("the keys that SORT builds count against the bytes that a command may copy", () => {
  const collections = new FakeCollections(["RPUSH l 1"]);
  const sort = (bytes) =>
    withStepBudget(() => finish(collections.start("SORT l BY w*")), { bytes });
  assertEquals(sort(REDIS_REPLY_SIZE_BYTES_MAX - 2), ["1"]);
  assertThrows(() => sort(REDIS_REPLY_SIZE_BYTES_MAX - 1), OverBudget);
});

const { copiedByte, element, readMember, step } = Cost;
/** Units of reading and weighing two members, and of comparing them apart from their bytes. */
const sorted = 2 * (step + element) + 2 * element;
const lookup = Cost.key + hashCost("w11");
const declared = element + lookup + 3 * copiedByte;

Deno.test(defineWork("SORT charges each comparison and each key that it looks up", [
  "RPUSH l 11 22",
], [
  ["SORT l ALPHA", sorted + 2 * copiedByte, 1 + 2 + 1],
  ["SORT l BY w*", sorted + 2 * (declared + lookup) + 2 * copiedByte, 1 + 2 + 2 + 1],
  ["SORT l BY w* ALPHA", sorted + 2 * (declared + lookup), 1 + 2 + 2 + 1],
  ["SORT l BY nosort GET #", 2 * (step + readMember), 1 + 2],
]));
