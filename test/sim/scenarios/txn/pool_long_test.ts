// Tests of the pool at the meta group's leader, with spread leaders.

import { assert, assertEquals } from "@std/assert";
import { testSeed } from "../../../support/seed.ts";
import { FAILURES, runSingleFailure } from "../../themes/contention/single_failure.ts";
import { add, OPTIONS, txn, withServices } from "../../drivers/service_calls.ts";

Deno.test("unrelated transactions of six nodes share their log entries", () =>
  withServices({ nodes: 6, partitions: 6 }, async ({ apis, cluster, key, repeat, sleep }) => {
    await sleep(2100);
    const countEntries = () =>
      cluster.replicas().filter(({ replica }) => replica.isLeader)
        .reduce((sum, { replica }) => sum + replica.core.lastIndex, 0);
    const before = countEntries();
    const load = repeat(60, async (i) => {
      const keys = [0, 1, 2].map((n) => key(`k${i}-`, 1 + (i + n) % 6));
      const response = await apis[i % 6].transact(
        txn(keys.map((one) => add(one))),
        undefined,
        OPTIONS,
      );
      assertEquals(response.result.succeeded, true);
    });
    await sleep(300);
    await load.stop();
    const entries = (countEntries() - before) / load.state.done;
    assert(entries < 1, `${entries} entries per transaction`);
  }));

Deno.test("a node's failure spares the transactions that only share a batch with its partitions", async () => {
  const first = testSeed();
  for (const [i, kind] of Object.keys(FAILURES).entries()) await runSingleFailure(first + i, kind);
});

Deno.test("a batch outwaits a failover", async () => {
  for (const seed of [1, 2, 3, 4]) await runSingleFailure(seed, "pause");
});

Deno.test("a transaction with a short timeout does not share another partition's failover", async () => {
  for (const seed of [700002, 700007, 700024]) await runSingleFailure(seed);
});

Deno.test("a transaction without an idempotency key does not time out behind a stalled disk", async () => {
  for (const seed of [810965, 820760, 820896, 830299, 830740]) await runSingleFailure(seed);
});

Deno.test("a deferred member does not wait for a reservation that holds up only its batch", () =>
  withServices({ partitions: 3 }, async ({ apis: [api], key, sleep, timed, repeat }) => {
    await sleep(15_000);
    const [reserved, shared, other] = [key("r", 1), key("s", 2), key("o", 3)];
    const accesses = [{ start: reserved, isRange: false, writes: true }];
    const reservation = await api.reserve({ accesses, owner: "" }, OPTIONS);
    const renewals = repeat(1, () => api.renewReservation(reservation).then(() => sleep(100)));
    const send = (keys, compares = []) =>
      timed(api.transact(txn(keys.map((one) => add(one)), compares), undefined, OPTIONS));
    const [, heldUp, deferred] = await Promise.all([
      send([shared, other]),
      send([reserved, shared]),
      send([shared, other], [{ target: "exists", key: shared, exists: true }]),
    ]);
    await renewals.stop();
    assert(!heldUp.ok);
    assert(deferred.ok && deferred.ms < heldUp.ms / 2, `${deferred.detail}, ${deferred.ms} ms`);
  }));
