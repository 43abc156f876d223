// Tests that gathered leaders move to the heaviest node that is near a majority, and do not flap.

import { assertEquals, assertLessOrEqual } from "@std/assert";
import { ignoringProcessExit, withIdleCluster } from "../../idle_cluster.ts";

/** The first node by name only breaks ties. */
const TIE_BREAKER = {
  nodes: 3,
  sites: { n0: "west", n1: "east", n2: "middle" },
  roundTripsMs: { "east middle": 12, "east west": 70, "middle west": 80 },
};

function listLeaders(cluster) {
  return Object.entries(cluster.leaderCounts()).filter(([, count]) => count > 0)
    .map(([name]) => name).join();
}

const awaitLeaders = (cluster, ...names) =>
  cluster.until(`${names.join(" or ")} leads`, 40_000, () => names.includes(listLeaders(cluster)));

async function reboot(cluster, node) {
  node.powerCut(true);
  await cluster.run(4000);
  node.start();
}

for (const partitions of [1, 4]) {
  Deno.test(`the leaders of ${partitions} partitions leave a distant node, also after a failover`, () =>
    ignoringProcessExit(() =>
      withIdleCluster({ ...TIE_BREAKER, partitions }, async (cluster) => {
        await awaitLeaders(cluster, "n1", "n2");
        const leader = cluster.nodes.find(({ name }) => name === listLeaders(cluster));
        await reboot(cluster, leader);
        const successor = leader.name === "n1" ? "n2" : "n1";
        await awaitLeaders(cluster, successor);
        await cluster.run(25_000);
        assertEquals(listLeaders(cluster), successor);
      })
    ));
}

Deno.test("a preferred zone keeps its leaders, however distant it is", () =>
  withIdleCluster({ ...TIE_BREAKER, partitions: 2, zones: ["w", "e", "m"] }, async (cluster) => {
    await awaitLeaders(cluster, "n1", "n2");
    const { administration } = cluster.nodes[1].api;
    cluster.nodes[1].process.incarnation.run(() => {
      for (const partition of [1, 2]) administration.preferZone(partition, "w", 1000);
    });
    await awaitLeaders(cluster, "n0");
    await cluster.run(15_000);
    assertEquals(listLeaders(cluster), "n0");
  }));

Deno.test("a heavy node gets the leaders back, until it has failed several times", () =>
  ignoringProcessExit(() =>
    withIdleCluster({ nodes: 3, partitions: 2, weights: [1, 1, 5] }, async (cluster) => {
      const heavy = cluster.nodes[2];
      await reboot(cluster, heavy);
      await awaitLeaders(cluster, "n2");
      let returns = 0;
      for (let i = 0; i < 3; i++) {
        await reboot(cluster, heavy);
        await cluster.run(40_000);
        returns += Number(listLeaders(cluster) === "n2");
      }
      assertLessOrEqual(returns, 1);
    })
  ));

Deno.test("gathered leaders fail over to the heavier survivor, whatever its name", async () => {
  for (const weights of [[5, 1, 5], [5, 5, 1]]) {
    await ignoringProcessExit(() =>
      withIdleCluster({ nodes: 3, partitions: 2, weights }, async (cluster) => {
        cluster.nodes[0].crash();
        // The groups are quiesced, and must not wait for an election timeout.
        await cluster.run(300);
        assertEquals(listLeaders(cluster), `n${weights.lastIndexOf(5)}`);
      })
    );
  }
});

Deno.test("a node that keeps failing also waits under the meta group's next leader", () =>
  ignoringProcessExit(() =>
    withIdleCluster({ nodes: 3, partitions: 2, weights: [5, 1, 1] }, async (cluster) => {
      for (let i = 0; i < 3; i++) {
        await reboot(cluster, cluster.nodes[0]);
        await cluster.run(15_000);
      }
      const leadsMeta = (node) =>
        cluster.replicas([node]).some(({ kind, replica }) => kind === "meta" && replica.isLeader);
      const { name } = cluster.nodes.slice(1).find((node) => !leadsMeta(node));
      await cluster.post(cluster.nodes[1], "/cluster/partitions/0/transfer", { to: name });
      await cluster.run(20_000);
      assertEquals(cluster.nodes.find(leadsMeta).name, name);
      assertEquals(cluster.leaderCounts().n0, 0);
    })
  ));

/** Crashes the node that leads all partitions, and returns the number of elections that follow. */
async function countElections(cluster) {
  const leader = cluster.nodes.find(({ name }) => name === listLeaders(cluster));
  const survivors = cluster.nodes.filter((node) => node !== leader);
  const replicas = cluster.replicas(survivors).filter(({ kind }) => kind === "data");
  const terms = replicas.map(({ replica }) => replica.term);
  leader.crash();
  await cluster.run(3000);
  return Math.max(...replicas.map(({ replica }, i) => replica.term - terms[i]));
}

Deno.test("distant survivors do not split their votes", async () => {
  const continents = { "east middle": 150, "east west": 150, "middle west": 150 };
  for (const roundTripsMs of [TIE_BREAKER.roundTripsMs, continents]) {
    await ignoringProcessExit(() =>
      withIdleCluster({ ...TIE_BREAKER, roundTripsMs, partitions: 4 }, async (cluster) => {
        await cluster.run(20_000);
        assertEquals(await countElections(cluster), 1);
      })
    );
  }
});
