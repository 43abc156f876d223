// Tests the limit on the time for which a forwarded command waits.

import { assertEquals, assertThrows } from "@std/assert";
import { submitBriefly } from "../../../src/redis/forwarding/brief_wait.ts";
import { Reroute } from "../../../src/redis/speculation/speculation_error.ts";
import { DECLINED } from "../../../src/redis/speculation/speculative_command.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";
import { observePromise, spy } from "../doubles.ts";

function submit(isOptional: boolean) {
  const clock = new VirtualClock({ runsDeferred: true });
  const outcome = Promise.withResolvers();
  const queue = spy(outcome.promise);
  const command = { keys: [], isOptional, execute: () => 1 };
  const result = observePromise(submitBriefly(command, { clock, timeoutMs: 100 }, queue));
  return { clock, command: queue.calls[0][0], settle: outcome.resolve, result };
}

Deno.test("a command that is still waiting late in its sender's timeout is returned, and never runs", async () => {
  for (const [isOptional, reason] of [[true, "declined"], [false, "long"]]) {
    const { clock, command, result } = submit(isOptional);
    command.onDiscarded();
    await clock.advance(10);
    assertEquals(result.value, "pending");
    await clock.advance(80);
    assertEquals(result.value, { kind: "returned", reason });
    assertThrows(() => command.execute(), Reroute);
  }
});

Deno.test("a late command that may commit is returned only once its execution is discarded", async () => {
  const { clock, command, result } = submit(true);
  assertEquals(command.execute(), 1);
  await clock.advance(90);
  assertEquals(result.value, "pending");
  command.onDiscarded();
  await runTurns();
  assertEquals(result.value, DECLINED);
});

Deno.test("a result in time is passed on and cancels the timer", async () => {
  const { clock, settle, result } = submit(false);
  settle({ ok: true, reply: 1 });
  await runTurns();
  assertEquals([result.value, clock.timerCount], [{ ok: true, reply: 1 }, 0]);
});
