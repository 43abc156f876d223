// Tests the options of CLIENT TRACKING, and how a client reads them back.

import { assertEquals } from "@std/assert";
import { REDIS_TRACKED_PREFIXES_MAX } from "../../../src/base/limits.ts";
import { replies } from "../client.ts";
import { defineExchanges } from "../exchanges.ts";
import { TestRedisServer } from "../harness.ts";
import { handle, openGuarded, show } from "./calls.ts";

Deno.test(defineExchanges("tracking can be turned on again in a compatible mode", [
  ["CLIENT TRACKINGINFO", ["flags", ["off"], "redirect", -1, "prefixes", []]],
  [
    "CLIENT CACHING yes",
    "error: ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
  ],
  ["CLIENT TRACKING ON OTHER 1", "error: ERR syntax error"],
  ["CLIENT TRACKING ON", "OK"],
  ["CLIENT TRACKING ON OPTIN NOLOOP", "OK"],
  ["CLIENT TRACKINGINFO", ["flags", ["on", "optin", "noloop"], "redirect", 0, "prefixes", []]],
  ["CLIENT TRACKING ON OPTIN", "OK"],
  ["CLIENT TRACKING ON", "OK"],
  ["CLIENT TRACKINGINFO", ["flags", ["on"], "redirect", 0, "prefixes", []]],
  ["CLIENT TRACKING OFF", "OK"],
  ["CLIENT TRACKING ON BCAST", "OK"],
  ["CLIENT TRACKINGINFO", ["flags", ["on", "bcast"], "redirect", 0, "prefixes", [""]]],
]));

Deno.test("CLIENT TRACKINGINFO reports the next command's caching and a broken redirect", () => {
  const flagsOf = (counts, more) => {
    const client = { tracked: { options: { counts }, ...more } };
    return show(handle("respond", "CLIENT TRACKINGINFO", { client }))[1].join(" ");
  };
  assertEquals(flagsOf("optin", { caching: true }), "on optin caching-yes");
  assertEquals(flagsOf("optout", { caching: false }), "on optout caching-no");
  assertEquals(flagsOf("all", { isRedirectBroken: true }), "on broken_redirect");
});

Deno.test("a client redirects to one other client", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client] = [await test.client(), await test.client()];
  const on = "CLIENT TRACKING ON REDIRECT 2";
  assertEquals(await replies(client, `${on} REDIRECT 2`, on, "CLIENT GETREDIR"), [
    "ERR A client can only redirect to a single other client",
    "OK",
    2,
  ]);
});

Deno.test("a prefix may be repeated, and the number of different ones is limited", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const on = "CLIENT TRACKING ON BCAST";
  const all = Array.from({ length: REDIS_TRACKED_PREFIXES_MAX }, (_, i) => `PREFIX ${i}:`).join(
    " ",
  );
  assertEquals(
    await replies(await test.client(), `${on} ${all}`, `${on} PREFIX 0:`, `${on} PREFIX x`),
    [
      "OK",
      "OK",
      "ERR a client may track at most 1000 prefixes",
    ],
  );
});

Deno.test("a token tracks only its own prefixes, and needs no role to stop", async () => {
  await using test = await openGuarded({
    own: { prefixes: ["a", "redis-select-1/b"] },
    writer: { roles: ["write"] },
  });
  const codes = async (token, ...requests) =>
    (await replies(await test.login(token), ...requests)).map((text) => text.split(" ")[0]).join(
      " ",
    );
  const on = "CLIENT TRACKING ON BCAST PREFIX";
  assertEquals(await codes("own", `${on} a`, `${on} b`, "SELECT 1", `${on} b`), "OK NOPERM OK OK");
  assertEquals(await codes("writer", "CLIENT TRACKING ON", "CLIENT TRACKING off"), "NOPERM OK");
});
