// Tests the feed of all changes that notifications and tracking share.

import { assertEquals } from "@std/assert";
import { ChangeFeed, type ChangeListener } from "../../../src/redis/push/change_feed.ts";
import { failureOf, FakeNode } from "../../http/fake_node.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";
import { put, spy, until } from "../doubles.ts";
import { putEvent } from "./support.ts";

Deno.test("the change feed retries after a delay, reports gaps, and stops with its last listener", async () => {
  const [service, clock] = [new FakeNode(), new VirtualClock()];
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
    return {
      result,
      seen: () => undefined,
      refreshRevision: () => 0,
      cancel: () => void cancellations++,
    };
  };
  service.nextFailure = failureOf("no-leader");
  // The listeners do not wait for the partition. They learn that it has started late.
  await Promise.all([feed.follow(one), feed.follow(other)]);
  assertEquals(polls, 0);
  await clock.advance(100);
  assertEquals(seen.splice(0), ["one missed", "other missed"]);
  respond(failureOf("no-leader"));
  await runTurns();
  assertEquals(polls, 1);
  await clock.advance(100);
  assertEquals([polls, seen], [2, []]);
  respond(failureOf("history-gone"));
  await runTurns();
  await clock.advance(100);
  assertEquals([polls, seen.splice(0)], [3, ["one missed", "other missed"]]);
  feed.forget(one);
  const changes = { ok: true, events: [putEvent()], position: { revision: 2, subIndex: 0 } };
  respond(changes);
  await runTurns();
  assertEquals([polls, cancellations, seen], [4, 0, ["other k"]]);
  feed.forget(other);
  respond(changes);
  await runTurns();
  assertEquals([polls, cancellations, seen], [4, 1, ["other k"]]);
});

Deno.test("forgetting the last listener ends its wait for an unreachable partition, and the next starts anew", async () => {
  const service = Object.assign(new FakeNode(), {
    partitions: [7],
    nextFailure: failureOf("no-leader"),
  });
  const feed = new ChangeFeed({
    service,
    clock: new VirtualClock({ runsDeferred: true }),
    requestTimeoutMs: 1000,
  });
  const listener = { changed: spy(), missed: spy() };
  const following = feed.follow(listener);
  feed.forget(listener);
  await following;
  await feed.follow(listener);
  service.applyAlone(put());
  await until(() => listener.changed.calls.length > 0);
  assertEquals(listener.missed.calls, []);
});

Deno.test("a listener that arrives before the cluster map starts late, unless it is forgotten", async () => {
  const [service, clock] = [new FakeNode(), new VirtualClock()];
  const { partitions } = service;
  service.partitions = [];
  const feed = new ChangeFeed({ service, clock, requestTimeoutMs: 1000 });
  const [kept, forgotten] = [0, 1].map(() => ({ changed: spy(), missed: spy() }));
  await Promise.all([feed.follow(kept), feed.follow(forgotten)]);
  await clock.advance(100);
  feed.forget(forgotten);
  service.partitions = partitions;
  await clock.advance(100);
  await until(() => kept.missed.calls.length > 0);
  service.applyAlone(put());
  await until(() => kept.changed.calls.length > 0);
  assertEquals([forgotten.changed.calls, forgotten.missed.calls], [[], []]);
  feed.forget(kept);
});
