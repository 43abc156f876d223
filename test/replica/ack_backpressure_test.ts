// Checks when a follower that is behind with applying holds back its acknowledgements.

import { assertEquals } from "@std/assert";
import { MessageType } from "../../src/raft/mod.ts";
import { AckBackpressure } from "../../src/replica/ack_backpressure.ts";

const ack = (index, term = 1, reject = false) => (
  { type: MessageType.AppendResponse, term, index, reject }
);

Deno.test("a short burst delays no acknowledgement", () => {
  const backpressure = new AckBackpressure();
  for (let nowMs = 0; nowMs < 1000; nowMs += 5) {
    backpressure.update(nowMs % 20 !== 0, nowMs);
    assertEquals(backpressure.holds(ack(nowMs)), false);
  }
});

Deno.test("a lasting backlog holds acknowledgements, and the latest is sent when it ends", () => {
  const backpressure = new AckBackpressure();
  for (const nowMs of [0, 1000]) backpressure.update(true, nowMs);
  const responses = [ack(9), ack(7, 2), ack(5, 2), ack(8, 2, true), {
    type: MessageType.VoteResponse,
  }];
  assertEquals(responses.map((one) => backpressure.holds(one)), [true, true, true, false, false]);
  const released = [true, false, false].map((isBehind) => backpressure.update(isBehind, 2000));
  assertEquals(released, [undefined, ack(7, 2), undefined]);
  assertEquals(backpressure.holds(ack(10, 2)), false);
});
