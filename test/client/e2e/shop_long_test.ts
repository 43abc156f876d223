// Runs the shop example while nodes are killed and restarted. Stock must never be oversold, no
// order may be partly applied, and every audit must balance.

import { assert, assertEquals } from "@std/assert";
import { connect } from "../../../src/client/mod.ts";
import { audit, open, order } from "../../../src/client/examples/shop.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";

const CUSTOMERS = ["ada", "bob", "eve", "joe"];
const KILLS = 2;

Deno.test("the shop example stays consistent while nodes are killed", async () => {
  await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
  await cluster.ready();
  const urls = cluster.nodes.map(({ http }) => `http://${http}`);
  await using kv = await connect(urls, { timeoutMs: 120_000 });
  await open(kv);
  await open(kv);
  let isOpen = true;
  let sold = 0;
  const rejections = new Map<string, number>();
  const shoppers = CUSTOMERS.map(async (who, i) => {
    for (let round = 0; isOpen || round < 8; round++) {
      const lacking = await order(
        kv,
        who,
        round % 2 === i % 2 ? { apple: 1, pear: 1 } : { plum: 4 },
      );
      if (lacking === undefined) sold++;
      else rejections.set(lacking, (rejections.get(lacking) ?? 0) + 1);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  });
  const auditor = (async () => {
    let audits = 0;
    for (; isOpen; audits++) {
      await audit(kv);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    return audits;
  })();
  for (let i = 0; i < KILLS; i++) {
    await new Promise((resolve) => setTimeout(resolve, 300));
    const node = cluster.nodes[i % 3];
    await cluster.kill(node);
    await new Promise((resolve) => setTimeout(resolve, 700));
    cluster.spawn(node);
    await cluster.ready();
  }
  isOpen = false;
  await Promise.all(shoppers);
  assert(await auditor > 0);
  const { till } = await audit(kv);
  let total = 0;
  let orders = 0;
  for await (const { value } of kv.list<{ total: number }>({ prefix: "order/" })) {
    total += value.total;
    orders++;
  }
  assertEquals([orders, total], [sold, till], "every acknowledged order is stored exactly once");
  assert(
    rejections.has("stock/plum"),
    `the plums should sell out: ${JSON.stringify([...rejections])}`,
  );
});
