// Checks the detection of runtimes whose I/O belongs to a request, and the cleanup after a request.

import { assert, assertEquals } from "@std/assert";
import {
  isOutsideRequest,
  isRequestScoped,
  OrphanReaper,
} from "../../../src/client/calls/request_scope.ts";
import { FakeRuntime } from "../fake_runtime.ts";

Deno.test("overdue cleanups run once, and are looked for at most once per second", () => {
  const reaper = new OrphanReaper();
  const released: number[] = [];
  const releases = [10, 20, 1020, 5].map((expiryMs) => {
    const release = () => void released.push(expiryMs);
    reaper.track(release, expiryMs);
    return release;
  });
  assert(reaper.forget(releases[3]));
  for (const [nowMs, expected] of [[20, [10]], [1019, [10]], [1020, [10, 20]]] as const) {
    reaper.reap(nowMs);
    assertEquals(released, [...expected]);
  }
  assertEquals(releases.map((release) => reaper.forget(release)), [false, false, true, false]);
});

Deno.test("a renewed cleanup waits for its new expiry", () => {
  const reaper = new OrphanReaper();
  let count = 0;
  const release = () => count++;
  reaper.track(release, 10);
  reaper.track(release, 1500);
  reaper.reap(1000);
  assertEquals(count, 0);
  reaper.reap(2000);
  assertEquals(count, 1);
});

Deno.test("the first search for overdue cleanups is not delayed", () => {
  const reaper = new OrphanReaper();
  let count = 0;
  reaper.track(() => count++, -1);
  reaper.reap(0);
  assertEquals(count, 1);
});

Deno.test("code is outside a request only in workerd, while random numbers are forbidden", () => {
  using runtime = new FakeRuntime();
  const state = () => [isRequestScoped(), isOutsideRequest()];
  const allow = runtime.forbidRandomValues();
  assertEquals(state(), [false, false]);
  runtime.scopeToRequests();
  assertEquals(state(), [true, true]);
  allow();
  assertEquals(state(), [true, false]);
});
