// Tests the peer transport's window, turns and keepalive on a link with little bandwidth.

import { assert, assertEquals } from "@std/assert";
import { HOME } from "../sim/world/geography.ts";
import { TestBench } from "./harness.ts";

const KIB = 1024;

async function linkSites(roundTripMs, bytesPerSecond) {
  const bench = new TestBench(1, { splitChance: 0, mergesWrites: true, bufferBytes: 2 ** 22 });
  const { geography } = bench.network;
  geography.place("b", "site");
  geography.setRoundTrip(HOME, "site", roundTripMs);
  const link = geography.limit("site", bytesPerSecond);
  const [a, b] = await bench.cluster("a", "b");
  await bench.scheduler.runFor(1000);
  return { bench, scheduler: bench.scheduler, link, a, b };
}

/** Sends `count` pieces that start with `mark`, each as soon as the link admits it. */
function stream({ clock, transport }, mark, sizeBytes, count, { isQuiet = false, sinceMs } = {}) {
  const next = () => {
    const sender = {
      waitingSinceMs: sinceMs ?? clock.monotonicMs(),
      isQuiet,
      resume() {
        if (!transport.admitBulk("b", sender, sizeBytes)) return;
        transport.sendDatagram("b", new Uint8Array(sizeBytes).fill(mark));
        if (--count > 0) next();
      },
    };
    sender.resume();
  };
  next();
}

const listMarks = ({ datagrams }) => datagrams.map(({ body }) => body[0]);

Deno.test("senders fill a link in equal shares, and a request still passes promptly", async () => {
  for (const [roundTripMs, bytesPerSecond] of [[5, 250_000], [40, 625_000], [150, 2_500_000]]) {
    const { scheduler, a, b } = await linkSites(roundTripMs, bytesPerSecond);
    for (const mark of [0, 1, 2]) stream(a, mark, 16 * KIB, Infinity);
    const startMs = scheduler.nowMs;
    while (scheduler.nowMs < startMs + 6000) {
      const result = await scheduler.settle(a.transport.request("b", new Uint8Array(1), 600));
      assertEquals(result.kind, "responded");
    }
    const capacityBytes = bytesPerSecond * (scheduler.nowMs - startMs) / 1000;
    for (const marks of Map.groupBy(listMarks(b), (mark) => mark).values()) {
      const share = marks.length * 16 * KIB / capacityBytes;
      assert(share > 0.25, `a share of ${share} at ${roundTripMs} ms`);
    }
    const [{ isSaturated, windowWaitMs }] = a.transport.status();
    assert(isSaturated && windowWaitMs > 5000, `${windowWaitMs} ms of waiting`);
  }
});

Deno.test("the oldest data goes first, and quiet senders pass without starving it", async () => {
  const { scheduler, a, b } = await linkSites(40, 250_000);
  stream(a, 0, 64 * KIB, 1);
  stream(a, 2, 8 * KIB, 2, { sinceMs: 2 });
  stream(a, 1, 8 * KIB, 2, { sinceMs: 1 });
  stream(a, 9, 8 * KIB, 3, { isQuiet: true });
  await scheduler.runFor(5000);
  assertEquals(listMarks(b), [0, 9, 1, 9, 1, 9, 2, 2]);
  assertEquals(a.transport.status()[0].isSaturated, false);
});

Deno.test("a frame that takes seconds to cross breaks no link", async () => {
  const { scheduler, a, b } = await linkSites(40, 250_000);
  stream(a, 1, 1024 * KIB, 1);
  await scheduler.runFor(6000);
  assertEquals(listMarks(b), [1]);
  assertEquals([...a.events, ...b.events].filter((event) => event.startsWith("down")), []);
});

Deno.test("a link that goes silent within a frame is down in a second, and frees its senders", async () => {
  const { scheduler, link, a, b } = await linkSites(40, 250_000);
  stream(a, 1, 1024 * KIB, 1);
  let isResumed = false;
  const waiter = { waitingSinceMs: 0, isQuiet: false, resume: () => isResumed = true };
  assertEquals(a.transport.admitBulk("b", waiter, KIB), false);
  await scheduler.runFor(2000);
  link.down.setCut(true);
  await scheduler.runFor(1100);
  assertEquals(
    [a.transport.isUp("b"), b.transport.isInboundUp("a"), isResumed],
    [false, false, true],
  );
});

Deno.test("room that was admitted but never used returns", async () => {
  const { scheduler, a, b } = await linkSites(40, 250_000);
  assert(a.transport.admitBulk("b", { waitingSinceMs: 0, isQuiet: false, resume() {} }, 9e6));
  stream(a, 1, KIB, 1);
  await scheduler.runFor(1000);
  assertEquals(listMarks(b), [1]);
});

Deno.test("a peer that has moved from this data centre to a distant site is paced", async () => {
  const options = { delayMsMean: 0.1, splitChance: 0, mergesWrites: true, bufferBytes: 2 ** 22 };
  const bench = new TestBench(1, options);
  const { network, scheduler } = bench;
  const [a] = await bench.cluster("a", "b");
  await scheduler.runFor(1000);
  network.geography.place("b", "site");
  network.geography.setRoundTrip(HOME, "site", 40);
  network.geography.limit("site", 250_000);
  network.reset("a", "b");
  network.reset("b", "a");
  await scheduler.runFor(2000);
  stream(a, 1, 16 * KIB, 100);
  await scheduler.runFor(1000);
  const result = await scheduler.settle(a.transport.request("b", new Uint8Array(1), 600));
  assertEquals(result.kind, "responded");
});

/** Offers pieces of 16 KiB at a steady rate, and returns their number. */
async function offer(scheduler, node, bytesPerSecond, durationMs) {
  const intervalMs = 1000 * 16 * KIB / bytesPerSecond;
  let count = 0;
  for (; count * intervalMs < durationMs; count++) {
    stream(node, 1, 16 * KIB, 1);
    await scheduler.runFor(intervalMs);
  }
  return count;
}

Deno.test("a link keeps its steady rate while somebody else's queue delays it", async () => {
  const { bench, scheduler, a, b } = await linkSites(40, 5_000_000);
  let count = await offer(scheduler, a, 600_000, 3000);
  bench.network.geography.setRoundTrip(HOME, "site", 500);
  for (let second = 0; second < 60; second++) {
    const offeredCount = count;
    count += await offer(scheduler, a, 600_000, 1000);
    assert(b.datagrams.length >= offeredCount, `over a second behind after ${second} s`);
  }
});

Deno.test("a link that narrows below its steady rate keeps a bounded queue, and then a short one", async () => {
  const { scheduler, link, a } = await linkSites(40, 5_000_000);
  await offer(scheduler, a, 600_000, 3000);
  link.down.setRate(400_000);
  for (const [afterMs, budgetMs] of [[10_000, 1500], [30_000, 600]]) {
    await offer(scheduler, a, 600_000, afterMs);
    const result = await scheduler.settle(a.transport.request("b", new Uint8Array(1), budgetMs));
    assertEquals(result.kind, "responded");
  }
});

/** Links two nodes of one data centre, and then narrows the link. */
async function narrowLocalLink(bytesPerSecond) {
  const options = { delayMsMean: 0.1, splitChance: 0, mergesWrites: true, bufferBytes: 2 ** 18 };
  const bench = new TestBench(1, options);
  const [a, b] = await bench.cluster("a", "b");
  await bench.scheduler.runFor(1000);
  bench.network.geography.place("b", "site");
  bench.network.geography.limit("site", bytesPerSecond);
  return { scheduler: bench.scheduler, a, b };
}

/** Offers twice the link's rate for `durationMs`. */
async function overload(scheduler, node, bytesPerSecond, durationMs) {
  for (let ms = 0; ms < durationMs; ms += 50) {
    stream(node, 1, bytesPerSecond / 10, 1);
    await scheduler.runFor(50);
  }
}

Deno.test("a link within a data centre is paced once a backlog has stood on it", async () => {
  const { scheduler, a } = await narrowLocalLink(250_000);
  await overload(scheduler, a, 250_000, 10_000);
  assert(a.transport.isSaturated("b"));
  const result = await scheduler.settle(a.transport.request("b", new Uint8Array(1), 1000));
  assertEquals(result.kind, "responded");
});

Deno.test("a backlog that a lack of CPU time explains does not saturate a local link", async () => {
  const { scheduler, a } = await narrowLocalLink(250_000);
  a.environment.lacksCpu = () => true;
  await overload(scheduler, a, 250_000, 5000);
  assertEquals(a.transport.isSaturated("b"), false);
});

Deno.test("a narrow link is announced past its backlog, and paced in both directions", async () => {
  const { scheduler, a, b } = await narrowLocalLink(250_000);
  stream(a, 1, 16 * KIB, 200);
  a.transport.declareNarrow("b", 10_000);
  await scheduler.runFor(1000);
  assertEquals(b.transport.brokenLinksOf("a"), [{
    nodeId: "b",
    outbound: "direct",
    isUsable: true,
  }]);
  for (const [from, to] of [[a, "b"], [b, "a"]]) {
    const sender = { waitingSinceMs: 0, isQuiet: false, resume() {} };
    const admitted = [0, 1].map(() => from.transport.admitBulk(to, sender, 1024 * KIB));
    assertEquals(admitted, [true, false]);
  }
  await scheduler.runFor(10_000);
  assertEquals(b.transport.brokenLinksOf("a"), []);
});
