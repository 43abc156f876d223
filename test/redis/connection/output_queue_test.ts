// Tests the output of a connection, in which replies and shared messages alternate.

import { assert, assertEquals } from "@std/assert";
import { latin1FromBytes } from "../../../src/base/bytes.ts";
import { BufferBudget } from "../../../src/node/buffer_budget.ts";
import { OutputQueue } from "../../../src/redis/connection/output_queue.ts";
import { SharedPush } from "../../../src/redis/push/shared_push.ts";
import { PushReply } from "../../../src/redis_data/resp/reply.ts";
import { replyText } from "../../../src/redis_data/resp/reply_encoder.ts";

Deno.test("replies and messages of any bytes and length keep their order, under any budget", () => {
  const bytes = latin1FromBytes(Uint8Array.from({ length: 256 }, (_, i) => i));
  for (const [budgetBytes, resp] of [[1000, 2], [2 ** 30, 3]]) {
    const budget = new BufferBudget(budgetBytes);
    const queue = new OutputQueue(budget);
    let [expected, taken] = ["", ""];
    for (let i = 0; i < 60; i++) {
      const reply = new PushReply([i, bytes.repeat([0, 1, 17, 600, 2][i % 5])]);
      if (i % 4 === 0) queue.add(reply, resp);
      else queue.push(i % 4 === 1 ? reply : new SharedPush(reply), resp);
      expected += replyText(reply, resp);
      if (i % 3 === 0) taken += latin1FromBytes(queue.take());
    }
    while (queue.length > 0) taken += latin1FromBytes(queue.take());
    queue.rest();
    assert(taken === expected);
    assertEquals(budget.measureBytes("pushes"), 0);
  }
});

Deno.test("a shared message counts once, until its last receiver has gone", () => {
  const budget = new BufferBudget(2 ** 30);
  const message = new SharedPush(new PushReply(["x".repeat(100_000)]));
  const queues = Array.from({ length: 100 }, () => new OutputQueue(budget));
  for (const queue of queues) queue.push(message, 2);
  for (const queue of queues) queue.take();
  for (const queue of queues) {
    assertEquals(Math.floor(budget.measureBytes("pushes") / 100_000), 1);
    queue.clear();
  }
  assertEquals(budget.measureBytes("pushes"), 0);
});
