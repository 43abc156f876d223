// Browser test of the dashboard on a cluster that requires bearer tokens.

import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { browserTest } from "../../support/browser.ts";
import { viewOf } from "../views.ts";
import { FakeDashboard, waitUntilHealthy, withPage } from "./page_host.ts";

Deno.test({
  name: "the dashboard prompts for a token, stores it per tab, obeys its roles and signs out",
  ...browserTest,
  async fn() {
    const dir = Deno.makeTempDirSync({ prefix: "pontoon-page-" });
    const file = `${dir}/tokens.json`;
    const token = async (name: string, roles: string) => {
      const script = fileURLToPath(new URL("../../../scripts/token.ts", import.meta.url));
      const { stdout } = await new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", "--quiet", script, name, "--roles", roles, "--file", file],
        stderr: "null",
      }).output();
      return /\S{20,}/.exec(new TextDecoder().decode(stdout))![0];
    };
    const reader = await token("reader", "read");
    await using cluster = TestCluster.start({ nodes: 3, flags: ["--token-file", file] });
    await cluster.ready();
    await withPage(`http://${cluster.nodes[0].http}/`, async (page) => {
      await page.waitForSelector("text=This cluster requires a token");
      await page.fill("#token", `“${reader}”`);
      await page.keyboard.press("Enter");
      await page.waitForSelector("text=The token is not valid");
      await page.reload();
      await page.waitForSelector("#token:focus");
      await page.keyboard.type("wrong");
      await page.keyboard.press("Enter");
      await page.waitForSelector("text=The bearer token is not valid on this node");
      await page.keyboard.type(reader);
      await page.keyboard.press("Enter");
      await waitUntilHealthy(page);
      assertEquals(await page.evaluate(`sessionStorage.getItem("pontoon-token")`), reader);
      await page.reload();
      await waitUntilHealthy(page);
      await page.click(".members button.link");
      await page.click("dialog[open] >> text=Drain");
      await page.click("dialog[open] button.primary");
      await page.waitForSelector("dialog[open] >> text=does not allow the role admin");
      const other = await page.context().browser()!.newPage();
      await other.goto(page.url());
      await other.waitForSelector("text=This cluster requires a token");
      await other.close();
      await page.keyboard.press("Escape");
      await page.waitForSelector(".signed-in >> text=reader");
      await page.click("text=Sign out");
      await page.waitForSelector("text=This cluster requires a token");
      assertEquals(await page.evaluate("sessionStorage.length"), 0);
    });
    Deno.removeSync(dir, { recursive: true });
  },
});

Deno.test({
  name: "an unsaved edit outlasts the replacement of a token that is no longer valid",
  ...browserTest,
  async fn() {
    await using host = new FakeDashboard(viewOf(3, 4));
    await withPage(`${host.url}#keys`, async (page) => {
      await page.click("text=New key…");
      await page.fill("textarea", "mine");
      await page.route("**/dashboard/events", (route) => {
        const isValid = route.request().headers().authorization === "Bearer new";
        return isValid ? route.continue() : route.fulfill({ status: 401 });
      });
      host.refuse(true);
      await page.fill("#token", "new");
      host.refuse(false);
      await page.keyboard.press("Enter");
      await waitUntilHealthy(page);
      assertEquals(await page.inputValue("textarea:visible"), "mine");
    });
  },
});
