// Browser test of the banner while a new member receives its replicas.

import { assert, assertEquals } from "@std/assert";
import { clusterView, TestCluster } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { browserTest } from "../../support/browser.ts";
import { TIMEOUT_MS, waitUntilHealthy, withPage } from "./page_host.ts";

Deno.test({
  name:
    "the banner is not healthy until a new member has its replicas, and never contradicts itself",
  ...browserTest,
  async fn() {
    await using cluster = TestCluster.start({ nodes: 3, partitions: 8 });
    await cluster.ready();
    // Only the meta group's leader has the plan itself.
    const planner = await cluster.leader(0);
    const { http } = cluster.nodes.find((node) => node !== planner);
    await withPage(`http://${http}/`, async (page) => {
      await waitUntilHealthy(page);
      await page.evaluate(`{
        const banner = document.querySelector(".health");
        window.banners = [];
        new MutationObserver(() => banners.push(banner.innerText))
          .observe(banner, { subtree: true, childList: true, characterData: true });
      }`);
      cluster.join("n4", planner);
      await until("n4 has its share", 2 * TIMEOUT_MS, async () => {
        const view = await clusterView(http);
        return view?.moves.length === 0 &&
          view.members.some(({ name, replicas }) => name === "n4" && replicas === 6);
      });
      await waitUntilHealthy(page);
      const banners: string[] = await page.evaluate("banners");
      const isMoving = (text) => /(is|are) moving/.test(text);
      const during = banners.slice(
        banners.findIndex((text) => text.includes("n4")),
        banners.findLastIndex(isMoving),
      );
      assert(during.length > 0, "no move was shown");
      assertEquals(during.filter((text) => text.startsWith("Healthy")), []);
      const contradicts = (text) =>
        /every partition has a leader/.test(text) && /no leader|changing/.test(text);
      assertEquals(banners.filter(contradicts), []);
    });
  },
});
