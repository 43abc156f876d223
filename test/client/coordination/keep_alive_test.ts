// Tests the renewal loop: its schedule, its estimate of the expiry, and the release.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { checkedTtlMs, KeepAlive } from "../../../src/client/coordination/keep_alive.ts";
import { flush } from "../../support/virtual_clock.ts";
import { VirtualTime } from "../virtual_time.ts";
import { DAY_MS, scripted } from "./support.ts";

/** Holds a resource with a TTL of 1200 ms, whose renewals get each of `steps` in turn. */
async function keep(...steps) {
  const target = { renew: scripted(...steps), end: scripted(undefined) };
  const alive = new KeepAlive("It", target, 1200, performance.now());
  await alive.hold();
  return { ...target, alive };
}

Deno.test("a TTL defaults to 10 s and is at least 500 ms", () => {
  assertEquals([checkedTtlMs({}), checkedTtlMs({ ttlMs: 500 })], [10_000, 500]);
  for (const ttlMs of [499, NaN]) assertThrows(() => checkedTtlMs({ ttlMs }), RangeError);
});

Deno.test("the expiry is counted from when the renewal was sent, less the clock error", async () => {
  using time = new VirtualTime();
  const renewal = Promise.withResolvers();
  const { alive } = await keep(renewal.promise);
  await time.advance(700);
  renewal.resolve(true);
  await time.advance(799);
  assertEquals(alive.signal.aborted, false);
  await time.advance(1);
  const { message, code, outcome, retryable } = alive.signal.reason;
  assertEquals(message, "It was lost: it was not renewed in time");
  assertEquals([code, outcome, retryable], ["lease-lost", "none", true]);
});

Deno.test("a resource whose creation took a whole TTL is held only after a timely renewal", async () => {
  using time = new VirtualTime();
  for (
    const [isThere, tookMs, error] of [[true, 0], [false, 0, "expired"], [true, 1100, "in time"]]
  ) {
    const renew = () => (time.nowMs += tookMs, isThere);
    const alive = new KeepAlive("It", { renew, end() {} }, 1200, time.nowMs - 1200);
    await (error === undefined ? alive.hold() : assertRejects(() => alive.hold(), Error, error));
    await alive.leave();
  }
});

Deno.test("a holder that was paused finds its signal aborted before any timer has run", async () => {
  using time = new VirtualTime();
  const { alive } = await keep();
  time.nowMs += 1100;
  assertEquals(alive.signal.aborted, true);
});

Deno.test("a failed renewal is retried, and the reason for a loss is reported", async () => {
  using time = new VirtualTime();
  const { alive } = await keep(new Error(), false);
  await time.advance(1199);
  assertEquals([alive.signal.reason.message, time.pendingMs], ["It was lost: it expired", []]);
});

Deno.test("a holder survives a renewal that gets no response", async () => {
  using time = new VirtualTime();
  const stuck = Promise.withResolvers();
  const { alive } = await keep(stuck.promise, ...Array(20).fill(true));
  await time.advance(3000);
  stuck.reject(new Error());
  await time.advance(3000);
  assertEquals(alive.signal.aborted, false);
  await alive.leave();
  assertEquals(time.pendingMs, []);
});

Deno.test("a waiter whose renewal gets no response survives as the holder", async () => {
  using time = new VirtualTime();
  const renew = scripted(new Promise(() => {}), ...Array(20).fill(true));
  const alive = new KeepAlive("It", { renew, end() {} }, 1200, time.nowMs);
  await time.advance(500);
  await alive.hold();
  await time.advance(3000);
  assertEquals(alive.signal.aborted, false);
  await alive.leave();
});

Deno.test("the signal aborts before the release, whatever becomes of a renewal in flight", async () => {
  using time = new VirtualTime();
  for (const [end, isThere] of [["resolve", false], ["resolve", true], ["reject"]]) {
    const [renewal, release] = [Promise.withResolvers(), Promise.withResolvers()];
    const target = { renew: () => renewal.promise, end: () => release.promise };
    const alive = new KeepAlive("It", target, 1200, time.nowMs);
    await time.advance(400);
    const left = alive.leave();
    renewal[end](isThere);
    await flush();
    assertEquals([time.pendingMs, alive.signal.aborted, alive.hasEnded], [[], true, false]);
    release.resolve();
    await left;
    assertEquals(alive.signal.reason.name, "AbortError");
  }
});

Deno.test("a release is sent once, never rejects and stops the renewals", async () => {
  using time = new VirtualTime();
  for (const hasEnded of [true, false]) {
    const end = scripted(hasEnded ? undefined : new Error());
    const alive = new KeepAlive("It", { end }, DAY_MS, time.nowMs);
    await Promise.all([alive.leave(), alive.leave()]);
    assertEquals([end.calls, alive.hasEnded], [[[{ timeoutMs: 240_000 }]], hasEnded]);
    assertEquals([alive.signal.reason.message, time.pendingMs], ["It was released", []]);
  }
});
