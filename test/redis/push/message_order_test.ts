// Tests the reorder buffer that delivers messages in the order of their commits.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import {
  MESSAGE_ORDER_WAIT_MS,
  REDIS_HELD_MESSAGES_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { MessageOrder } from "../../../src/redis/push/message_order.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const at = (partition, number, keyHashes = [0], follows = number > 1) => (
  { partition, number, follows, keyHashes }
);

function open() {
  const clock = new VirtualClock();
  const order = new MessageOrder(clock);
  const delivered = [];
  const add = (name, positions, { clientId = name, sizeBytes = 1 } = {}) =>
    order.add({ clientId, positions, sizeBytes, deliver: () => delivered.push(name) });
  return { clock, order, delivered, add };
}

Deno.test("messages wait for those of earlier commits, and other partitions do not", () => {
  const { add, delivered, clock } = open();
  add("third", [at(1, 3)]);
  add("second", [at(1, 2)]);
  add("other", [at(2, 1)]);
  assertEquals(delivered, ["other"]);
  add("first", [at(1, 1)]);
  assertEquals([delivered, clock.timerCount], [["other", "first", "second", "third"], 0]);
});

Deno.test("a plain message does not overtake a waiting message of its connection", () => {
  const { add, delivered } = open();
  add("second", [at(1, 2)], { clientId: 7 });
  add("plain", [], { clientId: 7 });
  add("stranger", []);
  add("first", [at(1, 1)]);
  assertEquals(delivered, ["stranger", "first", "second", "plain"]);
});

Deno.test("commits in opposite orders in two partitions follow their common key", () => {
  const { add, delivered } = open();
  add("later", [at(1, 2, [5]), at(2, 1, [8])]);
  add("earlier", [at(1, 1, [5]), at(2, 2, [9])]);
  assertEquals(delivered, ["earlier", "later"]);
});

Deno.test("a lost message delays its successors once, and is still delivered if it turns up", async () => {
  const { add, delivered, clock } = open();
  add("4", [at(1, 4)]);
  await clock.advance(MESSAGE_ORDER_WAIT_MS - 1);
  add("3", [at(1, 3), at(2, 9)]);
  assertEquals(delivered, []);
  await clock.advance(1);
  add("5", [at(1, 5)]);
  add("2", [at(1, 2)]);
  assertEquals(delivered, ["3", "4", "5", "2"]);
});

Deno.test("the first message after a pause waits for nothing, even if the numbers went back", () => {
  const { add, delivered } = open();
  add(901, [at(1, 901)]);
  add(900, [at(1, 900, [0], false)]);
  add(40, [at(1, 40, [0], false)]);
  add(42, [at(1, 42)]);
  add(41, [at(1, 41)]);
  assertEquals(delivered, [900, 901, 40, 41, 42]);
});

Deno.test("messages stop waiting when they take too much memory", () => {
  const { add, delivered } = open();
  const sizeBytes = REDIS_HELD_MESSAGES_SIZE_BYTES_MAX / 2;
  add("2", [at(1, 2)], { sizeBytes });
  add("3", [at(1, 3)], { sizeBytes });
  assertEquals(delivered, ["2", "3"]);
});

Deno.test("messages on one key are delivered in commit order, in whatever order they arrive", async () => {
  const keys = fc.uniqueArray(fc.nat(8), { minLength: 1, maxLength: 4 });
  const commits = fc.array(fc.record({ keys, arrival: fc.nat() }), { maxLength: 30 });
  await fc.assert(
    fc.property(commits, (all) => {
      const { add, delivered, order } = open();
      const last = [0, 0, 0];
      const groups = all.map(({ keys, arrival }, name) => {
        const parts = Map.groupBy(keys, (key) => key % 3);
        const positions = Array.from(parts, ([one, own]) => at(one, ++last[one], own));
        return { name, arrival, positions };
      });
      for (const { name, positions } of groups.sort((a, b) => a.arrival - b.arrival)) {
        add(name, positions);
      }
      assertEquals([delivered.length, order.heldCount], [all.length, 0]);
      for (let key = 0; key <= 8; key++) {
        const writers = delivered.filter((name) => all[name].keys.includes(key));
        assert(writers.every((name, i) => i === 0 || writers[i - 1] < name), `key ${key}`);
      }
    }),
    { seed: testSeed() },
  );
});
