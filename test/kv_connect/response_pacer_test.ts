// Tests that `ResponsePacer` releases all responses in order, a limited number per turn.

import { assertEquals } from "@std/assert";
import { KV_CONNECT_RESPONSES_PER_TURN } from "../../src/base/limits.ts";
import { ResponsePacer } from "../../src/kv_connect/response_pacer.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

Deno.test("responses beyond the per-turn limit are released in later turns, in order", async () => {
  const deferred: (() => void)[] = [];
  const pace = new ResponsePacer({ defer: (run) => (deferred.push(run), { cancel: () => {} }) });
  const gone: number[] = [];
  const response = async (i: number) => {
    await pace.turn();
    gone.push(i);
  };
  const counts = [];
  const responses = Array.from(
    { length: 2 * KV_CONNECT_RESPONSES_PER_TURN + 3 },
    (_, i) => response(i),
  );
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve));
    counts.push(gone.length);
    const next = deferred.shift();
    if (next === undefined) break;
    next();
    // A new response must queue behind the earlier ones.
    if (counts.length === 1) responses.push(response(responses.length));
  }
  await Promise.all(responses);
  assertEquals(gone, responses.map((_, i) => i));
  assertEquals(counts.slice(0, 3), [
    KV_CONNECT_RESPONSES_PER_TURN,
    2 * KV_CONNECT_RESPONSES_PER_TURN,
    2 * KV_CONNECT_RESPONSES_PER_TURN + 4,
  ]);
});

Deno.test("a pacer schedules one callback per turn, and none once it is idle", async () => {
  const clock = new VirtualClock();
  const pace = new ResponsePacer(clock);
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < KV_CONNECT_RESPONSES_PER_TURN; i++) assertEquals(pace.turn(), undefined);
    assertEquals(clock.pendingMs, [0]);
    await clock.step();
    assertEquals(clock.pendingMs, []);
  }
});
