// Tests the transactions that grant, renew and revoke a lease.

import { assertEquals, assertRejects } from "@std/assert";
import { KeyLease, leaseRenewalTarget } from "../../../src/client/coordination/key_lease.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { sdkError } from "../stubs.ts";
import { VirtualTime } from "../virtual_time.ts";
import { scripted } from "./support.ts";

Deno.test("a lease is gone if its guard fails or the cluster does not know it", async () => {
  const steps = [{ succeeded: true }, { succeeded: false }, sdkError("no-lease"), sdkError("odd")];
  const { renew } = leaseRenewalTarget({ txn: scripted(...steps) } as never, "k", 7);
  assertEquals([await renew({}), await renew({}), await renew({})], [true, false, false]);
  await assertRejects(() => renew({}), PontoonError, "odd");
});

Deno.test("an error from outside the SDK is not taken for a missing lease", async () => {
  const error = Object.assign(new Error("foreign"), { code: "no-lease" });
  const { renew } = leaseRenewalTarget({ txn: scripted(error) }, "k", 7);
  await assertRejects(() => renew({}), Error, "foreign");
});

Deno.test("a lease is granted, renewed and dropped in the partition of its key", async () => {
  using time = new VirtualTime();
  const txn = scripted({ revision: 7 }, { succeeded: true }, {});
  const lease = await KeyLease.grant({ txn }, Uint8Array.of(255), { ttlMs: 1500, timeoutMs: 9 });
  assertEquals([lease.id, lease.guard], [7, { key64: "_w", lease: 7 }]);
  await time.advance(500);
  await lease.release();
  assertEquals(txn.calls.map(([document, { timeoutMs }]) => [document, timeoutMs]), [
    [{ then: [{ op: "grant", key64: "_w", ttl: 1.5 }] }, 9],
    [{ if: [], then: [{ op: "renew", key64: "_w", lease: 7 }] }, 1500],
    [{ then: [{ op: "drop", key64: "_w", lease: 7 }] }, 1500],
  ]);
});

Deno.test("a lease's TTL includes the time that its grant took", async () => {
  using time = new VirtualTime();
  const txn = () => {
    time.nowMs += 10_000;
    return { revision: 7 };
  };
  const { signal } = await KeyLease.grant({ txn }, "k", {});
  assertEquals(signal.reason.message, "The lease was lost: it was not renewed in time");
});
