// An outbox whose disk, clock or cluster goes wrong.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { isCacheEntry } from "../../../src/base/cache_rules.ts";
import { numbers, OUTBOX, sale, sleep, tillTest } from "./till_shop.ts";

const DAY_MS = 86_400_000;
const SMALL = { config: { outbox: { ...OUTBOX, sizeBytesMax: 1 << 20 } } };
const big = (id) => sale(id, "x".repeat(20_000));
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

/** Returns a function that replaces the outbox's disk by what it is now. */
function takeImage({ edge }) {
  const files = edge.outboxDisk.dump();
  return () => {
    edge.crash();
    edge.outboxDisk = edge.createDisk("image");
    for (const [name, bytes] of files) {
      const file = edge.outboxDisk.open(name, { create: true });
      file.writeSync(bytes, 0);
      file.syncSync();
    }
    edge.outboxDisk.syncDirectorySync("");
  };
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

tillTest("an old image of the disk repeats nothing that the cursor settles", {}, async (shop) => {
  await shop.put("sales/2", "taken");
  shop.setCut(true);
  await shop.sell(numbers(1, 3));
  const restoreImage = takeImage(shop);
  shop.setCut(false);
  await shop.drain();
  restoreImage();
  await shop.open();
  await shop.sell(["4"]);
  await shop.awaitApplied(["1", "3", "4"]);
  assertEquals([await shop.stateOf("2"), await shop.stateOf("3")], ["rejected", "applied"]);
});

tillTest("an image whose original went on records doubts, and sells again", {}, async (shop) => {
  shop.setCut(true);
  await shop.sell(["1"]);
  const restoreImage = takeImage(shop);
  await shop.sell(["2"]);
  shop.setCut(false);
  await shop.drain();
  restoreImage();
  await shop.open();
  await shop.sell(["3"]);
  await shop.awaitApplied(["1", "2", "3"]);
  assertEquals([await shop.stateOf("1"), await shop.rejections()], ["unknown", ["1 in-doubt"]]);
});

tillTest("a step of the wall clock begins a segment, and deletes nothing", {}, async (shop) => {
  await shop.sell(["1"]);
  shop.edge.jumpWall(8 * DAY_MS);
  await shop.sell(["2"]);
  await sleep(700_000);
  assertEquals([shop.listSegments().length, (await shop.submit("1")).json.repeat], [2, "same"]);
});

for (const [place, damaged] of [["in the middle", "2"], ["at the end", "3"]]) {
  tillTest(`home hears of an entry that is damaged ${place}`, {}, async (shop) => {
    shop.setCut(true);
    await shop.sell(["1"]);
    await shop.awaitPause("unreachable");
    await shop.sell(["2", "3"]);
    const [name] = shop.listSegments();
    const text = new TextDecoder().decode(shop.edge.outboxDisk.dump().get(name));
    shop.edge.outboxDisk.rot(name, text.indexOf(`"${damaged} "`), 1);
    await shop.restart();
    shop.setCut(false);
    await shop.awaitApplied(["1", "2", "3"].filter((id) => id !== damaged));
    const [{ reason, remains }] = await shop.office.listRejections();
    assertEquals([reason, remains.includes(`sales/${damaged}`)], ["damaged", true]);
  });
}

tillTest("a damaged mark turns no rejection into a success", {}, async (shop) => {
  await shop.put("sales/1", "taken");
  await shop.submit("1", undefined, "?wait=5");
  await shop.submit("2", undefined, "?wait=5");
  const [name, bytes] = [...shop.edge.outboxDisk.dump()].find(([name]) => name.endsWith(".marks"));
  shop.edge.outboxDisk.rot(name, new TextDecoder().decode(bytes).indexOf("condition"), 1);
  for (let i = 0; i < 2; i++) {
    await shop.restart();
    await shop.awaitApplied(["2"]);
    assertEquals([await shop.stateOf("1"), await shop.stateOf("2")], ["rejected", "applied"]);
  }
});

tillTest("a disk that refuses writes accepts nothing, and still delivers", {}, async (shop) => {
  shop.setCut(true);
  await shop.sell(["1"]);
  shop.edge.outboxDisk.onCall = ({ kind }) => kind === "write" ? "no-space" : undefined;
  const { status, json } = await shop.submit("2");
  assertEquals([status, json.outcome, (await shop.status()).accepting], [503, "none", false]);
  shop.setCut(false);
  await shop.awaitApplied(["1"]);
  shop.edge.outboxDisk.onCall = undefined;
  await shop.sell(["2"]);
  await shop.restart();
  await shop.awaitApplied(["1", "2"]);
});

tillTest("a failed sync that cannot be undone is unknown, and is stored once", {}, async (shop) => {
  shop.edge.outboxDisk.onCall = ({ kind }) => kind === "write" ? undefined : "io";
  for (let i = 0; i < 2; i++) assertEquals((await shop.submit("1")).json.outcome, "unknown");
  shop.edge.crash();
  await shop.open();
  await shop.submit("1");
  await shop.awaitApplied(["1"]);
  assertEquals(await shop.rejections(), []);
});

tillTest("a full outbox refuses sales until older ones are delivered", SMALL, async (shop) => {
  shop.setCut(true);
  let count = 0;
  while ((await shop.submit(`${count + 1}`, big(`${count + 1}`))).status === 202) count++;
  assert(count > 45 && count < 55, `${count} sales`);
  await sleep(700_000);
  assertMatch((await shop.submit("late")).json.detail, /--outbox-max/);
  shop.setCut(false);
  await shop.drain();
  await shop.sell(["late"]);
  await shop.awaitApplied([...numbers(1, count), "late"]);
  const { sizeBytes, accepting } = await shop.status();
  assert(accepting && sizeBytes > 1 << 17 && sizeBytes < 1 << 18, `${sizeBytes} bytes`);
});

tillTest("the data directory is disposable, and foreign files do no harm", {}, async (shop) => {
  shop.setCut(true);
  await shop.sell(["1"]);
  shop.edge.crash();
  for (const name of shop.edge.disk.list("")) shop.edge.disk.remove(name);
  for (const name of [".DS_Store", `._${shop.listSegments()[0]}`]) {
    shop.edge.outboxDisk.open(name, { create: true }).writeSync(Uint8Array.of(1), 0);
  }
  shop.setCut(false);
  await shop.open();
  await shop.awaitApplied(["1"]);
});

tillTest("a cache rule for all keys evicts nothing of an outbox", {}, async (shop) => {
  await sellAroundBackup(shop);
  const records = await shop.office.backUp();
  const kept = records.filter((record) =>
    !isCacheEntry([{ prefix: "", policy: "allkeys-lru" }], record)
  );
  assertEquals(kept.map(({ key }) => key.split("/")[2]), ["cursor", "cursor", "rejected"]);
});
