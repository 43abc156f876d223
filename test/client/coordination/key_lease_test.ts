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

Deno.test("a lease's TTL includes the time that its grant took", async () => {
  using time = new VirtualTime();
  const txn = () => {
    time.nowMs += 10_000;
    return { revision: 7, succeeded: true };
  };
  const { signal } = await KeyLease.grant({ txn }, "k", {});
  assertEquals(signal.reason.message, "The lease was lost: it was not renewed in time");
});
