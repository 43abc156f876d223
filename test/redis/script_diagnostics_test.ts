// Tests what scripts log, and the errors that are specific to this frontend's interpreter.

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { largeTest } from "../support/scale.ts";
import { TestRedisServer } from "./harness.ts";

Deno.test("redis.log writes its arguments to the node's log at the matching level", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call("EVAL", "redis.log(redis.LOG_WARNING, 'a', 1) redis.log(0, 'b')", 0);
  // A script that is executed again logs again.
  assertEquals(
    [...new Set(test.logged)],
    [
      'warn: Redis script log message {"event":"redis.script_log","text":"a 1"}',
      'debug: Redis script log message {"event":"redis.script_log","text":"b"}',
    ],
  );
});

Deno.test("an error names a line of the script only if the script is still on the stack", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const fail = `loadstring("error('boom', 0)")()`;
  const [called, tailCalled] = await client.pipeline([
    ["EVAL", `\n${fail}`, 0],
    ["EVAL", `return ${fail}`, 0],
  ]) as Error[];
  assertMatch(called.message, /^ERR boom script: \w{40}, on @user_script:2\.$/);
  assertEquals(tailCalled.message, "ERR boom");
});

largeTest(
  "the scripts of a transaction share the memory limit for retained arguments",
  async () => {
    await using test = await TestRedisServer.openUnhurried();
    const client = await test.client();
    const script = "local s = ('x'):rep(1e6) for i = 1, 14 do redis.call('publish', 'c', s) end";
    const scripts = Array(5).fill(["EVAL", script, 0]);
    const results = await client.pipeline([["MULTI"], ...scripts, ["EXEC"]]);
    assertStringIncludes(String(results.at(-1)), "exceeded the memory limit");
  },
);
