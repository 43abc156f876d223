// An outbox over time: what an earlier run leaves behind, and what head office hears of it.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { COURIER, numbers, OUTBOX, sale, SECURED, sleep, tillTest } from "./till_shop.ts";
import { setToken } from "../../sim/world/tokens.ts";

const SMALL = { config: { outbox: { ...OUTBOX, sizeBytesMax: 1 << 20 } } };

async function restartAs(shop, name) {
  shop.edge.config = { ...shop.edge.config, name };
  await shop.restart();
}

tillTest("a segment that a failed write left empty keeps no older one", SMALL, async (shop) => {
  await shop.sell(["0"]);
  await shop.restart();
  shop.edge.outboxDisk.onCall = ({ kind }) => kind === "write" ? "no-space" : undefined;
  assertEquals((await shop.submit("1")).status, 503);
  shop.edge.outboxDisk.onCall = undefined;
  shop.edge.crash();
  await shop.open();
  for (const ids of [numbers(1, 30), numbers(31, 60)]) {
    await shop.sell(ids, (id) => sale(id, "x".repeat(20_000)));
    await sleep(700_000);
  }
  await shop.awaitApplied(numbers(0, 60));
});

tillTest("a first start with a mistyped name blocks no later one", SECURED, async (shop) => {
  shop.edge.crash();
  shop.edge.outboxDisk = shop.edge.createDisk("new");
  shop.edge.disk.remove("OUTBOX");
  await restartAs(shop, "shpo");
  await shop.awaitPause("refused");
  await restartAs(shop, "shop");
  await shop.until("it is ready", 10_000, async () => (await shop.status()).rejected === 0);
  const backup = await shop.office.backUp();
  await shop.sell(["1"]);
  await shop.awaitApplied(["1"]);
  await shop.office.restore(backup);
  await shop.awaitApplied(["1"]);
});

tillTest("a sale under a mistyped name names the prefix that it needs", SECURED, async (shop) => {
  await restartAs(shop, "shpo");
  await shop.sell(["1"]);
  await restartAs(shop, "shop");
  await shop.sell(["2"]);
  assertMatch((await shop.awaitPause("refused")).remedy, /earlier --name/);
  assert(shop.findLogged("edge.outbox_paused").at(-1).reason.includes("{outbox/shpo}/"));
  setToken("courier", { ...COURIER, prefixes: [...COURIER.prefixes, "{outbox/shpo}/"] });
  await shop.awaitApplied(["1", "2"]);
});

tillTest("a rejection is counted although a gateway repeats its request", {}, async (shop) => {
  await shop.put("sales/1", "taken");
  shop.edge.gateway = async (send, { url }) => {
    if (url.pathname === "/txn") await (await send()).arrayBuffer();
    return await send();
  };
  assertEquals((await shop.submit("1", undefined, "?wait=5")).json.state, "rejected");
  await shop.until("it is counted", 2000, async () => (await shop.status()).rejected === 1);
});

tillTest("a shop that is never idle counts its rejections", {}, async (shop) => {
  await shop.put("sales/0", "taken");
  await shop.submit("0", undefined, "?wait=5");
  await shop.restart();
  for (const id of numbers(1, 200)) {
    await shop.sell([id]);
    await sleep(10);
  }
  assertEquals((await shop.status()).rejected, 1);
});

tillTest("an outbox does not lend its token to change a function library", {}, async (shop) => {
  const then = [{ op: "delete", key: "redis-select-functions" }];
  const { status, json } = await shop.submit("1", { then }, "?overwrite");
  assertEquals(status, 400);
  assertMatch(json.detail, /function librar/);
});
