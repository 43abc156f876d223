// Tests the admission and scheduling of long requests.

import { assertEquals } from "@std/assert";
import { REDIS_LONG_REQUESTS_MAX } from "../../../src/base/limits.ts";
import { LongTurns } from "../../../src/redis/execution/long_turns.ts";
import { settle, SteppedClock } from "../stepped_clock.ts";

Deno.test("long requests are admitted within the limits of the node and of each token", async () => {
  const clock = new SteppedClock();
  const turns = new LongTurns(clock);
  const admitted: number[] = [];
  const tickets = ["a", "a", "a", "b", "b", "c"].map(async (owner, i) => {
    const leave = await turns.admit(owner, 100);
    if (leave !== undefined) admitted.push(i);
    return leave;
  });
  await settle();
  assertEquals([admitted, turns.size, clock.timerCount], [[0, 1, 3, 4], 6, 2]);
  (await tickets[3])!();
  await clock.advance(100);
  assertEquals([admitted, await tickets[2], turns.size], [[0, 1, 3, 4, 5], undefined, 4]);

  const anonymous = new LongTurns(clock);
  for (let i = 0; i <= REDIS_LONG_REQUESTS_MAX; i++) void anonymous.admit(undefined, 100);
  assertEquals(clock.timerCount, 1);
});

Deno.test("one long request runs in each turn of the event loop", async () => {
  const clock = new SteppedClock();
  const turns = new LongTurns(clock);
  const ran: number[] = [];
  for (const i of [0, 1]) void turns.awaitTurn().then(() => ran.push(i));
  await settle();
  await clock.advance();
  assertEquals(ran, [0]);
  await clock.advance();
  assertEquals(ran, [0, 1]);
});
