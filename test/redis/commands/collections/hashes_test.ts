// Tests the hash commands. The expected replies are those of Redis 7.0.

import { assertEquals } from "@std/assert";
import { REDIS_STEP_MEMBERS } from "../../../../src/base/limits.ts";
import { Cost } from "../../../../src/redis_data/budget.ts";
import { measureWork } from "../work.ts";
import { countTo, defineEdits, defineWork, FakeCollections } from "./fake_collections.ts";

Deno.test(defineEdits("hash writes change the key only if they set or delete a field", [
  ["HSET h a 1 b 22", 2, "h"],
  ["HSET h a 1", 0, "h"],
  ["HMSET h c 3", "OK", "h"],
  ["HSET h a 1 b", "error: ERR wrong number of arguments for 'hset' command"],
  ["HSETNX h a 2", 0],
  ["HSETNX h d 4", 1, "h"],
  ["HDEL h x", 0],
  ["HDEL h c c x", 1, "h"],
  ["HGETALL h", ["a", "1", "b", "22", "d", "4"]],
  ["HKEYS h", ["a", "b", "d"]],
  ["HVALS h", ["1", "22", "4"]],
  ["HLEN h", 3],
  ["HEXISTS h a", 1],
  ["HEXISTS h x", 0],
  ["HSTRLEN h b", 2],
  ["HSTRLEN h x", 0],
  ["HMGET h a x", ["1", null]],
  ["HMGET none a x", [null, null]],
  ["HGETALL none", []],
]));

Deno.test(defineEdits("hash increments reach both ends of 64 bits, and reject infinite sums", [
  ["HINCRBY h a 9223372036854775806", 9223372036854775806n, "h"],
  ["HINCRBY h a 1", 9223372036854775807n, "h"],
  ["HINCRBY h b -9223372036854775807", -9223372036854775807n, "h"],
  ["HINCRBY h b -1", -9223372036854775808n, "h"],
  ["HINCRBY h c x", "error: ERR value is not an integer or out of range"],
  ["HINCRBYFLOAT h c 1.5", "1.5", "h"],
  ["HINCRBYFLOAT h c -2", "-0.5", "h"],
  ["HGET h c", "-0.5"],
  ["HSET h d inf", 1, "h"],
  ["HINCRBYFLOAT h d 1", "error: ERR increment would produce NaN or Infinity"],
]));

Deno.test(
  defineWork("HSET charges each field", [], [["HSET h a 1 b 2", 2 * Cost.insertedMember, 0]]),
);

Deno.test("HSET can pause after each field once its arguments exceed a step", () => {
  const fieldCount = REDIS_STEP_MEMBERS / 2;
  for (const [count, pauses] of [[fieldCount - 1, 0], [fieldCount, fieldCount]]) {
    const collections = new FakeCollections();
    const request = ["HSET", "h", ...countTo(2 * count)];
    assertEquals(measureWork(() => collections.start(request), { isLate: true }), {
      result: count,
      units: count * Cost.insertedMember,
      pauses,
    });
    assertEquals(collections.run(`HMGET h 0 ${2 * count - 2}`), ["1", `${2 * count - 1}`]);
  }
});
