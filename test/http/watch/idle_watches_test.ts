// Tests the readers that wait for changes in place of idle watches.

import { assertEquals } from "@std/assert";
import { WATCH_BATCH_EVENTS_MAX } from "../../../src/base/limits.ts";
import { IdleWatches } from "../../../src/http/watch/idle_watches.ts";
import { flush, VirtualClock } from "../../support/virtual_clock.ts";
import { failureOf } from "../fake_node.ts";
import { at } from "./support.ts";

function setUp() {
  const clock = new VirtualClock();
  let resolve, observe;
  const events = (...args) => {
    observe = args.at(-1);
    const result = new Promise((done) => resolve = done);
    return { result, seen: () => undefined, refreshRevision: () => 0, cancel: () => {} };
  };
  const idle = new IdleWatches({ events }, clock);
  const woken = [];
  const adopt = (prefix, revision) => {
    const wake = (_, position) => woken.push(`${prefix} from ${position.revision}`);
    const failIfAsleep = (_, { code }) => woken.push(`${prefix} ends with ${code}`);
    return idle.tryAdopt(
      { filter: { kind: "prefix", prefix }, wake, failIfAsleep },
      1,
      at(revision),
    );
  };
  const respond = async (response, afterMs = 0) => {
    clock.nowMs += afterMs;
    resolve(response);
    await flush();
    return woken.splice(0);
  };
  return { adopt, respond, apply: (event) => observe(event) };
}

const changes = (revision, keys) => (
  { ok: true, position: at(revision), events: keys.map((key) => ({ key, revision, subIndex: 0 })) }
);

Deno.test("a change wakes only the watches that it matches, from before that change", async () => {
  const { adopt, respond } = setUp();
  assertEquals([adopt("a", 5), adopt("b", 6), adopt("late", 4)], [true, true, false]);
  assertEquals(await respond(changes(8, ["c1"])), []);
  assertEquals(await respond(changes(9, ["b1"])), ["b from 8"]);
});

Deno.test("a reader that loses its history or lags wakes every watch", async () => {
  const burst = changes(5, new Array(WATCH_BATCH_EVENTS_MAX).fill("other"));
  const troubles = [[failureOf("history-gone"), 0], [burst, 10]];
  for (const [trouble, afterMs] of troubles) {
    const { adopt, respond } = setUp();
    adopt("a", 5);
    const woken = [...await respond(trouble), ...await respond(trouble, afterMs)];
    assertEquals([woken, adopt("b", 9)], [["a from 5"], false]);
  }
});

Deno.test("large values at intervals wake no watch of other keys", async () => {
  const { adopt, respond } = setUp();
  adopt("a", 5);
  const large = { ...changes(6, []), events: [{ key: "other", value: "v".repeat(1 << 20) }] };
  for (let i = 0; i < 3; i++) assertEquals(await respond(large, 1000), []);
});

Deno.test("a reader that gives up after a long local wait wakes the watches from its end", async () => {
  const { adopt, apply, respond } = setUp();
  adopt("a", 5);
  apply({ key: "other", revision: 900, subIndex: 1 });
  assertEquals(await respond(failureOf("history-gone")), ["a from 900"]);
});

Deno.test("watches sleep through short outages of a partition, and end in a long one", async () => {
  const { adopt, respond } = setUp();
  adopt("a", 5);
  const failFor = async (seconds) => {
    const seen = await respond(failureOf("no-leader"), 60_000);
    for (let i = 0; i < seconds; i++) seen.push(...await respond(failureOf("no-leader"), 1000));
    return seen;
  };
  assertEquals([await failFor(6), await failFor(6)], [[], []]);
  assertEquals((await failFor(30))[0], "a ends with no-leader");
});
