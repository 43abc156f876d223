// Tests the bookkeeping and the invalidations of client-side caching.

import { assertEquals } from "@std/assert";
import type { TrackingOptions } from "../../../src/redis/client.ts";
import type { CommandInfo } from "../../../src/redis/commands/command_info.ts";
import { INVALIDATION_CHANNEL } from "../../../src/redis/push/channel_access.ts";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { Tracking } from "../../../src/redis/push/tracking.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";
import { createClient, createPrincipal } from "../doubles.ts";
import { createFeed, putEvent } from "./support.ts";

const GET: CommandInfo = {
  name: "get",
  arity: 2,
  flags: ["readonly"],
  group: "string",
  since: "1.0.0",
  summary: "",
  keys: { first: 1, last: 1, step: 1 },
};

const TRACKS: TrackingOptions = {
  redirect: undefined,
  prefixes: undefined,
  counts: "all",
  noLoop: false,
};

Deno.test("a gap in the history invalidates every key, including those being read", async () => {
  const tracking = new Tracking(createFeed().feed, new VirtualClock(), () => undefined);
  const { client, pushes } = createClient();
  client.resp = 3;
  await tracking.begin(client, TRACKS);
  tracking.reads(client, GET, ["get", "a"]);
  tracking.missed();
  tracking.afterReplies(client);
  tracking.afterReplies(client);
  assertEquals([tracking.keyCount, pushes], [0, [["invalidate", null], ["invalidate", ["a"]]]]);
});

/** Returns a RESP3 client that tracks with these options, and a second client with ID 2. */
async function startTracking(options = {}) {
  const [{ client, pushes }, target] = [createClient(), createClient(2)];
  const tracking = new Tracking(
    createFeed().feed,
    new VirtualClock({ runsDeferred: true }),
    (id) => id === 2 ? target.client : undefined,
  );
  client.resp = 3;
  await tracking.begin(client, { ...TRACKS, ...options });
  const read = (key = "k", command = GET) => tracking.reads(client, command, ["get", key]);
  return { tracking, client, pushes, target, read };
}

Deno.test("NOLOOP hides only a client's own writes, and each read is invalidated once", async () => {
  for (
    const [isAuthor, kinds, ends, count] of [
      [true, ["put"], false, 0],
      [true, ["expire"], false, 1],
      [false, ["put", "put"], false, 1],
      [false, ["put"], true, 0],
    ]
  ) {
    const { tracking, client, pushes, read } = await startTracking({ noLoop: true });
    read();
    if (isAuthor) tracking.authors.record(client, "k", 2);
    for (const kind of kinds) tracking.changed(putEvent({ kind }));
    if (ends) tracking.end(client);
    await runTurns();
    assertEquals(pushes, Array(count).fill(["invalidate", ["k"]]));
  }
});

Deno.test("a client without NOLOOP hears of its own writes while another uses it", async () => {
  const { tracking, client, pushes, target, read } = await startTracking();
  await tracking.begin(target.client, { ...TRACKS, noLoop: true });
  read();
  tracking.authors.record(client, "k", 2);
  tracking.changed(putEvent());
  assertEquals(pushes, [["invalidate", ["k"]]]);
});

Deno.test("CLIENT CACHING lasts through client commands and a transaction, and ends with any other command", async () => {
  for (
    const [name, transaction, keyCount] of [
      ["client|id", undefined, 1],
      ["multi", undefined, 1],
      ["ping", {}, 1],
      ["ping", undefined, 0],
    ]
  ) {
    const { tracking, client, read } = await startTracking({ counts: "optin" });
    client.tracked.caching = true;
    client.transaction = transaction;
    read("", { name, flags: [] });
    read();
    assertEquals(tracking.keyCount, keyCount, name);
  }
});

Deno.test("the keys of scripts are tracked, but none in broadcast mode, which follows the token's prefixes", async () => {
  const script = await startTracking();
  script.read("k", { ...GET, flags: [], group: "scripting" });
  const { tracking, client, pushes, read } = await startTracking({ prefixes: ["a"] });
  client.principal = createPrincipal("read", { prefixes: ["ab", "k"] });
  read();
  for (const key of ["k", "ax", "ab", "ab"]) tracking.changed(putEvent({ key }));
  assertEquals(
    [script.tracking.keyCount, tracking.keyCount, pushes],
    [1, 0, Array(2).fill(["invalidate", ["ab"]])],
  );
});

Deno.test("an invalidation during a transaction is repeated only after it", async () => {
  const { tracking, client, pushes, read } = await startTracking();
  client.transaction = {};
  read();
  tracking.changed(putEvent());
  tracking.afterReplies(client);
  assertEquals(pushes.length, 1);
  client.transaction = undefined;
  tracking.afterReplies(client);
  assertEquals(pushes.length, 2);
});

Deno.test("an invalidation follows a script that reads its key again after a change", async () => {
  const { tracking, client, pushes } = await startTracking();
  tracking.reads(client, COMMAND_TABLE.named("eval_ro"), ["eval_ro", "", "1", "k"]);
  tracking.changed(putEvent());
  tracking.readsInScript(client, GET, ["get", "k"], false);
  pushes.length = 0;
  tracking.afterReplies(client);
  assertEquals(pushes, [["invalidate", ["k"]]]);
});

Deno.test("CLIENT CACHING covers a script's undeclared keys, and a long script's are invalidated", async () => {
  const { tracking, client, pushes } = await startTracking({ counts: "optin" });
  client.tracked.caching = true;
  tracking.reads(client, COMMAND_TABLE.named("eval_ro"), ["eval_ro", "", "1", "declared"]);
  tracking.readsInScript(client, GET, ["get", "k"], false);
  for (const key of ["declared", "k", "late"]) {
    tracking.readsInScript(client, GET, ["get", key], true);
  }
  tracking.afterReplies(client);
  tracking.changed(putEvent());
  assertEquals(pushes, [["invalidate", ["late"]], ["invalidate", ["k"]]]);
});

Deno.test("a RESP2 connection gets invalidations only by a redirect to its subscription", async () => {
  for (
    const [redirect, isSubscribed, expected] of [
      [2, true, [["message", INVALIDATION_CHANNEL, null]]],
      [2, false, []],
      [undefined, true, []],
    ]
  ) {
    const { tracking, client, pushes, target } = await startTracking({ redirect });
    client.resp = 2;
    if (isSubscribed) {
      for (const one of [client, target.client]) one.listening.channel.add(INVALIDATION_CHANNEL);
    }
    tracking.missed();
    assertEquals([pushes, target.pushes], [[], expected]);
  }
});

Deno.test("a redirect to a missing connection or another token is broken, which only RESP3 is told", async () => {
  for (const [redirect, resp, expected] of [[3, 3, [["tracking-redir-broken", 3]]], [2, 2, []]]) {
    const { tracking, client, pushes, target } = await startTracking({ redirect });
    Object.assign(client, { resp, token: "own" });
    target.client.token = "other";
    tracking.missed();
    assertEquals([pushes, client.tracked.isRedirectBroken], [expected, true]);
  }
});
