// Tests the SDK's queue on a simulated cluster: delays, extensions and outages.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../../src/client/mod.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../../scenarios/checked_cluster.ts";

const HOUR_MS = 3_600_000;

function test(name, body, options = {}) {
  Deno.test(name, () => withSdkCluster({ nodes: 3, partitions: 2, ...options }, body));
}

/** Runs `work` in a client whose wall clock is wrong. */
async function withWrongClock(offsetMs, work) {
  const { now } = Date;
  Date.now = () => now() + offsetMs;
  try {
    return await work();
  } finally {
    Date.now = now;
  }
}

test("a delayed message arrives on time, whatever the clients' clocks say", async ({ connect }) => {
  const kv = await connect();
  const queue = kv.queue("mail");
  const startMs = performance.now();
  await withWrongClock(-HOUR_MS, () => queue.send(900, { delayMs: 900 }));
  await withWrongClock(HOUR_MS, () => queue.send(300, { delay: 300 }));
  await kv.transact((tx) => (tx.set("order", 1), tx.enqueue(queue, 600, { delayMs: 600 })));
  await queue.send(0, { delayMs: -5 });
  assertEquals(await queue.size(), 4);
  await withWrongClock(2 * HOUR_MS, async () => {
    const messages = queue.receive();
    for (const delayMs of [0, 300, 600, 900]) {
      const { value: message } = await messages.next();
      const lateMs = performance.now() - startMs - delayMs;
      assertEquals(message.value, delayMs);
      assert(lateMs >= 0 && lateMs < 150, `${delayMs} was ${lateMs} ms late`);
      await message.done();
    }
  });
  assertEquals(await queue.size(), 0);
});

test("receivers that race for due messages get each once", async ({ connect }) => {
  const queue = (await connect()).queue("mail");
  await Promise.all(Array.from({ length: 40 }, (_, i) => queue.send(i, { delayMs: 100 })));
  await sleep(100);
  const received = [];
  await Promise.all([1, 2, 3].map(async () => {
    for (let message; (message = await queue.tryReceive());) {
      received.push(message.value);
      await message.done();
    }
  }));
  assertEquals(received.sort((a, b) => a - b), [...Array(40).keys()]);
});

test("a receiver reads no more beside 1,000 delayed messages than beside 100", async (scene) => {
  let sizeBytes = 0;
  const fetch = async (url, init) => {
    const response = await scene.fetch(url, init);
    const body = await response.arrayBuffer();
    if (!String(url).endsWith("/cluster")) sizeBytes += body.byteLength;
    return new Response(body, response);
  };
  const sender = (await scene.connect()).queue("mail");
  const receiver = (await scene.connect({ fetch })).queue("mail");
  const sizesBytes = [];
  for (const length of [100, 900]) {
    await Promise.all(Array.from({ length }, () => sender.send("later", { delayMs: HOUR_MS })));
    await sender.send("soon", { delayMs: 1 });
    sizeBytes = 0;
    const message = await receiver.tryReceive();
    sizesBytes.push(sizeBytes);
    assertEquals([message.value, await message.done()], ["soon", true]);
  }
  assert(sizesBytes[1] < 1.1 * sizesBytes[0], `${sizesBytes}`);
});

test("a claim can be extended and settled at the same time", async ({ connect }) => {
  const queue = (await connect()).queue("mail", { visibilityMs: 500 });
  await queue.send(1);
  const first = await queue.tryReceive();
  await sleep(600);
  const second = await queue.tryReceive();
  assertEquals([await first.extend(), await first.done()], [false, false]);
  await sleep(300);
  assertEquals(await Promise.all([second.extend(), second.extend()]), [true, true]);
  await sleep(300);
  const extension = second.extend();
  await sleep(1);
  assertEquals([await second.done(), await extension, await second.extend()], [true, true, false]);
  assertEquals(await queue.size(), 0);
});

test("a receiver outlives an outage, but not its client", async ({ cluster, connect }) => {
  const kv = await connect({ timeoutMs: 1000, hooks: { log() {} } });
  const queue = kv.queue("mail");
  await queue.send("delayed", { delayMs: 3000 });
  const messages = queue.receive();
  const next = messages.next();
  await sleep(100);
  for (const node of cluster.nodes) node.crash();
  await sleep(9000);
  for (const node of cluster.nodes) node.start();
  assertEquals((await next).value.value, "delayed");
  const ended = assertRejects(() => messages.next(), PontoonError, "closed");
  await kv.close();
  await ended;
});
