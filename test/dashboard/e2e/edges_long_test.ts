// Browser test of the edge proxies' reports, which `kv edges` shows too.

import { assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { browserTest } from "../../support/browser.ts";
import { waitUntilHealthy, withPage } from "./page_host.ts";

const KV = fileURLToPath(new URL("../../../src/cli/main.ts", import.meta.url));

Deno.test({
  name: "the dashboard and kv list the proxies that poll another node",
  ...browserTest,
  async fn() {
    await using cluster = TestCluster.start({ nodes: 3 });
    await cluster.ready();
    const [shown, polled] = cluster.nodes.map(({ http }) => `http://${http}`);
    await withPage(`${shown}/`, async (page) => {
      await waitUntilHealthy(page);
      for (const report of ["shop-1 1.0.0 40 1 -", "shop-2 1.0.0 90000 0 disk-full"]) {
        const headers = { "pontoon-edge": report };
        await (await fetch(`${polled}/watch?prefix=a&until=now`, { headers })).text();
      }
      await page.waitForSelector("#edges >> text=1 of 2 proxies following");
      assertMatch(await page.innerText("#edges tbody"), /^shop-2\s+disk-full.*\sshop-1\s/s);
    });
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--quiet", "--lock=deno.lock", KV, "edges", "--endpoints", shown],
    }).output();
    assertMatch(new TextDecoder().decode(stdout), /shop-1.*\n.*shop-2.*disk-full/);
  },
});
