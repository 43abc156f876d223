// Browser tests of connection use: visible tabs share one stream, and hidden tabs hold none.

import { until } from "../../../scripts/support/wait.ts";
import { viewOf } from "../views.ts";
import { browserTest } from "../../support/browser.ts";
import { FakeDashboard, TIMEOUT_MS, withPage } from "./page_host.ts";

Deno.test({
  name: "a hidden tab closes its stream and reopens it when visible",
  ...browserTest,
  async fn() {
    await using server = new FakeDashboard(viewOf(3, 4));
    await withPage(server.url, async (page) => {
      const hide = (hidden: boolean) =>
        page.evaluate(`(() => {
          Object.defineProperty(document, "hidden", { configurable: true, get: () => ${hidden} });
          document.dispatchEvent(new Event("visibilitychange"));
        })()`);
      const streams = (count: number) =>
        until(`${count} streams are open`, TIMEOUT_MS, () => server.streams === count);
      await streams(1);
      for (let turn = 0; turn < 2; turn++) {
        await hide(true);
        await streams(0);
        await hide(false);
        await streams(1);
      }
    });
  },
});

Deno.test({
  name: "windows share one stream, and another window takes over when the reader is closed",
  ...browserTest,
  async fn() {
    const view = viewOf(3, 4);
    await using server = new FakeDashboard(view);
    await withPage(server.url, async (first) => {
      await first.waitForSelector(".health.well");
      const second = await first.context().newPage();
      await second.goto(server.url);
      await second.waitForSelector(".health.well");
      await until("one stream is open", TIMEOUT_MS, () => server.streams === 1);
      await first.close();
      await until("the second window reads the stream", TIMEOUT_MS, () => server.streams === 1);
      server.show({
        ...view,
        members: view.members.map((one, i) => i === 0 ? { ...one, diskLow: true } : one),
      });
      await second.waitForSelector(`.health >> text=${view.members[0].name}`);
    });
  },
});
