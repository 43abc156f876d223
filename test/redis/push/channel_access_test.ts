// Tests which channels a principal may use.

import { assertEquals } from "@std/assert";
import type { Principal } from "../../../src/auth/mod.ts";
import { mayKnowName, mayReceive, maySubscribe } from "../../../src/redis/push/channel_access.ts";

Deno.test("a token's prefixes decide which names it lists, subscribes to and receives", () => {
  const principal = { prefixes: ["app/", "__keyspace@0__:log/"] } as unknown as Principal;
  for (
    const [name, isPattern, isOwned, isAllowed] of [
      ["app/a", false, true, true],
      ["other", false, false, false],
      ["__keyspace@0__:app/a", false, true, true],
      ["__keyspace@1__:app/a", false, false, false],
      ["__keyevent@0__:set", false, false, true],
      ["__redis__:invalidate", false, false, true],
      ["+switch-master", false, false, true],
      ["*", true, false, false],
      ["__key*", true, false, true],
      ["__keyspace@0__:ap*", true, false, true],
      ["__keyspace@0__:other*", true, false, false],
    ] as const
  ) {
    const found = [mayKnowName(principal, name), maySubscribe(principal, name, isPattern)];
    assertEquals(found, [isOwned, isAllowed], name);
  }
  for (
    const [channel, key, expected] of [
      ["app/a", undefined, true],
      ["__keyevent@0__:set", undefined, false],
      ["__keyevent@0__:set", "app/a", true],
      ["__keyevent@0__:set", "log/a", false],
      ["__keyspace@0__:log/a", "log/a", true],
    ] as const
  ) assertEquals(mayReceive(principal, channel, key), expected, `${channel} ${key}`);
});

Deno.test("a prefix that covers notification channels grants their messages only if it names keys", () => {
  const channel = "__keyspace@0__:log/a";
  for (const prefix of ["__key", "__keyspace@0__:", "__keyspace@0__:other/"]) {
    assertEquals(mayReceive({ prefixes: [prefix] }, channel, "log/a"), false);
  }
});

Deno.test("the exceptions for events and failovers apply to channel names, and that for `__key` to patterns", () => {
  const principal = { prefixes: ["app/"] };
  assertEquals(
    [
      maySubscribe(principal, "__key*", false),
      maySubscribe(principal, "+switch-master", true),
      maySubscribe(principal, "app/*", true),
    ],
    [false, false, true],
  );
});
