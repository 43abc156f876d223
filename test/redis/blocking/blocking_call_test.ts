// Tests the retry loop of a blocking command.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { REDIS_BLOCKING_KEYS_MAX } from "../../../src/base/limits.ts";
import { executeBlocking } from "../../../src/redis/blocking/blocking_call.ts";
import { failureReply, WRONG_TYPE } from "../../../src/redis/errors.ts";
import { EncodedReply, ErrorReply, NULL_ARRAY } from "../../../src/redis_data/resp/reply.ts";
import { failureOf, FakeNode } from "../../http/fake_node.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, numbered, observePromise, spy } from "../doubles.ts";

/** Starts a command whose attempts get the `replies` in turn, and are each woken at once. */
function block(more = {}, ...replies: unknown[]) {
  const clock = new VirtualClock({ runsDeferred: true });
  let wakeupsLeft = replies.length - 1;
  const waiter = {
    waitForWakeup: () => wakeupsLeft-- > 0 ? Promise.resolve() : new Promise(() => {}),
    leave: spy(),
  };
  const context = {
    clock,
    commands: { named: () => undefined },
    keepsOrder: () => true,
    service: new FakeNode(),
    blockedClients: { enter: () => waiter },
    dispatcher: {
      speculate: asyncSpy(
        ...replies.map((reply) => reply?.ok === false ? reply : { ok: true, reply }),
      ),
    },
    failureToReply: (_, failure) => failureReply(failure),
  };
  const client = { isLeaving: false, failures: new Map(), line: { watchForDisconnect: spy() } };
  const blockingCall = {
    keys: ["k"],
    timeoutMs: Infinity,
    collection: (keys) => ({ keys }),
    ...more,
  };
  const reply = observePromise(
    executeBlocking({ client, context, words: ["blpop"] }, blockingCall),
  );
  const listAttempts = () => context.dispatcher.speculate.calls.map(([, , command]) => command);
  return { clock, client, waiter, reply, listAttempts };
}

Deno.test("every kind of nil keeps a command waiting, and any other reply ends it", async () => {
  const [wrongType, other] = [new ErrorReply(WRONG_TYPE), new ErrorReply("ERR x")];
  const encoded = new EncodedReply(":1\r\n", false);
  for (
    const [more, replies, expected, leavesSomething] of [
      [{}, [null, NULL_ARRAY, new EncodedReply("_\r\n", true), encoded], encoded, false],
      [{ keys: ["a", "b"] }, [null, 1], 1, true],
      [{}, [null, wrongType], wrongType, true],
      [{ ignoresOtherTypes: true }, [null, wrongType, 1], 1, false],
      [{ ignoresOtherTypes: true }, [null, other], other, true],
      [{}, [null, failureOf("timeout")], failureReply(failureOf("timeout")), true],
    ]
  ) {
    const { clock, client, waiter, reply } = block({ timeoutMs: 50, ...more }, ...replies);
    await runTurns(1);
    assertEquals(
      [reply.value, waiter.leave.calls, clock.timerCount, client.endWait],
      [expected, [[{ leavesSomething }]], 0, undefined],
    );
  }
});

Deno.test("a timeout is capped at the longest timer, and an infinite one has none", async () => {
  for (const [timeoutMs, expected] of [[2 ** 40, NULL_ARRAY], [Infinity, "pending"]]) {
    const { clock, reply } = block({ timeoutMs }, null);
    await runTurns(1);
    await clock.advance(2 ** 31);
    assertEquals(reply.value, expected);
  }
});

Deno.test("a command may wait for the limit of keys exactly", async () => {
  const [atLimit, beyond] = [0, 1].map((excess) =>
    block({ keys: numbered(REDIS_BLOCKING_KEYS_MAX + excess) }, null).reply
  );
  await runTurns(1);
  assertEquals(atLimit.value, "pending");
  assertStringIncludes(beyond.value.text, "more than the limit");
});

Deno.test("a disconnect ends the wait and any offloading, and a leader may replace the arguments", async () => {
  const { client, reply, listAttempts } = block({}, null);
  await runTurns(1);
  const [{ offload, forwardable }] = listAttempts();
  forwardable.noteWords(["resolved"]);
  assertEquals([offload.isAllowed(), forwardable.call.words], [true, ["resolved"]]);
  client.line.watchForDisconnect.calls[0][0]();
  await runTurns(1);
  assertEquals([offload.isAllowed(), client.isLeaving, reply.value], [false, true, NULL_ARRAY]);
});
