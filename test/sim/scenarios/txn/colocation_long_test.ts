// Tests of cross-partition transactions whose partitions have one leader.

import { assert, assertEquals } from "@std/assert";
import { bareKey } from "../../../store/support.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { add, OPTIONS, put, txn, withServices } from "../../drivers/service_calls.ts";
import { range } from "../../../support/arrays.ts";

const PARTITIONS = 4;
const exists = (key, value = true) => ({ target: "exists", key, exists: value });
const describe = ({ ok, outcome, result }) =>
  ok
    ? result.error ?? (result.succeeded && result.results.map((one) => one.value).join())
    : outcome;

/** Runs `body` once one node leads all partitions. `send` uses one of the other nodes. */
function withGathered(body) {
  return ignoringProcessExit(() =>
    withServices({ partitions: PARTITIONS }, async (rig) => {
      const { apis, cluster, key, leaderOf, sleep } = rig;
      await apis[0].administration.placeLeaders("gathered", 1000);
      await sleep(1000);
      const home = leaderOf(1);
      const [other, leader] = [apis[(home + 1) % 3], cluster.nodes[home]];
      assertEquals(cluster.leaderCounts()[leader.name], PARTITIONS);
      await body({
        ...rig,
        other,
        leader,
        /** Returns two keys of different partitions, which no other `i` uses. */
        pair: (i) => [0, 1].map((n) => key(`k${i}-`, 1 + (i + n) % PARTITIONS)),
        send: (command, idempotency?) => other.transact(command, idempotency, OPTIONS),
        countEntries: () =>
          cluster.replicas([leader]).reduce((sum, { replica }) => sum + replica.core.lastIndex, 0),
        /** Calls `strike` when the leader is about to send its first `settle`. */
        beforeSettle(strike) {
          const { router } = apis[home];
          const write = router.write.bind(router);
          router.write = (...args) => (router.write = write, strike(() => write(...args)));
        },
      });
    })
  );
}

Deno.test("unrelated transactions from all nodes share entries, and keep their own results", () =>
  withGathered(async ({ apis, pair, countEntries }) => {
    const before = countEntries();
    const responses = await Promise.all(
      range(90).map((i) => {
        const [a, b] = pair(i);
        const command = txn([add(a, i), add(b, -i)]);
        return apis[i % 3].transact(command, bareKey(`id${i}`), OPTIONS);
      }),
    );
    assertEquals(responses.map(describe), range(90).map((i) => `${i},${-i}`));
    assert(countEntries() - before < 45, `${countEntries() - before} entries`);
    const [a, b] = pair(7);
    const command = txn([add(a, 7), add(b, -7)]);
    for (const api of apis) {
      const again = await api.transact(command, bareKey("id7"), OPTIONS);
      assertEquals(
        [again.replayed, again.result, again.applied],
        [true, responses[7].result, responses[7].applied],
      );
    }
  }));

Deno.test("false comparisons abort no batch, are replayed, and run their else branch", () =>
  withGathered(async ({ other, pair, send, countEntries }) => {
    const guarded = (i) => {
      const [a, b] = pair(i);
      return {
        ...txn([add(a), add(b)], [exists(b, i % 20 === 5)]),
        else: [{ kind: "get", key: a }],
      };
    };
    const before = countEntries();
    const responses = await Promise.all(range(60).map((i) => send(guarded(i), bareKey(`id${i}`))));
    assertEquals(responses.map(describe), range(60).map((i) => i % 20 !== 5 && "1,1"));
    assertEquals(responses[5].result.results.length, 1);
    // The first runs alone. The rest share one attempt, and the false ones one prepare.
    assertEquals(countEntries() - before, 4 + 2 * PARTITIONS + 1);
    await other.write(put(pair(5)[1]), undefined, OPTIONS);
    const again = await send(guarded(5), bareKey("id5"));
    assertEquals([again.replayed, describe(again)], [true, false]);
  }));

Deno.test("a comparison that becomes true after its preview commits once, in every partition", () =>
  withGathered(async ({ leader, pair, send, sleep }) => {
    const { api, hosting } = leader.process.running.node;
    for (const partition of api.dataPartitions()) {
      hosting.data(partition).data.store.holds = () => false;
    }
    const command = (i) => txn(pair(i).map((key) => add(key)), [exists(pair(i)[0], false)]);
    const responses = await Promise.all(range(8).map((i) => send(command(i))));
    assertEquals(responses.map(describe), range(8).map(() => "1,1"));
    await sleep(100);
    assertEquals(api.stats().partitions.map(({ lockedMs }) => lockedMs), [0, 0, 0, 0]);
  }));

Deno.test("a reserved key delays no unrelated transaction", () =>
  withGathered(async ({ other, pair, send, timed, countEntries }) => {
    const accesses = [{ start: pair(3)[0], isRange: false, writes: true }];
    const reservation = await other.reserve({ accesses }, OPTIONS);
    const before = countEntries();
    const calls = range(8).map((i) => timed(send(txn(pair(i).map((key) => add(key))))));
    for (const { ok, ms } of await Promise.all(calls.toSpliced(3, 1))) {
      assert(ok && ms < 60, `${ms}`);
    }
    assert(countEntries() - before < 20, "the batch of the others was aborted");
    other.releaseReservation(reservation);
    assertEquals(describe(await calls[3]), "1,1");
  }));

Deno.test("after the leader's crash within a batch, only requests with a key get their results", () =>
  withGathered(async ({ leader, pair, send, timed, beforeSettle }) => {
    const command = (i) => txn(pair(i).map((key) => add(key)));
    beforeSettle(() => (leader.crash(), new Promise(() => {})));
    const calls = range(8).map((i) => timed(send(command(i), i % 2 ? undefined : bareKey(`${i}`))));
    const responses = await Promise.all(calls);
    assertEquals(responses.map(describe), range(8).map((i) => i % 2 ? "unknown" : "1,1"));
    // The new leaders do not wait a second for a coordinator whose connection has closed.
    assert(responses[0].ms < 600, `${responses[0].ms} ms`);
  }));

Deno.test("a stopping leader finishes the transactions that it coordinates for others", () =>
  withGathered(async ({ leader, pair, send, sleep, beforeSettle }) => {
    beforeSettle(async (write) => {
      leader.stop(() => {});
      await sleep(300);
      return await write();
    });
    const calls = range(8).map((i) => send(txn(pair(i).map((key) => add(key)))));
    assertEquals((await Promise.all(calls)).map(describe), range(8).map(() => "1,1"));
  }));
