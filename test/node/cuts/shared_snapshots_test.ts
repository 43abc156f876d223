// Tests of how read-only transactions share cuts, and of the release of cuts that nobody awaits.

import { assertEquals } from "@std/assert";
import { CUTS_WAITING_MAX, SNAPSHOT_HOLDERS_MAX } from "../../../src/base/limits.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { SharedSnapshots } from "../../../src/node/cuts/shared_snapshots.ts";
import { createVirtualTime } from "../job_harness.ts";

/** Creates the queue. A cut takes 100 ms, and is named after its start and number of holders. */
function createSnapshots(...failures: object[]) {
  const { scheduler, clock } = createVirtualTime();
  const released: string[] = [];
  const find = (...[, , , , holders]: unknown[]) => {
    const found = failures.shift() ?? { ok: true, id: `${holders}@${scheduler.nowMs}` };
    return new Promise((resolve) => clock.setTimer(100, () => resolve(found)));
  };
  const service = {
    releaseSnapshot: (id: string) => released.push(id),
  };
  const snapshots = new SharedSnapshots({ clock, service, cuts: { find } } as never);
  const pin = async (partitions: number[], options = {}, owner = "a") => {
    const all = { forward: "forward", timeoutMs: 1000, ...options } as const;
    const response = await snapshots.pin(partitions, all, owner);
    return response.ok ? response.id : response.code;
  };
  const settle = (...pins: Promise<string>[]) => scheduler.settle(Promise.all(pins));
  return { pin, settle, scheduler, released };
}

Deno.test("requests of one owner for the same partitions share the next cut", async () => {
  const { pin, settle, released } = createSnapshots();
  const ids = await settle(
    pin([1, 2]),
    pin([2, 1]),
    pin([1, 2, 2]),
    pin([1]),
    pin([1, 2], {}, "b"),
  );
  assertEquals([ids, released], [["1@0", "2@100", "2@100", "1@0", "1@0"], []]);
  assertEquals(await settle(pin([1, 2])), ["1@200"]);
});

Deno.test("the share of a request that timed out or disconnected is released", async () => {
  for (const options of [{ timeoutMs: 50 }, { client: { hasGone: true } }]) {
    const { pin, settle, scheduler, released } = createSnapshots();
    assertEquals(await settle(pin([1], options)), ["unavailable"]);
    await scheduler.runFor(200);
    assertEquals(released, ["1@0"]);
  }
});

Deno.test("a cut is retried after a pause only if all snapshots are in use", async () => {
  for (const [code, expected] of [["overloaded", "1@300"], ["no-leader", "no-leader"]] as const) {
    const { pin, settle } = createSnapshots(failure(code, "none", ""));
    assertEquals(await settle(pin([1])), [expected]);
  }
});

Deno.test("the holders of a cut and the cuts of an owner are limited", async () => {
  const rows = [[SNAPSHOT_HOLDERS_MAX, () => 1], [CUTS_WAITING_MAX, (i: number) => i]] as const;
  for (const [limit, partitionAt] of rows) {
    const { pin, settle } = createSnapshots();
    const pins = Array.from({ length: limit + 1 }, (_, i) => pin([partitionAt(i)]));
    const ids = await settle(...pins, pin([1], {}, "b"));
    assertEquals([ids.indexOf("overloaded"), ids.at(-1)], [limit, "1@0"]);
  }
});
