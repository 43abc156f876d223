// An outbox whose cluster loses entries or cursors.

import { assertEquals, assertMatch } from "@std/assert";
import { isCacheEntry } from "../../../src/base/cache_rules.ts";
import { big, DAY_MS, numbers, sleep, SMALL, tillTest } from "./till_shop.ts";

const isCursor = ({ key }) => key.includes("}/cursor/");
const clear = (shop, selector) => shop.office.withKv((kv) => kv.clear(selector));

/** Sells 1 to 3, takes a backup, and sells 4 to 6 in two segments. Sale 5 is rejected. */
async function sellAroundBackup(shop) {
  await shop.sell(numbers(1, 3));
  await shop.drain();
  const backup = await shop.office.backUp();
  await shop.put("sales/5", "taken");
  await shop.sell(["4", "5"]);
  await shop.restart();
  await shop.sell(["6"]);
  await shop.awaitApplied(["1", "2", "3", "4", "6"]);
  return backup;
}

tillTest(
  "a restored cluster gets its lost sales again, and a rejection stays one",
  {},
  async (shop) => {
    const backup = await sellAroundBackup(shop);
    shop.edge.jumpWall(400 * DAY_MS);
    await sleep(700_000);
    await shop.office.restore(backup);
    await shop.awaitApplied(["1", "2", "3", "4", "6"]);
    assertEquals(await shop.rejections(), ["5 condition-failed"]);
    assertEquals(
      [await shop.stateOf("5"), (await shop.submit("6")).json.repeat],
      ["rejected", "same"],
    );
  },
);

tillTest("a backup from before the first sale needs no order", {}, async (shop) => {
  const backup = await shop.office.backUp();
  await shop.restart();
  await shop.sell(["1"]);
  await shop.drain();
  await shop.office.restore(backup);
  await shop.awaitApplied(["1"]);
});

for (const [kind, applied] of [
  ["skip", ["1", "2", "3", "7"]],
  ["resend", ["1", "2", "3", "4", "6", "7"]],
]) {
  tillTest(`a new cluster without cursors waits for the order ${kind}`, {}, async (shop) => {
    const backup = await sellAroundBackup(shop);
    await shop.office.restore(kind === "skip" ? backup.filter((one) => !isCursor(one)) : []);
    await shop.sell(["7"]);
    const { incident, remedy } = await shop.awaitPause("new-cluster");
    assertMatch(remedy, /kv outbox resume shop/);
    await shop.restart();
    assertEquals((await shop.awaitPause("new-cluster")).incident, incident);
    const reported = async () => (await shop.atHome("/cluster/edges")).json.edges[0]?.outbox;
    await shop.until(
      "home hears of it",
      5000,
      async () => (await reported())?.incident === incident,
    );
    await shop.resume("new-cluster", kind);
    await shop.restart();
    await shop.awaitApplied(applied);
  });
}

tillTest("a backup that is older than every kept entry pauses delivery", SMALL, async (shop) => {
  await shop.sell(["0"]);
  await shop.drain();
  const backup = await shop.office.backUp();
  await shop.sell(numbers(1, 20), big);
  await sleep(700_000);
  assertEquals([await shop.stateOf("1"), await shop.stateOf("20")], [undefined, "applied"]);
  await shop.office.restore(backup);
  await shop.awaitPause("new-cluster");
  assertEquals(await shop.applied(), ["0"]);
});

tillTest("a backup that is loaded into the same cluster can be completed", {}, async (shop) => {
  const backup = await sellAroundBackup(shop);
  await clear(shop, { all: true });
  await shop.office.load(backup);
  await shop.sell(["7"]);
  await shop.resume("cursor-behind", "resend");
  await shop.awaitApplied(["1", "2", "3", "4", "6", "7"]);
});

tillTest(
  "deleted cursors pause delivery until they return, or until one order",
  {},
  async (shop) => {
    await sellAroundBackup(shop);
    const cursors = (await shop.office.backUp()).filter(isCursor);
    await clear(shop, { prefix: "{outbox/" });
    await shop.sell(["7"]);
    const { incident } = await shop.awaitPause("cursor-lost");
    await shop.office.order(incident, "resend");
    await sleep(60_000);
    assertEquals(await shop.stateOf("7"), "pending");
    await shop.office.load(cursors);
    await shop.drain();
    // The order of the first incident is still there.
    await shop.office.order(incident, "skip");
    await clear(shop, { prefix: "{outbox/shop}/cursor/" });
    await shop.sell(["8"]);
    await sleep(60_000);
    await shop.resume("cursor-lost", "skip");
    await shop.awaitApplied(["1", "2", "3", "4", "6", "7", "8"]);
    assertEquals(await shop.valueOf("{outbox/shop}/order"), undefined);
  },
);

tillTest("a batch whose response and cursor are both lost is unknown", {}, async (shop) => {
  const lost = shop.loseNextResponse();
  await shop.sell(["1"]);
  await lost;
  await shop.sell(["2"]);
  await shop.restart();
  await clear(shop, { prefix: "{outbox/" });
  shop.setCut(false);
  await shop.resume("cursor-lost", "skip");
  await shop.awaitApplied(["1", "2"]);
  const { json } = await shop.submit("1");
  assertEquals([json.state, json.outcome], ["unknown", "unknown"]);
  assertEquals(await shop.rejections(), ["1 in-doubt"]);
});

tillTest("a cache rule for all keys evicts nothing of an outbox", {}, async (shop) => {
  await sellAroundBackup(shop);
  const records = await shop.office.backUp();
  const kept = records.filter((record) =>
    !isCacheEntry([{ prefix: "", policy: "allkeys-lru" }], record)
  );
  assertEquals(kept.map(({ key }) => key.split("/")[2]), ["cursor", "cursor", "rejected"]);
});
