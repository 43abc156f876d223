// Browser test of the dashboard's admin actions on a real cluster.

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Page } from "playwright-core";
import { until } from "../../../scripts/support/wait.ts";
import { clusterView, TestCluster } from "../../../scripts/support/cluster.ts";
import { browserTest } from "../../support/browser.ts";
import { viewOf } from "../views.ts";
import { FakeDashboard, TIMEOUT_MS, waitUntilHealthy, withPage } from "./page_host.ts";

/** Timeout for the drain, whose replica moves are slow on a loaded machine. */
const DRAIN_TIMEOUT_MS = 150_000;

/** Confirms the open dialog and closes it. Returns false if the cluster rejected the action. */
async function confirmed(page: Page): Promise<boolean> {
  const card = page.locator("dialog[open]");
  await card.locator(".confirm .actions button").last().click();
  const responded = await until(
    "the dialog closes or shows an error",
    TIMEOUT_MS,
    async () =>
      await card.count() === 0 ? "taken" : await card.locator(".failure").count() > 0 && "refused",
  );
  if (responded === "taken") return true;
  await page.keyboard.press("Escape");
  await card.waitFor({ state: "detached" });
  return false;
}

Deno.test({
  name: "the dashboard transfers leadership and drains a node after explaining each action",
  ...browserTest,
  async fn() {
    await using cluster = TestCluster.start({ nodes: 4, partitions: 4 });
    await cluster.ready();
    const [requested] = cluster.nodes;
    await withPage(`http://${requested.http}/`, async (page) => {
      await waitUntilHealthy(page);
      const card = page.locator("dialog[open]");
      // Retry, because leader balancing may move the leader first.
      const successor = await until("a transfer is accepted", TIMEOUT_MS, async () => {
        await page.locator('.map .cell[title^="Partition 2 on "]').first().click();
        const to = await card.locator(".verbs button").first().innerText();
        await card.locator(".verbs button").first().click();
        const meaning = await card.innerText();
        assertStringIncludes(meaning, `${to} takes over the leadership of partition 2`);
        assertMatch(meaning, /Requests pause briefly; no data is lost/);
        return await confirmed(page) ? to : undefined;
      });
      await page.waitForSelector(`.timeline >> text=${successor} now leads`);
      const drained = cluster.nodes[3].name;
      await until("the drain is accepted", TIMEOUT_MS, async () => {
        await page.click(`.members button.link >> text=${drained}`);
        await card.locator(".verbs button >> text=Drain").click();
        assertStringIncludes(await card.innerText(), "remains a member");
        return await confirmed(page);
      });
      await page.waitForSelector(`.health >> text=${drained} is drained`, {
        timeout: DRAIN_TIMEOUT_MS,
      });
      const view = await clusterView(requested.http);
      assertEquals(view?.members.find(({ name }) => name === drained)?.state, "drained");
      assertStringIncludes(
        await page.locator(".timeline").innerText(),
        `${drained} is being drained`,
      );
    });
  },
});

Deno.test({
  name: "the focus follows the steps of a removal, and ends at the members",
  ...browserTest,
  async fn() {
    await using host = new FakeDashboard(viewOf(4, 4));
    await withPage(host.url, async (page) => {
      await page.press(".members button:text('n4')", "Enter");
      await page.press("dialog button:text('Remove')", "Enter");
      await page.waitForSelector("button:focus:text('Remove n4')");
      await page.press("dialog button:text('Back')", "Enter");
      await page.waitForSelector("dialog:focus-within >> text=Node ID");
      await page.press("dialog button:text('Remove')", "Enter");
      await page.keyboard.press("Enter");
      await page.waitForSelector("#members:focus");
      assertEquals(host.posts.map(({ body }) => body), [{ action: "remove", node: "n4" }]);
    });
  },
});
