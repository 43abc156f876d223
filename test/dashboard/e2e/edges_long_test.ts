// Browser test of the edge proxies' reports, which `kv edges` shows too.

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { browserTest } from "../../support/browser.ts";
import { waitUntilHealthy, withPage } from "./page_host.ts";

const KV = fileURLToPath(new URL("../../../src/cli/main.ts", import.meta.url));
const EDGE = fileURLToPath(new URL("../../../src/edge_main.ts", import.meta.url));

async function report(url: string, header: string): Promise<void> {
  const headers = { "pontoon-edge": header };
  await (await fetch(`${url}/watch?prefix=a&until=now`, { headers })).text();
}

async function runKv(url: string, ...args: string[]) {
  const { code, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", "--lock=deno.lock", KV, ...args, "--endpoints", url],
  }).output();
  return { code, text: new TextDecoder().decode(stdout) };
}

Deno.test({
  name: "the dashboard and kv list the proxies that poll another node",
  ...browserTest,
  async fn() {
    await using cluster = TestCluster.start({ nodes: 3 });
    await cluster.ready();
    const [shown, polled] = cluster.nodes.map(({ http }) => `http://${http}`);
    await withPage(`${shown}/`, async (page) => {
      await waitUntilHealthy(page);
      await report(polled, "shop-1 1.0.0 40 1 -");
      await report(polled, "shop-2 1.0.0 90000 0 disk-full");
      await page.waitForSelector("#edges >> text=1 of 2 proxies following");
      assertMatch(await page.innerText("#edges tbody"), /^shop-2\s+disk-full.*\sshop-1\s/s);
    });
    assertMatch((await runKv(shown, "edges")).text, /shop-1.*\n.*shop-2.*disk-full/);
  },
});

Deno.test({
  name: "the dashboard shows outboxes, with a pause and its remedy first",
  ...browserTest,
  async fn() {
    await using cluster = TestCluster.start({ nodes: 1 });
    await cluster.ready();
    const url = `http://${cluster.nodes[0].http}`;
    await report(url, "screen 1.0.0 40 1 -");
    await report(url, "shop-1 1.0.0 40 1 - 9 - 0 0 0 1 - -");
    await report(url, "shop-2 1.0.0 40 1 - 9 - 0 0 2 1 - -");
    await report(url, "shop-3 1.0.0 40 1 - 9 - 1200 310000 0 1 cursor-lost 0a1b");
    await report(url, "shop-4 1.0.0 40 1 unreachable 9 stopped 3 9000 0 1 - -");
    await withPage(`${url}/`, async (page) => {
      await page.waitForSelector(".health >> text=shop-3 has paused its delivery (cursor-lost)");
      const rows = await page.locator("#edges tbody tr").allInnerTexts();
      const patterns = [
        /^shop-4.*\s3\?\s+[^?]+\?\s+0\?\s+unknown$/s,
        /^shop-3.*\s1,200\s+5\smin.*\s0\s+cursor-lost$/s,
        /^shop-2.*\s0\s+–\s+2\s+ok$/s,
        /^screen.*(\s+–){4}$/s,
        /^shop-1.*\s0\s+ok$/s,
      ];
      for (const [i, pattern] of patterns.entries()) assertMatch(rows[i], pattern);
      assertMatch(
        await page.innerText("#edges"),
        /run kv outbox resume shop-3\.\s+shop-2 has 2 rejected entries: run kv outbox rejected/,
      );
    });
  },
});

Deno.test({
  name: "a stopped proxy is in the banner and the events, outlasts its node, and can be forgotten",
  ...browserTest,
  async fn() {
    await using cluster = TestCluster.start({ nodes: 3 });
    await cluster.ready();
    const [shown, polled] = cluster.nodes.map(({ http }) => `http://${http}`);
    await withPage(`${shown}/`, async (page) => {
      await waitUntilHealthy(page);
      const row = page.locator("#edges tbody tr", { hasText: "shop-1" });
      const proxy = new Deno.Command(Deno.execPath(), {
        args: [
          ...["run", "-A", "--quiet", "--lock=deno.lock", EDGE, "--name", "shop-1"],
          ...["--upstream", polled, "--prefix", "prices/", "--data", `${cluster.dir}/edge`],
          ...["--http", `127.0.0.1:${freePorts(1)[0]}`],
        ],
        stdout: "null",
        stderr: "null",
      }).spawn();
      await row.filter({ hasText: "following" }).waitFor().finally(() => proxy.kill("SIGINT"));
      await proxy.status;
      await page.waitForSelector(".health .more .note >> text=The edge proxy shop-1 has stopped");
      await page.waitForSelector(".timeline >> text=The edge proxy shop-1 stopped");
      await row.locator("[data-name='Copy age']", { hasText: /\d\ss$/ }).waitFor();

      await cluster.kill(cluster.nodes[1]);
      cluster.spawn(cluster.nodes[1]);
      await cluster.ready();
      await report(polled, "shop-2 1.0.0 40 1 -");
      await page.waitForSelector("#edges >> text=1 of 2 proxies following");
      assertMatch((await runKv(polled, "edges")).text, /shop-1\s+stopped/);

      await row.getByText("Forget…").click();
      await page.click("dialog >> text=Forget shop-1");
      await row.waitFor({ state: "detached" });
    });
    assertEquals((await runKv(polled, "edges", "forget", "shop-1")).code, 3);
    assertEquals((await runKv(polled, "edges", "forget", "shop-2")).code, 0);
    assertNotMatch((await runKv(shown, "edges")).text, /shop/);
  },
});
