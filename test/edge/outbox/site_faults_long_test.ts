// An outbox whose disk or clock goes wrong.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { big, DAY_MS, numbers, sleep, SMALL, tillTest } from "./till_shop.ts";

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
