// Tests the bookkeeping of subscriptions and the delivery of messages.

import { assertEquals, assertThrows } from "@std/assert";
import {
  REDIS_PATTERN_SIZE_BYTES_MAX,
  REDIS_PATTERNS_MAX,
  REDIS_PATTERNS_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { SWITCH_MASTER_CHANNEL } from "../../../src/redis/push/channel_access.ts";
import { Channels } from "../../../src/redis/push/channels.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { largeTest } from "../../support/scale.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, createClient, createPrincipal, spy } from "../doubles.ts";
import { ALONE } from "./support.ts";

Deno.test("a client that leaves is removed from channels, patterns and shard channels", async () => {
  const channels = new Channels(ALONE);
  const [{ client }, other] = [createClient(), createClient(2)];
  const kinds = ["channel", "pattern", "shard"] as const;
  for (const how of kinds) {
    for (const name of ["own", "shared"]) channels.subscribe(client, how, name);
    channels.subscribe(other.client, how, "shared");
  }
  channels.leave(client, new VirtualClock());
  for (const how of kinds) {
    assertEquals(channels.ownNames(how), ["shared"]);
    assertEquals(await channels.counts(how, ["own", "shared"]), [0, 1]);
    assertEquals(client.listening[how].size, 0);
  }
  assertEquals(["own", "shared"].map((name) => channels.hasSubscriber(name)), [false, true]);
});

largeTest("patterns are admitted up to their limits, and unsubscribing makes room", () => {
  const longCount = REDIS_PATTERNS_SIZE_BYTES_MAX / REDIS_PATTERN_SIZE_BYTES_MAX;
  for (
    const [count, length] of [[REDIS_PATTERNS_MAX, 1], [longCount, REDIS_PATTERN_SIZE_BYTES_MAX]]
  ) {
    const [channels, { client }] = [new Channels(ALONE), createClient()];
    const pattern = (i: number) => `${i}`.padEnd(length, "*");
    for (let i = 0; i < count; i++) channels.subscribe(client, "pattern", pattern(i));
    assertThrows(() => channels.subscribe(client, "pattern", "x"), CommandError, "limit");
    channels.subscribe(createClient(2).client, "pattern", pattern(1));
    channels.unsubscribe(client, "pattern", pattern(0));
    channels.subscribe(client, "pattern", "x");
  }
});

Deno.test("a message reaches the subscribers of its kind on both nodes, and patterns only for plain channels", async () => {
  const listen = spy();
  const remote = new Channels({ ...ALONE, listen });
  const ask = asyncSpy((message) => [listen.calls[0][0](message)]);
  const channels = new Channels({ ...ALONE, ask });
  const { client, pushes } = createClient();
  for (const how of ["channel", "shard", "pattern"]) remote.subscribe(client, how, "c");
  remote.subscribe(client, "pattern", "other");
  assertEquals([
    await channels.publish({}, [true, "c", "s"]),
    await channels.publish({}, [false, "c", "m"]),
  ], [
    1,
    2,
  ]);
  assertEquals(pushes, [
    ["smessage", "c", "s"],
    ["message", "c", "m"],
    ["pmessage", "c", "c", "m"],
  ]);
  assertEquals([remote.listeners(true, "c"), remote.listeners(false, "c")], [1, 2]);
  assertEquals(await channels.names("pattern"), ["c", "other"]);
  ask.calls.length = 0;
  assertEquals([await channels.counts("shard", []), ask.calls], [[], []]);
});

Deno.test("a failover reaches every subscriber, and other messages only those whose prefixes allow them", async () => {
  const [channels, { client, pushes }] = [new Channels(ALONE), createClient()];
  client.principal = createPrincipal("read", { prefixes: ["app/"] });
  channels.subscribe(client, "channel", SWITCH_MASTER_CHANNEL);
  assertEquals(await channels.publish({}, [false, SWITCH_MASTER_CHANNEL, "published"]), 0);
  channels.announceSwitch("announced");
  assertEquals(pushes, [["message", SWITCH_MASTER_CHANNEL, "announced"]]);
});
