// Tests when a batch lingers, and for how long.

import { assert, assertEquals } from "@std/assert";
import { Linger } from "../../src/base/linger.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

/** Returns a linger that has just sent a batch of `clients`, and a function that runs a wait. */
function afterClients(clients: number, options = {}) {
  const clock = new VirtualClock();
  let ask = () => {};
  const linger = new Linger(clock, { ...options, wake: () => ask() });
  linger.holds(clients, 0);
  /** Returns the delay of a batch. A step is a time, and the queued and in-flight counts from then. */
  const measure = (...steps: [number, number, number][]) => {
    const startMs = clock.nowMs;
    let [queued, inFlight, delayMs] = [0, 0, -1];
    ask = () => {
      if (delayMs < 0 && !linger.holds(queued, inFlight)) delayMs = clock.nowMs - startMs;
    };
    for (const step of steps) {
      const askFirst = () => ([, queued, inFlight] = step, ask());
      clock.setTimer(step[0], askFirst);
    }
    while (clock.stepSync());
    assert(delayMs >= 0, "the batch was never sent");
    return delayMs;
  };
  return { clock, linger, measure };
}

Deno.test("a single client never waits", () => {
  const { measure } = afterClients(1);
  for (let i = 0; i < 3; i++) assertEquals(measure([0, 1, 0]), 0);
});

Deno.test("a batch waits until the previous one commits and its clients return", () => {
  assertEquals(afterClients(40).measure([0, 5, 35], [2, 5, 0], [2.25, 30, 0], [2.5, 39, 0]), 2.5);
  assertEquals(afterClients(3).measure([0, 2, 0], [0.5, 3, 0]), 0.5);
});

Deno.test("a batch waits only briefly for a commit, and for clients that stay away", () => {
  assertEquals(afterClients(40).measure([0, 5, 35]), 4);
  assertEquals(afterClients(40).measure([0, 5, 35], [2, 5, 0]), 3);
});

Deno.test("a large batch does not wait", () => {
  assertEquals(afterClients(1000).measure([0, 64, 900]), 0);
});

Deno.test("clients that keep arriving extend the wait, but not beyond 8 ms", () => {
  const { clock, linger } = afterClients(60);
  for (let queued = 1; linger.holds(queued, 0); queued++) clock.nowMs += 0.5;
  assertEquals(clock.nowMs, 8);
});

Deno.test("the clients of a long round get half of its duration, up to 8 ms", () => {
  for (const [roundMs, delayMs] of [[0.5, 1], [6, 3], [200, 8]]) {
    const { linger, measure } = afterClients(10);
    linger.noteRound(roundMs);
    assertEquals(measure([0, 2, 0]), delayMs);
  }
});

Deno.test("a batch with a higher bound gathers the slow clients of a long round", () => {
  const { linger, measure } = afterClients(10, { returnMsMax: 40 });
  linger.noteRound(200);
  assertEquals(measure([0, 2, 0], [25, 10, 0]), 25);
  assertEquals(measure([0, 2, 0]), 40);
});

Deno.test("the last remaining client soon stops waiting", () => {
  const { measure } = afterClients(64);
  const delays = Array.from({ length: 1000 }, () => measure([0, 1, 0], [2, 1, 0]));
  assert(delays.filter((ms) => ms > 0).length < 10);
  assertEquals(new Set(delays.slice(200)), new Set([0]));
});

Deno.test("under one in a hundred batches waits in vain, and returning clients are noticed", () => {
  const { clock, measure } = afterClients(40);
  const open = Array.from({ length: 2000 }, () => measure([0, 20, 20], [2, 20, 0], [2.5, 24, 0]));
  assert(open.slice(500).filter((ms) => ms > 0).length < 15);
  clock.nowMs += 1000;
  const closed = Array.from({ length: 200 }, () => measure([0, 20, 20], [2, 20, 0], [2.5, 40, 0]));
  assertEquals(new Set(closed.slice(130)), new Set([2.5]));
});

Deno.test("waits in vain take under a hundredth of the time, however fast batches follow", () => {
  const { clock, linger } = afterClients(40);
  let heldMs = 0;
  for (; clock.nowMs < 11_000; clock.nowMs += 0.125) {
    if (linger.holds(1, 39) && clock.nowMs > 1000) heldMs += 0.125;
  }
  assert(heldMs < 100, `${heldMs} ms`);
});

Deno.test("during a backoff, a leader's batch still waits for a share of the clients", () => {
  const { measure } = afterClients(30, { backoffShare: 1 / 3 });
  for (let i = 0; i < 100; i++) measure([0, 15, 15]);
  assertEquals(measure([0, 5, 25], [1, 10, 20]), 1);
});
