// Tests of linearizable reads that wait for locks or cold values after their ReadIndex.

import { assertEquals } from "@std/assert";
import { busy, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { LinearizableReader } from "../../../src/node/serving/linearizable_reader.ts";
import { CallLog } from "../doubles.ts";

function createReader(hasColdValues = false) {
  const calls = new CallLog();
  const waiters = [];
  const replica = {
    serving: true,
    isLeader: true,
    read: (_, done) => done("ready"),
    readWithVote: (outcome, _, done) => done(outcome),
  };
  const partition = { replica, store: { hasColdValues }, appliedIndex: 5 };
  const scope = { sizeBytes: 0, ...calls.spies("release") };
  const values = { read: (read) => read(), createScope: () => scope };
  const queue = { waitForLocks: (_, waiter) => waiters.push(waiter), ...calls.spies("wakeSoon") };
  const reader = new LinearizableReader(partition, queue, values);
  const state = { response: busy(["key"]) };
  const serve = (waitsFor?, vote?) =>
    reader.serve(9, () => state.response, calls.spy("done"), vote, waitsFor);
  return { calls, waiters, replica, partition, scope, values, state, serve };
}

Deno.test("a read with a vote is confirmed by that vote, or fails with it", () => {
  const { calls, serve } = createReader();
  serve([], "not-leader");
  assertEquals(calls.take(), [["done", NOT_LEADER]]);
});

Deno.test("a waiting read is sent elsewhere if its replica stops serving or goes back", () => {
  for (const isServing of [false, true]) {
    const { calls, waiters, replica, partition, serve } = createReader();
    serve();
    if (isServing) partition.appliedIndex--;
    else replica.serving = false;
    waiters[0].attempt();
    assertEquals(calls.take().at(-1), ["done", NOT_LEADER]);
  }
  const { calls, replica, serve } = createReader();
  replica.isLeader = false;
  serve();
  assertEquals(calls.take().at(-1), ["done", NOT_LEADER], "a follower has no lock queue");
});
