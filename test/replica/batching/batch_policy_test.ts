// Tests the adaptive batching policy: when a batch is proposed and how long it may linger.

import { assert, assertEquals } from "@std/assert";
import { AdaptiveBatchPolicy, NEXT_ROUND_MS } from "../../../src/replica/batching/batch_policy.ts";
import {
  COMMIT_MS_MAX,
  EMPTY_ROUNDS,
  EXTENDED_LINGER_MS_MAX,
  FULL_MAX,
  LINGER_MS_MAX,
} from "../../../src/replica/batching/tuning.ts";

/** Creates a policy that has just proposed a batch from `clients` concurrent clients. */
function afterClients(clients: number): AdaptiveBatchPolicy {
  const fill = new AdaptiveBatchPolicy();
  fill.lingerMs(clients, 0, 0);
  fill.taken();
  return fill;
}

/** Calls `fill.holdMs` until it stops asking for another event loop iteration. */
function holdMs(fill: AdaptiveBatchPolicy, queued: number, waiting: number, nowMs: number): number {
  for (;;) {
    const response = fill.lingerMs(queued, waiting, nowMs);
    if (response !== NEXT_ROUND_MS) return response;
  }
}

Deno.test("a single client's proposals do not linger", () => {
  const fill = new AdaptiveBatchPolicy();
  for (let i = 0; i < 3; i++) {
    assertEquals(fill.lingerMs(1, 0, i), 0);
    fill.taken();
  }
});

Deno.test("a batch lingers until the previous batch commits and its clients return", () => {
  const fill = afterClients(40);
  assertEquals(fill.lingerMs(5, 35, 10), COMMIT_MS_MAX);
  assertEquals(fill.lingerMs(5, 0, 12), LINGER_MS_MAX);
  assertEquals(fill.lingerMs(30, 0, 12.5), LINGER_MS_MAX / 2);
  assertEquals(fill.lingerMs(39, 0, 12.5), 0);
});

Deno.test("a batch keeps lingering while event loop iterations deliver more requests", () => {
  const fill = afterClients(40);
  assertEquals(fill.lingerMs(5, 0, 10), LINGER_MS_MAX);
  assertEquals(fill.lingerMs(20, 0, 12), NEXT_ROUND_MS);
  assertEquals(fill.lingerMs(30, 0, 14), NEXT_ROUND_MS);
  for (let i = 1; i < EMPTY_ROUNDS; i++) assertEquals(fill.lingerMs(30, 0, 14), NEXT_ROUND_MS);
  assertEquals(fill.lingerMs(30, 0, 14), 0);
});

Deno.test("slowly returning clients delay a batch by at most EXTENDED_LINGER_MS_MAX", () => {
  const fill = afterClients(60);
  let nowMs = 10;
  for (let queued = 1; fill.lingerMs(queued, 0, nowMs) > 0; queued++) nowMs += 0.9;
  assert(nowMs - 10 <= EXTENDED_LINGER_MS_MAX + 0.9, `${nowMs - 10} ms`);
});

Deno.test("full batches resume after a lenient period even if another linger expires during it", () => {
  const fill = afterClients(64);
  const waitInVain = (queued: number) => {
    fill.lingerMs(queued, 64 - queued, 0);
    for (let nowMs = 0; fill.lingerMs(queued, 0, nowMs) > 0; nowMs++);
    fill.taken();
  };
  /** Adds clients one at a time and returns the size at which the batch is proposed. */
  const batch = () => {
    let queued = 1;
    while (fill.lingerMs(queued, 64 - queued, 0) > 0) queued++;
    fill.taken();
    return queued;
  };
  for (let i = 0; i < 8; i++) waitInVain(40);
  const before = Array.from({ length: 20 }, batch);
  waitInVain(5);
  const after = Array.from({ length: 20 }, batch);
  assert(before.every((queued) => queued < 32), `${before}`);
  assert(after.at(-1)! > 60, `${after}`);
});

Deno.test("a batch waits at most COMMIT_MS_MAX for the previous batch to commit", () => {
  const fill = afterClients(40);
  assertEquals(fill.lingerMs(5, 35, 10), COMMIT_MS_MAX);
  assertEquals(fill.lingerMs(6, 34, 10 + COMMIT_MS_MAX), 0);
});

Deno.test("a batch of FULL_MAX proposals does not linger", () => {
  assertEquals(afterClients(1000).lingerMs(FULL_MAX, 900, 0), 0);
});

Deno.test("the last remaining client soon stops lingering", () => {
  const fill = afterClients(64);
  let waits = 0;
  for (let nowMs = 0; nowMs < 100; nowMs += LINGER_MS_MAX) {
    if (holdMs(fill, 1, 0, nowMs) > 0) waits++;
    else fill.taken();
  }
  assertEquals(waits, 7);
});

Deno.test("a few closed-loop clients share each batch", () => {
  const fill = afterClients(3);
  assertEquals(fill.lingerMs(2, 0, 10), LINGER_MS_MAX);
  assertEquals(fill.lingerMs(3, 0, 10.5), 0);
});

Deno.test("after an expired linger, batches temporarily stop waiting for one of a few clients", () => {
  const fill = afterClients(3);
  const isHeld = (nowMs: number) => {
    fill.lingerMs(1, 2, nowMs);
    const held = fill.lingerMs(2, 0, nowMs) > 0;
    if (held) holdMs(fill, 2, 0, nowMs + LINGER_MS_MAX);
    fill.taken();
    return held;
  };
  const held = Array.from({ length: 100 }, (_, i) => isHeld(10 * i));
  assertEquals(held.filter((one) => one).length, 4);
});

Deno.test("lingering shrinks for open-loop clients and resumes for closed-loop clients", () => {
  const fill = afterClients(40);
  /**
   * Returns the linger of a batch of 20 requests that arrive before the previous 20 have committed.
   */
  const batch = (nowMs: number) => {
    let atMs = nowMs;
    for (let queued = 1; holdMs(fill, queued, queued <= 20 ? 20 : 0, atMs) > 0; atMs += 0.1) {
      if (queued <= 20) queued++;
    }
    fill.taken();
    return atMs - nowMs;
  };
  const waits = Array.from({ length: 30 }, (_, i) => batch(100 * i));
  assert(waits[0] > 2.5, `${waits[0]}`);
  assert(waits.slice(10).every((ms) => ms < 1.5), `${waits}`);
  for (let i = 0; i < 50; i++) {
    assertEquals(fill.lingerMs(40, 0, 10_000 + i), 0);
    fill.taken();
  }
  assertEquals(fill.lingerMs(20, 20, 11_000), COMMIT_MS_MAX);
});
