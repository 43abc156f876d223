// Checks a session's sequence numbers, acknowledgements and window.

import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { Session } from "../../../src/client/calls/session.ts";
import { SESSION_WINDOW } from "../../../src/client/limits.ts";
import { ManualTimer, observe, settle } from "../stubs.ts";

Deno.test("a blocked write wakes when its partition moves or at its deadline", async () => {
  const timer = new ManualTimer();
  const session = new Session("id", timer);
  const [one, both] = [session.tryOpen(1)!, session.tryOpen(1, 2)!];
  assertEquals(session.header(one), "id;seq=1;ack=0;quick");
  assertEquals(session.header(both), "id;seq=2;ack=0;scope=all;quick");
  const waits = [session.whenMoved([3, 1], 9), session.whenMoved([2], 9)].map(observe);
  session.close(one);
  await settle();
  assertEquals([waits[0].isDone, waits[1].isDone, timer.pending.size], [true, false, 1]);
  await timer.ringNext();
  assert(waits[1].isDone);
});

Deno.test("a write is refused if any of its partitions is full, and uses no sequence number", () => {
  const session = new Session("id", new ManualTimer());
  const oldest = session.tryOpen(2);
  for (let i = 1; i < SESSION_WINDOW; i++) session.close(session.tryOpen(1));
  assertEquals([session.tryOpen(1, 2), session.tryOpen(2, 1)], [undefined, undefined]);
  session.close(oldest);
  assertEquals(session.place(session.tryOpen(1, 2)), [SESSION_WINDOW + 1, SESSION_WINDOW]);
});

Deno.test("a session without an ID chooses a random one and keeps it", () => {
  const [first, second] = [1, 2].map(() => new Session(undefined, new ManualTimer()));
  assertMatch(first.id, /^[\da-f]{32}$/);
  assertEquals(first.header(first.tryOpen(1)), `${first.id};seq=1;ack=0;quick`);
  assertNotEquals(first.id, second.id);
});

Deno.test("a cross-partition write acknowledges the minimum over its partitions and stays open in each", () => {
  const id = "0123456789abcdef0123456789abcdef";
  const session = new Session(id, new DeadlineTimer());
  const first = session.tryOpen(1)!;
  const second = session.tryOpen(2)!;
  const both = session.tryOpen(2, 1)!;
  assertEquals(session.header(both), `${id};seq=3;ack=0;scope=all;quick`);
  session.close(first);
  assertEquals(session.header(both), `${id};seq=3;ack=1;scope=all;quick`);
  session.close(second);
  // The open write must not be acknowledged in either partition.
  const later = session.tryOpen(1)!;
  assertEquals(session.header(later), `${id};seq=4;ack=2;quick`);
  session.close(both);
  assertEquals(session.header(later), `${id};seq=4;ack=3;quick`);
});

Deno.test("a blocked write wakes when its signal aborts, and leaves no timer", async () => {
  const [timer, controller] = [new ManualTimer(), new AbortController()];
  const wait = observe(new Session("id", timer).whenMoved([1], 9, controller.signal));
  controller.abort();
  await settle();
  assertEquals([wait.isDone, timer.pending.size], [true, 0]);
});
