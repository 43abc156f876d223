// Browser test of the dashboard on a real cluster while a leader is killed and restarted.

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { clusterView, TestCluster, type TestNode } from "../../../scripts/support/cluster.ts";
import { browserTest } from "../../support/browser.ts";
import { shownLeader, TIMEOUT_MS, waitUntilHealthy, withPage } from "./page_host.ts";

async function leaderName(node: TestNode, partition: number): Promise<string> {
  const view = await clusterView(node.http);
  const leader = view?.routing.find((one) => one.partition === partition)?.leader;
  return view?.members.find(({ nodeId }) => nodeId === leader)?.name ?? "";
}

Deno.test({
  name: "the dashboard shows a healthy cluster, a leader's crash and its recovery",
  ...browserTest,
  async fn() {
    await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
    await cluster.ready();
    const leader = await until("the leaders are gathered", TIMEOUT_MS, async () => {
      const leaders = new Set(await Promise.all([1, 2, 3, 4].map((one) => cluster.leader(one))));
      return leaders.size === 1 && [...leaders][0];
    });
    const requested = cluster.nodes.find((node) => node !== leader);
    await withPage(`http://${requested.http}/`, async (page) => {
      await waitUntilHealthy(page);
      assertEquals(await page.locator(".map tbody .cell").count(), 15, "meta and 4, on 3 nodes");
      for (const words of ["4 partitions", "3 nodes", "Disk syncs"]) {
        assertStringIncludes(await page.locator("body").innerText(), words);
      }
      const size = page.viewportSize()!;
      await page.setViewportSize({ width: 390, height: 800 });
      const overflowing = await page.locator(".headline dd").evaluateAll((figures) =>
        figures.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.textContent)
      );
      assertEquals(overflowing, [], "the figures fit a phone");
      await page.setViewportSize(size);
      await page.waitForSelector(`text=${leader.name} leads every partition`);
      const [partition, victim] = [1, leader];
      // The event arrives with that node's next report.
      await page.waitForSelector(`.timeline >> text=${victim.name} started`);
      await cluster.kill(victim);
      await page.waitForSelector(`.health >> text=${victim.name}`);
      // Poll the node and the page concurrently to measure the display delay.
      const known = until("the node knows the new leader", TIMEOUT_MS, async () => {
        const name = await leaderName(requested, partition);
        return name !== "" && name !== victim.name ? performance.now() : undefined;
      });
      const shown = shownLeader(page, partition, victim.name).then(() => performance.now());
      console.log(`shown ${Math.round(await shown - await known)} ms after the node knew`);
      await until("the page and the node agree", TIMEOUT_MS, async () => {
        const name = await shownLeader(page, partition);
        return name === await leaderName(requested, partition) && name !== victim.name;
      });
      await page.waitForSelector(".health >> text=No other node can take its replicas");
      const health = await page.locator(".health.degraded").innerText();
      assertMatch(health, RegExp(`${victim.name} (is|has been) unreachable`));
      const row = page.locator(".members tbody tr", { hasText: victim.name });
      assertStringIncludes(await row.innerText(), "unreachable");
      cluster.spawn(victim);
      // The timeline is not checked, because a quick restart produces no liveness event.
      await waitUntilHealthy(page);
    });
  },
});
