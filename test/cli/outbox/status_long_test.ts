// Tests what `kv edges` and the nodes' metrics show of a real proxy's outbox.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { sleep, tillTest } from "../../edge/outbox/till_shop.ts";
import { withKv } from "./office_kv.ts";

/** Returns the outbox's series by their last part. Only nodes that the proxy has polled have any. */
async function scrape(shop) {
  const replies = await Promise.all(
    shop.home.nodes.map((node) => shop.atHome("/metrics", undefined, node)),
  );
  const samples = replies.map(({ text }) => text).join("")
    .matchAll(/^pontoon_edge_reported_outbox_(\w+)\{proxy="shop",(.*)\} (.*)/gm);
  return Object.fromEntries(
    samples.map(([, name, labels, value]) => [name, { labels, value: Number(value) }]),
  );
}

tillTest("head office sees a pause and a rejection, and no old figure as new", {}, async (shop) => {
  const edges = () => withKv(shop, (kv) => kv("edges"));
  const awaitTable = (pattern) =>
    shop.until(`kv edges matches ${pattern}`, 130_000, async () => {
      await sleep(2000);
      return pattern.test((await edges()).out);
    });
  await awaitTable(/PENDING +OLDEST +REJECTED +OUTBOX\nshop .* 0 +- +0 +ok\n$/);
  assertEquals((await edges()).err, "");

  await shop.put("sales/1", "taken");
  await shop.sell(["1"]);
  await awaitTable(/ 0 +- +1 +ok\n$/);
  await shop.office.withKv((kv) => kv.clear({ prefix: "{outbox/shop}/cursor/" }));
  await shop.sell(["2", "3"]);
  await sleep(180_000);
  const { out, err } = await edges();
  assertMatch(out, / 2 +0[23]:\d\d +1 +cursor-lost\n$/);
  assertMatch(
    err,
    /^shop has paused .*, or run kv outbox resume shop\nshop has 1 rejected entry: /,
  );
  const { pending, oldest_age_seconds: age, rejected, accepting, paused } = await scrape(shop);
  assertEquals([pending, rejected, accepting, paused].map(({ value }) => value), [2, 1, 1, 1]);
  assert(age.value > 120 && age.value < 181, `the oldest entry is ${age.value} s old`);
  assertMatch(paused.labels, /problem="cursor-lost"/);

  shop.setCut(true);
  await sleep(300_000);
  assertEquals(await scrape(shop), {});
  // Only copies of the report are left afterwards.
  for (const node of shop.home.nodes) {
    node.crash();
    node.start();
    await shop.until("home is ready", 60_000, () => shop.home.isReady());
    await sleep(15_000);
  }
  const silent = await edges();
  assertMatch(silent.out, /silent .* 2\? +0[89]:\d\d\? +1\? +unknown\n$/);
  assertMatch(silent.err, /^shop last reported that it has paused its delivery \(cursor-lost\)/);
});
