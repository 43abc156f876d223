// Tests the frontend's caches, logs and buffers exactly at their limits.

import { assert, assertEquals, assertThrows } from "@std/assert";
import * as limits from "../../src/base/limits.ts";
import { compileMatcher } from "../../src/redis/glob.ts";
import { SlowLog } from "../../src/redis/slow_log.ts";
import { CommandError } from "../../src/redis_data/command_error.ts";

Deno.test("the slow log abbreviates from 33 arguments and from 129 bytes", () => {
  const log = new SlowLog();
  const show = (words: string[]) => {
    const sender = { principal: undefined, address: "", clientName: "" };
    log.add({ name: "del", words, wallMs: 0, durationUs: 0, ...sender });
    return log.list(undefined)[0].words;
  };
  const [words, long] = [Array<string>(32).fill("k"), "x".repeat(128)];
  assertEquals(show(words), words);
  assertEquals(show([...words, "k"]), [...words.slice(1), "... (2 more arguments)"]);
  assertEquals(show([long, long + "x"]), [long, `${long}... (1 more bytes)`]);
  log.set("slowlog-max-len", "2");
  assertEquals(log.list(undefined).map(({ id }) => id), [2, 1]);
});

Deno.test("the slow log accepts settings only within their ranges", () => {
  const log = new SlowLog();
  for (
    const [name, text, isAccepted, value] of [
      ["slowlog-log-slower-than", "-1", true, -1],
      ["slowlog-log-slower-than", "-2", false, -1],
      ["slowlog-max-len", "0", true, 0],
      ["slowlog-max-len", "-1", false, 0],
      ["slowlog-max-len", "1.5", false, 0],
      ["slowlog-max-len", "999999", true, limits.REDIS_SLOW_LOG_ENTRIES_MAX],
      ["other", "1", false, undefined],
    ] as const
  ) assertEquals<unknown>([log.set(name, text), log.settings()[name]], [isAccepted, value]);
});

Deno.test("a glob pattern may be exactly as long as its limit", () => {
  const pattern = "*".repeat(limits.REDIS_PATTERN_SIZE_BYTES_MAX);
  assert(compileMatcher(pattern)("k"));
  assertThrows(() => compileMatcher(`${pattern}*`), CommandError, "exceeds the limit");
});
