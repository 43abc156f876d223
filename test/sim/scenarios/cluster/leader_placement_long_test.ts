// Tests that the leader placement follows its setting alone.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../../../src/base/levels.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { add, OPTIONS, txn, withServices } from "../../drivers/service_calls.ts";

const countLeaders = (cluster) => Object.values(cluster.leaderCounts()).sort();

Deno.test("leaders stay spread while all requests are transactions", () =>
  withServices({ partitions: 3 }, async ({ cluster, apis, key, repeat, sleep }) => {
    const command = txn([add(key("a", 1)), add(key("b", 2))]);
    const load = repeat(
      1,
      () => apis[0].transact(command, undefined, OPTIONS).then(() => sleep(40)),
    );
    await sleep(16_000);
    await load.stop();
    assertEquals(countLeaders(cluster), [1, 1, 1]);
  }));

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

Deno.test("below feature level 24, leaders stay spread", () => {
  const protocol = { oldest: 1, newest: Level.Reservations - 1 };
  return withServices({ protocol }, async ({ apis: [api] }) => {
    assertEquals((await api.administration.placeLeaders("gathered", 1000)).code, "feature-level");
    assertEquals(api.cluster().leaderPlacement.reason, "gathering needs feature level 24");
  });
});
