// Tests when partition time records its lag, and when it makes the lag up.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { deleteOf, grantOf, prepareOf, putOf, run, txn } from "./builders.ts";
import { Driver } from "./support.ts";

function measure(driver, lagMs, isExact) {
  driver.apply({ kind: "clockLag", lagMs, isExact });
  return [driver.store.clockLagMs, driver.store.timeMs];
}

/** Returns a partition that has written keys with TTLs of 30 and 10 ms during a lag. */
function lagging() {
  const driver = new Driver(Level.Reservations);
  measure(driver, 500, false);
  for (const ttlMs of [30, 10]) driver.put(`${ttlMs}`, "v", { ttlMs });
  return driver;
}

Deno.test("a lag is ignored below level Reservations", () => {
  assertEquals(measure(new Driver(Level.Reservations - 1), 500, true), [0, 0]);
});

Deno.test("an exact lag is made up at once, without shortening leases", () => {
  const driver = new Driver(Level.Reservations);
  driver.put("before the lag", "v", { ttlMs: 900 });
  run(driver, [grantOf("l", 100)]);
  assertEquals([measure(driver, 700, false), measure(driver, 500, true)], [[700, 0], [0, 500]]);
  assertEquals(driver.store.nextExpiryMs(), 600);
});

Deno.test("a lag is made up only once the last TTL that was set during it has ended", () => {
  const driver = lagging();
  driver.reload();
  driver.advance(29);
  assertEquals(measure(driver, 400, true), [400, 29]);
  driver.advance(30);
  assertEquals(measure(driver, 400, true), [0, 430]);
});

Deno.test("a lag may be made up if no key has a TTL, but never under a prepared transaction", () => {
  const driver = lagging();
  for (const key of ["30", "10"]) driver.apply(deleteOf(key));
  assert(driver.store.mayCatchUp);
  driver.apply(prepareOf(1, txn([putOf("a")])));
  assert(!driver.store.mayCatchUp);
});

Deno.test("a lag of 0 ends the protection of TTLs", () => {
  const driver = lagging();
  assertEquals([measure(driver, 0, false), driver.store.mayCatchUp], [[0, 0], true]);
});
