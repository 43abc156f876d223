// Tests the bookkeeping of subscriptions, keyspace notifications and the change feed behind them.

import { assertEquals, assertThrows } from "@std/assert";
import type { Principal } from "../../src/auth/mod.ts";
import {
  REDIS_PATTERN_SIZE_BYTES_MAX,
  REDIS_PATTERNS_MAX,
  REDIS_PATTERNS_SIZE_BYTES_MAX,
  REDIS_REMOTE_COUNTS_MAX,
  REDIS_ROUTED_PER_STEP,
} from "../../src/base/limits.ts";
import { Client, NO_CONNECTION, type TrackingOptions } from "../../src/redis/client.ts";
import type { CommandInfo } from "../../src/redis/commands/command_info.ts";
import { ChangeFeed, type ChangeListener } from "../../src/redis/push/change_feed.ts";
import { mayReceive, maySubscribe, ownsName } from "../../src/redis/push/channel_access.ts";
import { type Broadcasting, Channels } from "../../src/redis/push/channels.ts";
import { Notifications } from "../../src/redis/push/notifications.ts";
import { Tracking } from "../../src/redis/push/tracking.ts";
import { CONTENT_TYPES } from "../../src/redis_data/codec.ts";
import { CommandError } from "../../src/redis_data/command_error.ts";
import type { WatchEvent } from "../../src/store/types.ts";
import { failureOf, FakeNode } from "../http/fake_node.ts";
import { settle, SteppedClock } from "./stepped_clock.ts";

const ALONE: Broadcasting = { ask: () => Promise.resolve([]), listen: () => {} };

function createClient(id = 1) {
  const pushes: unknown[] = [];
  const client = new Client(id, "client:1", "node:1", false, 0, {
    ...NO_CONNECTION,
    push: ({ items }) => void pushes.push(items),
  });
  return { client, pushes };
}

function createFeed() {
  const followers = new Set<ChangeListener>();
  const feed = {
    follow: (listener: ChangeListener) => Promise.resolve(void followers.add(listener)),
    forget: (listener: ChangeListener) => void followers.delete(listener),
  } as unknown as ChangeFeed;
  return { feed, followers };
}

function createNotifications(broadcast = ALONE, clock = new SteppedClock()) {
  const { feed, followers } = createFeed();
  const channels = new Channels(broadcast);
  const notifications = new Notifications(feed, channels, clock);
  return { channels, notifications, followers, ...createClient() };
}

function putEvent(more: Partial<WatchEvent> = {}): WatchEvent {
  return { kind: "put", key: "k", revision: 2, subIndex: 0, createRevision: 1, ...more };
}

Deno.test("a client that leaves is removed from channels, patterns and shard channels", async () => {
  const channels = new Channels(ALONE);
  const [{ client }, other] = [createClient(), createClient(2)];
  const kinds = ["channel", "pattern", "shard"] as const;
  for (const how of kinds) {
    for (const name of ["own", "shared"]) channels.subscribe(client, how, name);
    channels.subscribe(other.client, how, "shared");
  }
  channels.leave(client, new SteppedClock());
  for (const how of kinds) {
    assertEquals(channels.ownNames(how), ["shared"]);
    assertEquals(await channels.counts(how, ["own", "shared"]), [0, 1]);
    assertEquals(client.listening[how].size, 0);
  }
  assertEquals(["own", "shared"].map((name) => channels.hasSubscriber(name)), [false, true]);
});

Deno.test("very many channels are counted and left in steps", async () => {
  const [channels, clock, { client }] = [new Channels(ALONE), new SteppedClock(), createClient()];
  const names = Array.from({ length: REDIS_ROUTED_PER_STEP + 1 }, (_, i) => `c${i}`);
  for (const name of names) channels.subscribe(client, "channel", name);
  assertEquals(await channels.counts("channel", names), names.map(() => 1));
  channels.leave(client, clock);
  assertEquals(channels.ownNames("channel"), ["c0"]);
  assertEquals(await channels.publish(false, "c0", "late"), 0);
  await clock.advance();
  assertEquals([channels.ownNames("channel"), clock.timerCount], [[], 0]);
});

Deno.test("patterns are admitted up to their limits, and unsubscribing makes room", () => {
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

Deno.test("the estimate of recipients remembers the latest remote counts of recent channels", async () => {
  let remote = [2, 3];
  const channels = new Channels({ ...ALONE, ask: () => Promise.resolve(remote) });
  const { client } = createClient();
  channels.subscribe(client, "pattern", "a*");
  channels.subscribe(client, "channel", "a");
  assertEquals(await channels.publish(false, "a", "m"), 7);
  assertEquals([channels.listeners(false, "a"), channels.listeners(true, "a")], [7, 0]);
  assertEquals(await channels.publish(true, "a", "m"), 5);
  remote = [0];
  await channels.publish(false, "a", "m");
  assertEquals([channels.listeners(false, "a"), channels.listeners(true, "a")], [2, 5]);
  remote = [1];
  for (let i = 1; i < REDIS_REMOTE_COUNTS_MAX; i++) await channels.publish(true, `${i}`, "");
  assertEquals(channels.listeners(true, "a"), 5);
  await channels.publish(true, "last", "");
  assertEquals([channels.listeners(true, "a"), channels.listeners(true, "1")], [0, 1]);
});

Deno.test("changes are followed only while a subscriber could receive a notification", async () => {
  for (
    const [how, name, whileOff, whileOn] of [
      ["channel", "__keyevent@0__:set", 1, 1],
      ["pattern", "__key*", 1, 1],
      ["pattern", "*", 0, 1],
      ["pattern", "__k*", 0, 1],
      ["pattern", "news*", 0, 0],
      ["channel", "__k", 0, 0],
      ["shard", "__keyevent@0__:set", 0, 0],
    ] as const
  ) {
    const { channels, notifications, followers, client } = createNotifications();
    const counts: number[] = [];
    for (
      const step of [
        () => channels.subscribe(client, how, name),
        () => notifications.set("AKE"),
        () => channels.unsubscribe(client, how, name),
      ]
    ) {
      step();
      await notifications.ready;
      counts.push(followers.size);
    }
    assertEquals(counts, [whileOff, whileOn, 0], `${how} ${name}`);
    assertEquals(notifications.ready, undefined);
  }
});

Deno.test("flags select the classes of events and the kinds of channels", () => {
  const { channels, notifications, client, pushes } = createNotifications();
  channels.subscribe(client, "pattern", "*");
  const cases: [string, Partial<WatchEvent>, string[]][] = [
    ["", {}, []],
    ["A", {}, []],
    ["AK", {}, ["__keyspace@0__:k set"]],
    ["AE", { key: "redis-select-2/k", createRevision: 2 }, ["__keyevent@2__:set k"]],
    ["nE", { createRevision: 2 }, ["__keyevent@0__:new k"]],
    ["nE", {}, []],
    ["gE", { expiresAtMs: 5 }, ["__keyevent@0__:expire k"]],
    ["gE", { kind: "delete" }, ["__keyevent@0__:del k"]],
    ["gE", { kind: "expire" }, []],
    ["xE", { kind: "expire" }, ["__keyevent@0__:expired k"]],
    ["hE", { contentType: CONTENT_TYPES.hash }, ["__keyevent@0__:hset k"]],
    ["hE", { contentType: CONTENT_TYPES.list }, []],
  ];
  for (const [flags, event, expected] of cases) {
    notifications.set(flags);
    notifications.changed(putEvent(event));
    const received = pushes.splice(0).map((push) => (push as string[]).slice(2).join(" "));
    assertEquals(received, expected, flags);
  }
});

Deno.test("nodes converge on the notification flags that were set last", async () => {
  const listeners: ((message: Uint8Array) => unknown)[] = [];
  let isConnected = true;
  const clock = new SteppedClock();
  const [one, other] = [0, 1].map((i) =>
    createNotifications({
      listen: (listener) => void listeners.push(listener),
      ask: (message) => Promise.resolve(isConnected ? [listeners[1 - i](message)] : []),
    }, clock)
  );
  other.channels.subscribe(other.client, "pattern", "*");
  clock.nowMs = 1;
  one.notifications.set("AK");
  await other.notifications.ready;
  assertEquals([other.notifications.flags, other.followers.size], ["AK", 1]);
  [isConnected, clock.nowMs] = [false, 2];
  other.notifications.set("AE");
  isConnected = true;
  one.channels.subscribe(one.client, "pattern", "*");
  await one.notifications.ready;
  assertEquals([one.notifications.flags, other.notifications.flags], ["AE", "AE"]);
});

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
    const found = [ownsName(principal, name), maySubscribe(principal, name, isPattern)];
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

Deno.test("tracking forgets keys, authors and the change feed with their last client", async () => {
  const { feed, followers } = createFeed();
  const tracking = new Tracking(feed, new SteppedClock(), () => undefined);
  const [one, other] = [createClient().client, createClient(2).client];
  const observe = () => [tracking.keyCount, tracking.authors !== undefined, followers.size];
  await tracking.begin(one, { ...TRACKS, noLoop: true });
  await tracking.begin(other, TRACKS);
  for (const key of ["a", "b"]) tracking.reads(one, GET, ["get", key]);
  for (const key of ["b", "c"]) tracking.reads(other, GET, ["get", key]);
  tracking.reads(other, { ...GET, flags: ["write"] }, ["set", "d"]);
  assertEquals(observe(), [3, true, 1]);
  tracking.changed(putEvent({ key: "c" }));
  assertEquals(observe(), [2, true, 1]);
  tracking.end(one);
  assertEquals(observe(), [1, false, 1]);
  tracking.end(other);
  assertEquals(observe(), [0, false, 0]);
});

Deno.test("a gap in the history invalidates every key, including those being read", async () => {
  const tracking = new Tracking(createFeed().feed, new SteppedClock(), () => undefined);
  const { client, pushes } = createClient();
  client.resp = 3;
  await tracking.begin(client, TRACKS);
  tracking.reads(client, GET, ["get", "a"]);
  tracking.missed();
  tracking.afterReplies(client);
  tracking.afterReplies(client);
  assertEquals([tracking.keyCount, pushes], [0, [["invalidate", null], ["invalidate", ["a"]]]]);
});

Deno.test("the change feed retries after a delay, reports gaps, and stops with its last listener", async () => {
  const [service, clock] = [new FakeNode(), new SteppedClock()];
  service.partitions = service.partitions.slice(0, 1);
  const feed = new ChangeFeed({ service, clock, requestTimeoutMs: 1000 });
  const seen: string[] = [];
  const [one, other] = ["one", "other"].map((name): ChangeListener => ({
    changed: ({ key }) => void seen.push(`${name} ${key}`),
    missed: () => void seen.push(`${name} missed`),
  }));
  let polls = 0;
  let cancellations = 0;
  let respond: (result: unknown) => void = () => {};
  service.events = () => {
    polls++;
    const result = new Promise<never>((resolve) => respond = resolve as typeof respond);
    return { result, seen: () => undefined, cancel: () => void cancellations++ };
  };
  service.nextFailure = failureOf("no-leader");
  const following = Promise.all([feed.follow(one), feed.follow(other)]);
  await settle();
  assertEquals(polls, 0);
  await clock.advance(100);
  await following;
  respond(failureOf("no-leader"));
  await settle();
  assertEquals(polls, 1);
  await clock.advance(100);
  assertEquals([polls, seen], [2, []]);
  respond(failureOf("history-gone"));
  await settle();
  assertEquals([polls, seen.splice(0)], [3, ["one missed", "other missed"]]);
  feed.forget(one);
  const changes = { ok: true, events: [putEvent()], position: { revision: 2, subIndex: 0 } };
  respond(changes);
  await settle();
  assertEquals([polls, cancellations, seen], [4, 0, ["other k"]]);
  feed.forget(other);
  respond(changes);
  await settle();
  assertEquals([polls, cancellations, seen], [4, 1, ["other k"]]);
});
