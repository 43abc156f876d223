// Tests that storage acknowledgements reach the Raft core in request order.

import { assertEquals } from "@std/assert";
import { type Message, MessageType, newMessage } from "../../src/raft/mod.ts";
import { StorageAckQueue } from "../../src/replica/storage_ack_queue.ts";

function rig() {
  const delivered: number[] = [];
  const order = new StorageAckQueue((responses) => {
    for (const { index } of responses) delivered.push(index);
  });
  const at = (index: number): Message[] => {
    const message = newMessage(MessageType.AppendResponse, 1, 2);
    message.index = index;
    return [message];
  };
  return { delivered, order, at };
}

Deno.test("acknowledgements are delivered immediately when no snapshot is loading", () => {
  const { delivered, order, at } = rig();
  order.done(at(1));
  order.done(at(2));
  assertEquals(delivered, [1, 2]);
});

Deno.test("entries after a snapshot are acknowledged only once the snapshot is loaded", () => {
  const { delivered, order, at } = rig();
  const loaded = order.begin(at(10));
  order.done(at(11));
  order.done(at(12));
  assertEquals(delivered, []);
  loaded();
  assertEquals(delivered, [10, 11, 12]);
  order.done(at(13));
  assertEquals(delivered, [10, 11, 12, 13]);
});

Deno.test("two snapshots are acknowledged in order even if the second loads first", () => {
  const { delivered, order, at } = rig();
  const first = order.begin(at(10));
  order.done(at(11));
  const second = order.begin(at(20));
  order.done(at(21));
  second();
  assertEquals(delivered, []);
  first();
  assertEquals(delivered, [10, 11, 20, 21]);
});
