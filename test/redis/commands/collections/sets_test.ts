// Tests the set commands. The expected replies are those of Redis 7.0.

import { assertEquals } from "@std/assert";
import { Cost, hashCost } from "../../../../src/redis_data/budget.ts";
import { measureWork } from "../work.ts";
import { defineEdits, defineWork, FakeCollections } from "./fake_collections.ts";

Deno.test(defineEdits("set writes change the key only if they add or remove a member", [
  ["SPOP s", null],
  ["SPOP s 1", []],
  ["SADD s 1 2 2", 2, "s"],
  ["SADD s 1", 0],
  ["SREM s 9", 0],
  ["SISMEMBER s 1", 1],
  ["SISMEMBER s 9", 0],
  ["SMISMEMBER s 9 2", [0, 1]],
  ["SMISMEMBER none 1", [0]],
  ["SPOP s 0", []],
  ["SREM s 1", 1, "s"],
  ["SPOP s", "2", "s"],
  ["SADD s 1 2", 2, "s"],
  ["SPOP s 2", ["1", "2"], "s"],
  ["SCARD s", 0],
]));

Deno.test(defineEdits("SMOVE changes only the sets that lose or gain the member", [
  ["SMOVE a b 1", 0],
  ["SADD a 1 2 3", 3, "a"],
  ["SMOVE a b 9", 0],
  ["SMOVE a a 1", 1],
  ["SMOVE a a 9", 0],
  ["SMOVE a b 1", 1, "a b"],
  ["SADD b 2", 1, "b"],
  ["SMOVE a b 2", 1, "a"],
  ["RPUSH l 1", 1, "l"],
  ["SMOVE none l 1", 0],
  ["SMOVE a l 9", "error: WRONGTYPE Operation against a key holding the wrong kind of value"],
  ["SMEMBERS a", ["3"]],
  ["SMEMBERS b", ["1", "2"]],
]));

Deno.test(defineEdits("any number of sets are combined, and absent ones are empty", [
  ["SADD a 1 2 3", 3, "a"],
  ["SADD b 2 3 4", 3, "b"],
  ["SADD c 3", 1, "c"],
  ["SUNION a b none a", ["1", "2", "3", "4"]],
  ["SINTER a b", ["2", "3"]],
  ["SINTER a b c", ["3"]],
  ["SINTER a none", []],
  ["SDIFF a c", ["1", "2"]],
  ["SDIFF a b c", ["1"]],
  ["SDIFF a a", []],
  ["SINTERCARD 2 a b", 2],
  ["SINTERCARD 2 a b LIMIT 1", 1],
  ["SINTERCARD 2 a b LIMIT 0", 2],
  ["SINTERCARD 1 a", 3],
  ["SUNIONSTORE d a b", 4, "d"],
  ["SINTERSTORE d d c", 1, "d"],
  ["SMEMBERS d", ["3"]],
  ["SDIFFSTORE d c a", 0, "d"],
  ["SCARD d", 0],
]));

const { element, hashedMember, insertedMember, key, step } = Cost;
/** Units of listing one member of an inline set, and of adding one to the result. */
const [listed, added] = [2 * step, hashCost("1")];

Deno.test(defineWork("set commands charge each member that they list, look up or add", [
  "SADD a 1 2 3",
  "SADD b 3",
], [
  ["SADD a 1 9", 2 * insertedMember, 2],
  ["SREM a 1 9", 2 * hashedMember, 2],
  ["SUNION b b", 2 * key + listed + element + added, 2 + 1 + 1],
  // An intersection lists its smallest set.
  ["SINTER a b", 2 * key + listed + 3 * element + added, 2 + 1 + 1],
  ["SDIFF a b", 2 * key + 3 * (listed + 3 * element) + 2 * added, 2 + 1 + 3],
]));

Deno.test("a lookup in a large set is charged once", () => {
  const collections = new FakeCollections(["SADD a 1", "SADD b 2"], { isLarge: true });
  const [alone, lookup, both] = ["SDIFF a", "SISMEMBER b 1", "SDIFF a b"]
    .map((request) => measureWork(() => collections.start(request)).units);
  assertEquals(both, alone + key + lookup);
});
