// Tests the digits of large scores, and how many entries approximate trimming keeps.

import { assert, assertEquals } from "@std/assert";
import { largeTest } from "../support/scale.ts";
import { defineExchanges } from "./exchanges.ts";
import { TestRedisServer } from "./harness.ts";

const SCORES = ["-4611686018427387904", "111612398042166032", "18446744073709549568", "1e+21"];

Deno.test(defineExchanges("integer scores of up to 64 bits keep their digits", [
  [`ZADD z ${SCORES.map((score, i) => `${score} m${i}`).join(" ")}`, 4],
  ["ZRANGE z 0 -1 WITHSCORES", SCORES.flatMap((score, i) => [`m${i}`, score])],
  ["ZSCAN z 0 MATCH m1", ["0", ["m1", SCORES[1]]]],
  ["ZINCRBY z 16 m1", "111612398042166048"],
]));

largeTest(
  "approximate trimming keeps about 4 KiB or 100 entries beyond the threshold",
  async () => {
    await using test = await TestRedisServer.openUnhurried();
    const client = await test.client();
    for (
      const [sizeBytes, threshold, least, most] of [
        [8000, 1, 0, 0],
        [8000, 30, 0, 0],
        [1000, 3, 2, 4],
        [1000, 30, 1, 4],
        [1, 3, 99, 99],
        [1, 1500, 99, 99],
      ]
    ) {
      const key = `${sizeBytes}/${threshold}`;
      const add = ["XADD", key, "MAXLEN", "~", threshold, "*", "f", "x".repeat(sizeBytes)];
      await client.pipeline(Array(threshold).fill(add));
      const replies = await client.pipeline(Array(120).fill([add, ["XLEN", key]]).flat());
      const lengths = replies.filter((_, i) => i % 2 === 1);
      const excess = Math.max(...lengths) - threshold;
      assert(least <= excess && excess <= most, `${key}: ${excess} entries more`);
      assertEquals(lengths.filter((length) => length < threshold), []);
    }
  },
);
