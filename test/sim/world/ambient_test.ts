// Tests the ban on nondeterministic globals.

import { assertEquals, assertThrows } from "@std/assert";
import { setTimeout as sleep } from "node:timers/promises";
import { AmbientAccess, banAmbient } from "./ambient.ts";

Deno.test("a real timer that fires during a simulation runs after it", async () => {
  const fired = Promise.withResolvers();
  setTimeout(() => fired.resolve(typeof performance.now()), 0);
  const slept = sleep(10);
  const restore = banAmbient();
  try {
    assertThrows(() => performance.now(), AmbientAccess);
    await slept;
  } finally {
    restore();
  }
  assertEquals(await fired.promise, "number");
});
