// Table-driven tests of requests and the replies that Redis 7.0 gives to them.

import { assertEquals } from "@std/assert";
import { plain } from "./comparable_replies.ts";
import { TestRedisServer } from "./harness.ts";

/** A request, as space-separated words or as a list of words, and its reply as `plain` shows it. */
export type Exchange = readonly [request: string | readonly string[], reply: unknown];

/** Defines a test that sends the requests one at a time, on one connection to an empty server. */
export function defineExchanges(name: string, exchanges: readonly Exchange[]): Deno.TestDefinition {
  const fn = async () => {
    await using test = await TestRedisServer.openUnhurried();
    const client = await test.client();
    for (const [request, expected] of exchanges) {
      const words = typeof request === "string" ? request.split(" ") : request;
      const [reply] = await client.pipeline([words]);
      assertEquals(plain(reply), expected, words.join(" "));
    }
  };
  return { name, fn };
}

/** Defines a test that evaluates scripts without keys, after choosing a protocol version. */
export function defineScripts(
  name: string,
  resp: 2 | 3,
  scripts: readonly (readonly [script: string, reply: unknown])[],
): Deno.TestDefinition {
  const fn = async () => {
    await using test = await TestRedisServer.openUnhurried();
    const client = await test.client();
    await client.call("HELLO", resp);
    for (const [script, expected] of scripts) {
      const [reply] = await client.pipeline([["EVAL", script, 0]]);
      assertEquals(plain(reply), expected, script);
    }
  };
  return { name, fn };
}
