// Browser tests of the key browser while nodes do not respond.

import { assertEquals, assertNotMatch } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { browserTest } from "../../support/browser.ts";
import { Keys, PrefixProxy, row } from "./key_host.ts";
import { withPage } from "./page_host.ts";

const flags = ["--request-timeout", "2s"];
const cluster = browserTest.ignore
  ? undefined
  : TestCluster.start({ nodes: 3, partitions: 2, flags });
await cluster?.ready();
const [own, ...others] = cluster?.nodes ?? [];
const keys = new Keys(own?.http);

Deno.test.afterAll(() => cluster?.[Symbol.asyncDispose]());

/** Freezes the nodes, which keep their connections open, for the duration of `body`. */
async function whilePaused(nodes, body): Promise<void> {
  for (const node of nodes) cluster.signal(node, "SIGSTOP");
  try {
    await body();
  } finally {
    for (const node of nodes) cluster.signal(node, "SIGCONT");
  }
}

Deno.test({
  name: "requests that never get a response are given up and repeated",
  ...browserTest,
  async fn() {
    await keys.put("hung/key", "before");
    using proxy = new PrefixProxy(own.http, "/store");
    await withPage(`${proxy.url}/#keys?prefix=hung/&key=hung/key`, async (page) => {
      await page.waitForSelector(".watch.on");
      await page.click("button >> text=Edit");
      await page.fill("textarea", "mine");
      const forwardAll = proxy.intercept;
      proxy.intercept = ({ signal }) =>
        new Promise((_, reject) => signal.addEventListener("abort", reject));
      await page.click("text=Save on top");
      await page.waitForSelector(".watch >> text=not live");
      await page.waitForSelector(".viewer >> text=Not live");
      await page.waitForSelector("text=The node does not respond. Your save may have been applied");
      proxy.intercept = forwardAll;
      await page.click("text=Save on top");
      await page.waitForSelector(".value >> text=mine");
      await page.waitForSelector(".watch.on");
    });
  },
});

Deno.test({
  name: "nothing is called live during an outage, and everything loads after it",
  ...browserTest,
  async fn() {
    await Promise.all(["first/1", "first/2", "second/1"].map((key) => keys.put(key, "before")));
    await withPage(`http://${own.http}/#keys?prefix=first/&key=first/1`, async (page) => {
      await page.waitForSelector(".foot >> text=2 keys");
      await page.waitForSelector(".value >> text=before");
      await whilePaused(others, async () => {
        await page.waitForSelector(".watch >> text=not live");
        await page.fill("#prefix", "second/");
        await page.waitForSelector(".key-list .failure");
        assertNotMatch(await page.innerText(".foot"), /keys/);
        await page.waitForSelector(".viewer >> text=Not live");
      });
      await row(page, "second/1").waitFor();
      await page.waitForSelector(".foot >> text=1 key");
      await page.waitForSelector(".viewer .failure", { state: "detached" });
      assertEquals(await page.locator(".failure").count(), 0);

      await whilePaused([own], async () => {
        await page.waitForSelector(".health >> text=the node does not respond");
        await page.waitForSelector(".watch >> text=not live");
        await page.waitForSelector(".viewer >> text=Not live");
      });
      await page.waitForSelector(".watch.on");
      await page.waitForSelector(".viewer .failure", { state: "detached" });
    });
  },
});
