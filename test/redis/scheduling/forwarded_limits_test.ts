// Tests the limits on the reply size and the waiting time of a forwarded command.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { REDIS_FORWARDED_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import {
  submitForwarded,
  TOO_LARGE_TO_FORWARD,
} from "../../../src/redis/scheduling/forwarded_limits.ts";
import { SpeculationError } from "../../../src/redis/speculation/speculation_error.ts";
import { DECLINED, NEEDS_MORE_TIME } from "../../../src/redis/speculation/speculative_command.ts";
import { EncodedReply } from "../../../src/redis_data/resp/reply.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";
import { observePromise, spy } from "../doubles.ts";

function forward(state = {}, reply: unknown = 1) {
  const clock = new VirtualClock({ runsDeferred: true });
  const outcome = Promise.withResolvers();
  const submit = spy(outcome.promise);
  const options = { clock, requestTimeoutMs: 100 };
  const result = submitForwarded(
    { keys: [], execute: () => reply },
    { resp: 2, replyShare: 1, ...state },
    options,
    submit,
  );
  return {
    clock,
    command: submit.calls[0][0],
    settle: outcome.resolve,
    result: observePromise(result),
  };
}

Deno.test("a reply may fill the forwarding limit, and a larger one aborts its command", () => {
  const sized = (length: number) => new EncodedReply("x".repeat(length), false);
  assert(forward({}, sized(REDIS_FORWARDED_SIZE_BYTES_MAX)).command.execute());
  for (const [isOffloaded, expected] of [[false, TOO_LARGE_TO_FORWARD], [true, DECLINED]]) {
    const { command } = forward({ isOffloaded }, sized(REDIS_FORWARDED_SIZE_BYTES_MAX + 1));
    assertEquals(assertThrows(() => command.execute(), SpeculationError).reply, expected);
  }
});

Deno.test("a command whose sender awaits a long request has no waiting limit", () => {
  const { clock, command } = forward();
  assertEquals([clock.timerCount, command.replyIfLong], [0, undefined]);
});

Deno.test("a command that is still waiting late in its sender's timeout is returned, and never runs", async () => {
  for (
    const [state, reply] of [[{ isOffloaded: true }, DECLINED], [
      { mustBeBrief: true },
      NEEDS_MORE_TIME,
    ]]
  ) {
    const { clock, command, result } = forward(state);
    command.onDiscarded();
    await clock.advance(59);
    assertEquals([result.value, command.replyIfLong], ["pending", reply]);
    await clock.advance(1);
    assertEquals(result.value, { ok: true, reply });
    assertEquals(assertThrows(() => command.execute(), SpeculationError).reply, reply);
  }
});

Deno.test("a late command that may commit is returned only once its execution is discarded", async () => {
  const { clock, command, result } = forward({ isOffloaded: true });
  assertEquals(command.execute(), 1);
  await clock.advance(60);
  assertEquals(result.value, "pending");
  command.onDiscarded();
  await runTurns();
  assertEquals(result.value, { ok: true, reply: DECLINED });
});

Deno.test("a result in time is passed on and cancels the timer", async () => {
  const { clock, settle, result } = forward({ mustBeBrief: true });
  settle({ ok: true, reply: 1 });
  await runTurns();
  assertEquals([result.value, clock.timerCount], [{ ok: true, reply: 1 }, 0]);
});
