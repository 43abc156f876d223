// Tests of the SDK at a site whose line fails.

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { WRITTEN_KEYS_MAX } from "../../src/client/limits.ts";
import { connect, PontoonError } from "../../src/client/mod.ts";
import { problem } from "../../src/http/problem.ts";
import { FOREIGN_RESPONSES } from "../sim/themes/edge/gateways.ts";
import { type Shop, shopTest, sleep } from "./shop.ts";

const STALE = { consistency: "stale" } as const;
const QUIET = { hooks: { log() {} }, fetchMayResend: false, strict: true };
const ONE_PARTITION = { partitions: 1 };

function connectAtShop(shop: Shop) {
  return connect("http://localhost", { ...QUIET, fetch: shop.edge.fetch });
}

/** Runs writes of which the copy learns nothing, and then cuts the line. */
async function writeAndCut(shop: Shop, write: () => Promise<unknown>): Promise<void> {
  shop.edge.disk.onCall = () => "no-space";
  await write();
  shop.setCut(true);
}

shopTest(
  "offline, an own write holds back only its key, and what covers it",
  ONE_PARTITION,
  async (shop) => {
    for (const key of ["prices/a/1", "prices/a/2", "prices/b/1"]) await shop.put(key, "old");
    await shop.open();
    await using kv = await connectAtShop(shop);
    await writeAndCut(shop, async () => {
      await kv.set("prices/a/1", "new");
      assertEquals((await kv.get("prices/a/1", STALE)).value, "new");
    });
    for (const _ of ["while the line is silent", "once the proxy knows"]) {
      assertEquals((await kv.get("prices/a/2", STALE)).value, "old");
      assertEquals(await kv.count("prices/b/", STALE), 1);
      await assertRejects(() => kv.get("prices/a/1", STALE), PontoonError);
      await assertRejects(() => kv.count("prices/a/", STALE), PontoonError);
      await assertRejects(() => Array.fromAsync(kv.list("prices/", STALE)), PontoonError);
    }
  },
);

shopTest("online, a read of another key is as new as an own write", ONE_PARTITION, async (shop) => {
  await shop.open();
  await using kv = await connectAtShop(shop);
  shop.edge.disk.onCall = () => "no-space";
  await shop.put("prices/b", "new");
  await kv.set("prices/a", "new");
  assertEquals((await kv.get("prices/b", STALE)).value, "new");
});

for (const writes of ["a transaction", "too many writes"]) {
  shopTest(
    `offline, the whole partition is held back by ${writes}`,
    ONE_PARTITION,
    async (shop) => {
      await shop.open();
      await using kv = await connectAtShop(shop);
      const keys = Array.from({ length: WRITTEN_KEYS_MAX + 1 }, (_, i) => `prices/${i}`);
      await writeAndCut(
        shop,
        () =>
          writes === "a transaction"
            ? kv.atomic().set("prices/a", "x").commit()
            : Promise.all(keys.map((key) => kv.set(key, "x"))),
      );
      await assertRejects(() => kv.get("prices/other", STALE), PontoonError);
    },
  );
}

shopTest("stale polls and caches use the copy, also offline", {}, async (shop) => {
  await shop.open();
  await using kv = await connectAtShop(shop);
  const { cursor } = await kv.changes({ prefix: "prices/" }, STALE);
  await shop.put("prices/tea", "3.40");
  await shop.awaitValue("prices/tea", "3.40");
  shop.setCut(true);
  await sleep(5000);
  const { changes, complete } = await kv.changes(
    { prefix: "prices/" },
    { ...STALE, after: cursor },
  );
  assertEquals([changes.map(({ key }) => key), complete], [["prices/tea"], true]);
  await using cache = await kv.cache({ prefix: "prices/" }, STALE);
  await sleep(3000);
  // The cache's polls succeed, and that says nothing about its age.
  await assertRejects(() => kv.get("prices/tea", { ...STALE, maxStalenessMs: 4000 }), PontoonError);
  shop.edge.crash();
  assertEquals([cache.size, (await kv.get("prices/tea", STALE)).value], [1, "3.40"]);
});

shopTest(
  "behind a busy proxy, a cache of other keys serves offline",
  ONE_PARTITION,
  async (shop) => {
    await shop.put("config/theme", "dark");
    await shop.open();
    await using kv = await connectAtShop(shop);
    await using _ = await kv.cache({ prefix: "config/" });
    await kv.set("config/font", "serif");
    shop.setCut(true);
    let isOver = false;
    const reading = (async () => {
      for (; !isOver; await sleep(50)) await kv.get("prices/tea", STALE);
    })();
    const startedMs = shop.nowMs;
    assertEquals((await kv.get("config/theme", STALE)).value, "dark");
    assert(shop.nowMs - startedMs < 5000, `the read took ${shop.nowMs - startedMs} ms`);
    await assertRejects(() => kv.get("config/font", STALE), PontoonError);
    isOver = true;
    await reading;
  },
);

shopTest("a cache survives every foreign response", ONE_PARTITION, async (shop) => {
  let respond: (() => Response) | undefined;
  const fetch: typeof globalThis.fetch = (url, init) =>
    respond ? sleep(5).then(respond) : shop.fetchAtHome(url, init);
  await using kv = await connect(shop.home.urls, { ...QUIET, fetch });
  await kv.set("config/theme", "dark");
  await using cache = await kv.cache({ prefix: "config/" });
  for (const foreign of FOREIGN_RESPONSES) {
    await kv.set("orders/1", "tea");
    respond = foreign;
    await sleep(3000);
    assertEquals((await kv.get("config/theme", STALE)).value, "dark");
    respond = undefined;
    await sleep(10_000);
  }
  assertEquals([cache.size, cache.error], [1, undefined]);
});

shopTest("an error of a silent line names the line", {}, async (shop) => {
  await shop.open();
  await using kv = await connectAtShop(shop);
  shop.setCut(true);
  const { message } = await assertRejects(() => kv.get("a", { timeoutMs: 1500 }), PontoonError);
  assertMatch(message, /the cluster did not respond over the line of the edge proxy/);
});

shopTest("only the proxy's own rejection proves that a PUT was not applied", {}, async (shop) => {
  await shop.open();
  await using kv = await connectAtShop(shop);
  const set = () =>
    assertRejects(() => kv.set("a", "x".repeat(100_000), { timeoutMs: 2000 }), PontoonError);
  shop.edge.intercept = ({ pathname }) =>
    pathname === "/key/a"
      ? problem("no-leader", "of a second copy", { headers: { "pontoon-cluster": "echo" } })
      : undefined;
  assertEquals((await set()).outcome, "unknown");
  shop.edge.intercept = () => {};
  shop.setCut(true);
  await sleep(60_000);
  assertEquals((await set()).outcome, "none");
});
