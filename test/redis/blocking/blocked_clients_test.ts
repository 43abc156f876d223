// Tests which blocked clients a change wakes.

import { assertEquals } from "@std/assert";
import { BlockedClients } from "../../../src/redis/blocking/blocked_clients.ts";
import type { RecordView } from "../../../src/store/types.ts";
import { runTurns, VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy } from "../doubles.ts";

/** Returns wait queues whose keys start with this record, and whose changes the test reports. */
function createQueues(first?: RecordView) {
  const polls = new Set();
  const service = {
    partitionOf: () => 7,
    readMany: asyncSpy({ ok: true, appliedIndex: 1, records: [first] }),
    events: (_partition, _position, { key }) => {
      const poll = { key, ...Promise.withResolvers() };
      polls.add(poll);
      return { result: poll.promise, cancel: () => polls.delete(poll) };
    },
  };
  const blocked = new BlockedClients({ service, clock: new VirtualClock({ runsDeferred: true }) });
  const woken: string[] = [];
  const enter = (name: string, more = {}) => {
    const waiter = blocked.enter({ keys: ["k"], queue: "pop", ...more });
    const wait = () => void waiter.waitForWakeup().then(() => woken.push(name));
    wait();
    return Object.assign(waiter, { wait });
  };
  /** Reports events of the key "k", and returns the clients that have woken since the last call. */
  const change = async (...kinds: string[]) => {
    await runTurns(1);
    for (const poll of [...polls].filter(({ key }) => key === "k")) {
      polls.delete(poll);
      poll.resolve({ ok: true, events: kinds.map((kind) => ({ kind })), position: {} });
    }
    await runTurns(1);
    return woken.splice(0).sort();
  };
  return { polls, service, enter, change };
}

Deno.test("a write wakes the first idle client of each queue, and a deletion only those that need the key", async () => {
  const { enter, change } = createQueues();
  const waiters = [
    enter("a"),
    enter("b"),
    enter("reader", { queue: undefined }),
    enter("group", { queue: "g", needsKeys: true }),
  ];
  assertEquals(await change(), ["group", "reader"]);
  for (const waiter of waiters.slice(2)) waiter.wait();
  assertEquals(await change("expire"), ["group"]);
  waiters[3].wait();
  assertEquals([await change("put"), await change("put")], [["a", "group", "reader"], ["b"]]);
});

Deno.test("a write during every client's retry makes the first retry once more", async () => {
  const { enter, change } = createQueues();
  const waiter = enter("a");
  assertEquals([await change("put"), await change("put")], [["a"], []]);
  for (const expected of [["a"], []]) {
    waiter.wait();
    assertEquals(await change(), expected);
  }
});

Deno.test("a client that leaves passes on an unused wakeup or what it has left", async () => {
  for (
    const [isWoken, leavesSomething, expected] of [
      [false, false, []],
      [false, true, ["b"]],
      [true, false, ["a", "b"]],
    ]
  ) {
    const { enter, change } = createQueues();
    const [first] = [enter("a"), enter("b")];
    if (isWoken) first.wake();
    first.leave({ leavesSomething });
    assertEquals(await change(), expected);
  }
});
