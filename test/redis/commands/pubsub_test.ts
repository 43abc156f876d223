// Tests the confirmations and the reports of the Pub/Sub commands, and their permissions.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Client } from "../../../src/redis/client.ts";
import { Channels } from "../../../src/redis/push/channels.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { runTurns } from "../../support/virtual_clock.ts";
import { createPrincipal, createRacingClock, handle } from "./calls.ts";

/** Creates a client on a separate node, and collects its pushes as strings. */
function createSubscriber({ stepMs = 0 } = {}) {
  const pushes = [];
  const line = { push: ({ items }) => pushes.push(items.map(String).join(" ")) };
  const client = new Client(1, "a:1", "b:1", false, 0, line);
  const channels = new Channels({ ask: () => Promise.resolve([]), listen() {} });
  const context = { channels, clock: createRacingClock(stepMs), notifications: {}, service: {} };
  const send = (request, kind = "steps") => handle(kind, request, { client, context });
  return { client, context, pushes, send };
}

Deno.test("confirmations count shard channels apart from channels and patterns", async () => {
  const { context, pushes, send } = createSubscriber();
  const requests = [
    "SUBSCRIBE a b c",
    "SSUBSCRIBE a",
    "PSUBSCRIBE a*",
    "UNSUBSCRIBE b",
    "UNSUBSCRIBE",
  ];
  for (const request of [...requests, "UNSUBSCRIBE", "SUNSUBSCRIBE"]) await send(request);
  assertEquals(pushes, [
    ...["subscribe a 1", "subscribe b 2", "subscribe c 3", "ssubscribe a 1", "psubscribe a* 4"],
    ...["unsubscribe b 3", "unsubscribe a 2", "unsubscribe c 1", "unsubscribe null 1"],
    "sunsubscribe a 0",
  ]);
  assertEquals(context.clock.yields, 0);
});

Deno.test("subscribing and unsubscribing yield whenever their time slice has ended", async () => {
  const { context, send } = createSubscriber({ stepMs: 1000 });
  await send("SUBSCRIBE a b c");
  assertEquals(context.clock.yields, 2);
  await send("UNSUBSCRIBE");
  assertEquals(context.clock.yields, 4);
});

Deno.test("a subscription is confirmed only once notifications are ready", async () => {
  const { context, pushes, send } = createSubscriber();
  const { promise, resolve } = Promise.withResolvers();
  context.notifications.ready = promise;
  const subscribed = send("SUBSCRIBE a");
  await runTurns();
  assertEquals(pushes, []);
  resolve();
  await subscribed;
  assertEquals(pushes, ["subscribe a 1"]);
});

Deno.test("PUBSUB reports only the names within a token's prefixes", async () => {
  const { client, send } = createSubscriber();
  for (const request of ["SUBSCRIBE a1 a2 b", "PSUBSCRIBE a* \\a? b*", "SSUBSCRIBE a3"]) {
    await send(request);
  }
  const report = () =>
    Promise.all(
      ["CHANNELS", "CHANNELS ?2", "SHARDCHANNELS", "NUMSUB a1 b", "NUMPAT"]
        .map(async (request) => String(await send(`PUBSUB ${request}`))),
    );
  assertEquals(await report(), ["a1,a2,b", "a2", "a3", "a1,1,b,1", "3"]);
  client.principal = createPrincipal("p", { prefixes: ["a"] });
  assertEquals(await report(), ["a1,a2", "a2", "a3", "a1,1,b,0", "2"]);
});

Deno.test("a token publishes and subscribes only within its prefixes", async () => {
  const { client, pushes, send } = createSubscriber();
  client.principal = createPrincipal("p", { prefixes: ["a", "*"] });
  for (const kind of ["respond", "alone"]) {
    assertEquals(await send("PUBLISH a m", kind), 0);
    assertThrows(() => send("PUBLISH b m", kind), CommandError, "NOPERM");
  }
  await assertRejects(() => send("SUBSCRIBE a b"), CommandError, "NOPERM");
  await assertRejects(() => send("PSUBSCRIBE *"), CommandError, "NOPERM");
  await send("SUBSCRIBE *");
  assertEquals(pushes, ["subscribe * 1"]);
});
