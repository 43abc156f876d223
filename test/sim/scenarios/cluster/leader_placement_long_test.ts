// Tests that the leader placement follows the setting and the membership alone.

import { assert, assertEquals } from "@std/assert";
import { ignoringProcessExit, withCluster } from "../../idle_cluster.ts";
import { add, OPTIONS, txn, withServices } from "../../drivers/service_calls.ts";

const countLeaders = (cluster) => Object.values(cluster.leaderCounts()).sort();

Deno.test("leaders stay spread while all requests are transactions", () =>
  withServices(
    { partitions: 3, gathersLeaders: false },
    async ({ cluster, apis, key, repeat, sleep }) => {
      const command = txn([add(key("a", 1)), add(key("b", 2))]);
      const load = repeat(
        1,
        () => apis[0].transact(command, undefined, OPTIONS).then(() => sleep(40)),
      );
      await sleep(16_000);
      await load.stop();
      assertEquals(countLeaders(cluster), [1, 1, 1]);
    },
  ));

Deno.test("a flapping node does not take gathered leaders back", () => {
  return ignoringProcessExit(() =>
    withServices({ partitions: 3 }, async ({ cluster, apis, leaderOf, sleep }) => {
      await apis[0].administration.placeLeaders("gathered", 1000);
      await sleep(1000);
      const flapping = cluster.nodes[leaderOf(1)];
      const api = apis[(leaderOf(1) + 1) % 3];
      flapping.reconfigure({ weight: 2 });
      const terms = [];
      for (let i = 0; i < 5; i++) {
        flapping.crash();
        await sleep(2000);
        flapping.start();
        await sleep(8000);
        terms.push(api.cluster().partitions.slice(1).map(({ term }) => term).join());
      }
      assertEquals(countLeaders(cluster), [0, 0, 3]);
      assertEquals(cluster.leaderCounts()[flapping.name], 0);
      assertEquals(new Set(terms).size, 1, `elections went on: ${terms.join(" ")}`);
    })
  );
});

Deno.test("the setting fixes the placement, and no transaction fails while it changes", () =>
  withServices({ partitions: 6 }, async ({ cluster, apis, key, repeat, sleep }) => {
    const load = repeat(6, async (i) => {
      const then = [add(key(`a${i}-`, 1 + i)), add(key(`b${i}-`, 1 + (i + 1) % 6))];
      const response = await apis[i % 3].transact(txn(then), undefined, OPTIONS);
      assert(response.ok, response.detail);
    });
    for (const [setting, counts] of [["gathered", [0, 0, 6]], ["spread", [2, 2, 2]]]) {
      assert((await apis[1].administration.placeLeaders(setting, 1000)).ok);
      await sleep(900);
      assertEquals(countLeaders(cluster), counts);
      const reason = "fixed by the setting";
      assertEquals(apis[2].cluster().leaderPlacement, { placement: setting, setting, reason });
    }
    await load.stop();
    await apis[0].administration.placeLeaders("auto", 1000);
    await sleep(100);
    assertEquals(apis[2].cluster().leaderPlacement.setting, "auto");
  }));

Deno.test("a new cluster gathers its leaders while every voting node stores every partition", () =>
  withServices({ partitions: 8 }, async ({ cluster, apis: [api], sleep }) => {
    const listTerms = () => new Set(api.cluster().partitions.map(({ term }) => term));
    assertEquals(countLeaders(cluster), [0, 0, 8]);
    cluster.join("reader", "read-replica");
    await sleep(15_000);
    assertEquals(countLeaders(cluster), [0, 0, 0, 8]);
    assertEquals(listTerms(), new Set([2]), "a partition has had a second election");

    cluster.join("n3");
    await sleep(30_000);
    assertEquals(countLeaders(cluster), [0, 2, 2, 2, 2]);
    assertEquals(api.cluster().leaderPlacement.placement, "spread");

    assert((await api.administration.changeMembers({ kind: "drain", node: "n3" }, 1000)).ok);
    await sleep(30_000);
    assertEquals(countLeaders(cluster), [0, 0, 0, 0, 8]);
  }));

Deno.test("a preferred zone and the setting come before the default placement", () => {
  const options = { partitions: 6, zones: ["a", "b", "c"] };
  return withServices(options, async ({ cluster, apis: [{ administration }], sleep }) => {
    assert((await administration.preferZone(1, "c", 1000)).ok);
    assert((await administration.preferZone(2, "b", 1000)).ok);
    await sleep(12_000);
    assertEquals(countLeaders(cluster), [0, 1, 5]);
    assert((await administration.placeLeaders("spread", 1000)).ok);
    await sleep(2000);
    assertEquals(countLeaders(cluster), [2, 2, 2]);
  });
});

Deno.test("the leaders of a new cluster gather at its heaviest node", () =>
  withCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    cluster.nodes[2].reconfigure({ weight: 4 });
    cluster.start();
    await cluster.settle();
    assertEquals(cluster.leaderCounts(), { n0: 0, n1: 0, n2: 4 });
  }));

Deno.test("a leading node that has hung takes no partition back", () =>
  withServices({ partitions: 8 }, async (rig) => {
    const { cluster, apis, key, leaderOf, sleep } = rig;
    const command = txn(Array.from({ length: 8 }, (_, i) => add(key("a", 1 + i))));
    for (let round = 0; round < 3; round++) {
      const [{ name, process }, api] = [cluster.nodes[leaderOf(1)], apis[leaderOf(1)]];
      await api.transfers.transfer(0, name, 1000);
      await sleep(1000);
      await api.transact(command, undefined, OPTIONS);
      process.incarnation.pause();
      await sleep(10_000);
      process.incarnation.resume();
      await sleep(2000);
      assertEquals(cluster.leaderCounts()[name], 0, `round ${round}`);
    }
  }));

Deno.test("with gathered leaders, a transaction on eight partitions takes two rounds", () =>
  withServices({ partitions: 8 }, async (rig) => {
    const { cluster, apis, key, timed } = rig;
    const roundMs = 40;
    for (const follower of ["n1", "n2"]) cluster.network.slow("n0", follower, roundMs);
    const command = txn(Array.from({ length: 8 }, (_, i) => add(key("a", 1 + i))));
    // A follower also waits for the leader's response.
    for (const [api, rounds] of [[apis[0], 2], [apis[1], 3]]) {
      const { ok, ms } = await timed(api.transact(command, undefined, OPTIONS));
      assertEquals([ok, Math.floor(ms / roundMs)], [true, rounds]);
    }
  }));
