// Tests the admission and scheduling of long requests.

import { assertEquals } from "@std/assert";
import { REDIS_LONG_REQUESTS_MAX } from "../../../src/base/limits.ts";
import { LongScheduler } from "../../../src/redis/scheduling/long_scheduler.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";

/** Submits one request for each owner. `started` lists those whose wait has ended. */
function submit(owners) {
  const clock = new VirtualClock();
  const scheduler = new LongScheduler(clock);
  const started: number[] = [];
  const tickets = owners.map((owner, i) => {
    const ticket = { owner, isOver: false, kill: () => ticket.isOver = true };
    void scheduler.admit(ticket).then(() => started.push(i));
    return ticket;
  });
  return { clock, scheduler, started, tickets };
}

Deno.test("two tokens leave a place for a third, and requests without a token may take all", async () => {
  const { scheduler, started, tickets } = submit(["a", "a", "a", "b", "b", "c", "d"]);
  await runTurns();
  assertEquals([started, scheduler.size], [[0, 1, 3, 5], 7]);
  scheduler.leave(tickets[5]);
  await runTurns();
  assertEquals(started, [0, 1, 3, 5, 6]);

  const anonymous = submit(Array(REDIS_LONG_REQUESTS_MAX + 1).fill(undefined));
  await runTurns();
  assertEquals(anonymous.started.length, REDIS_LONG_REQUESTS_MAX);
});

Deno.test("the oldest request of a token is killed first, and a killed request stops waiting", async () => {
  const { clock, scheduler, started, tickets } = submit(["b", "a", "a", "a"]);
  tickets[1].kill = () => false;
  const outcomes = ["a", "a", "a", "c"].map((owner) => scheduler.killOldest(owner));
  assertEquals(outcomes, ["killed", "killed", "committing", "none"]);
  await clock.advance(1000);
  assertEquals(
    [tickets[0].isOver, started, scheduler.size, clock.timerCount],
    [false, [0, 1, 2, 3], 3, 0],
  );
});

Deno.test("one long request runs in each turn of the event loop", async () => {
  const clock = new VirtualClock();
  const scheduler = new LongScheduler(clock);
  const ran: number[] = [];
  for (const i of [0, 1]) void scheduler.awaitTurn().then(() => ran.push(i));
  await runTurns();
  await clock.step();
  assertEquals(ran, [0]);
  await clock.step();
  assertEquals(ran, [0, 1]);
});
