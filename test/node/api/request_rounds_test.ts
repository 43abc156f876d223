// Tests the latency and the number of rounds that a node's clients get, with modelled partitions.

import { assert, assertEquals } from "@std/assert";
import { RequestRounds } from "../../../src/node/api/request_rounds.ts";
import { Incarnation, Scheduler, SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";

/** Creates a node whose partitions take `durationsMs` for a write. A test may change them. */
function createNode(durationsMs: number[], timeoutMs = 5000, promptMsMax?: number) {
  const scheduler = new Scheduler();
  const life = new Incarnation(scheduler, "a");
  const rounds = new RequestRounds(new SimClock(life), promptMsMax);
  const random = new SeededRandom(1);
  const sleep = (ms) => new Promise((done) => ms < Infinity && life.schedule(ms, done));
  let writes = [];
  const write = (partition) => {
    const startMs = scheduler.nowMs;
    return rounds.run(partition, timeoutMs, () => {
      writes.push({ partition, sentMs: scheduler.nowMs, heldMs: scheduler.nowMs - startMs });
      return sleep(durationsMs[partition]);
    });
  };
  const pickAny = () => random.int(durationsMs.length);
  return {
    async startClients(count, pick = pickAny) {
      for (let i = 0; i < count; i++) {
        void (async () => {
          for (;;) await sleep(0.3 * random.float()).then(() => write(pick()));
        })();
        await scheduler.runFor(random.float());
      }
    },
    async startBursts(count, pauseMs) {
      const sendPart = (_, i) => sleep(i / count).then(() => write(pickAny()));
      for (;;) {
        await sleep(pauseMs).then(() => Promise.all(Array.from({ length: count }, sendPart)));
      }
    },
    async startOpenLoop(perMs) {
      for (;;) await sleep(-Math.log(1 - random.float()) / perMs).then(() => void write(pickAny()));
    },
    /** Returns the writes that are sent in the next `durationMs`. */
    async record(durationMs) {
      writes = [];
      await scheduler.runFor(durationMs);
      return writes;
    },
  };
}

const countRounds = (writes) => new Set(writes.map(({ sentMs }) => sentMs)).size;
const findLongestHoldMs = (writes) => writes.reduce((ms, { heldMs }) => Math.max(ms, heldMs), 0);

Deno.test("many closed-loop clients of different partitions share their rounds", async () => {
  const node = createNode([2, 3, 3.5]);
  await node.startClients(32);
  await node.record(100);
  const writes = await node.record(100);
  assert(writes.length > 25 * countRounds(writes), `${writes.length} in ${countRounds(writes)}`);
});

Deno.test("few clients, distant leaders and short timeouts never wait", async () => {
  for (const [count, durationsMs, timeoutMs] of [[8, [2, 3]], [32, [60, 62]], [32, [2, 3], 50]]) {
    const node = createNode(durationsMs, timeoutMs);
    await node.startClients(count);
    const writes = await node.record(200);
    assertEquals([writes.length > count, findLongestHoldMs(writes)], [true, 0]);
  }
});

Deno.test("no part of a lone client's burst waits for another", async () => {
  const node = createNode([7, 8]);
  void node.startBursts(60, 200);
  const writes = await node.record(2000);
  assertEquals([writes.length > 400, findLongestHoldMs(writes)], [true, 0]);
});

Deno.test("an open loop keeps its latency", async () => {
  const node = createNode([5, 7]);
  void node.startOpenLoop(3);
  await node.record(1000);
  const writes = await node.record(2000);
  const held = writes.filter(({ heldMs }) => heldMs > 0);
  assert(held.length < writes.length / 50, `${held.length} of ${writes.length} waited`);
});

Deno.test("an open loop that would fill a batch in every round keeps its latency", async () => {
  const node = createNode([7, 12]);
  void node.startOpenLoop(4);
  await node.record(3000);
  const writes = await node.record(3000);
  const held = writes.filter(({ heldMs }) => heldMs > 0);
  assert(held.length < writes.length / 20, `${held.length} of ${writes.length} waited`);
});

Deno.test("a slower partition neither waits for the others nor delays them", async () => {
  const node = createNode([2, 12]);
  await node.startClients(24, () => 0);
  await node.startClients(8, () => 1);
  await node.record(100);
  const { 0: fast, 1: slow } = Object.groupBy(await node.record(100), (one) => one.partition);
  assertEquals(findLongestHoldMs(slow), 0);
  assert(findLongestHoldMs(fast) < 2.5 && fast.length > 24 * 40, `${fast.length} writes`);
});

Deno.test("a leader in another zone does not set the pace of nearby reads", async () => {
  const node = createNode([0.4, 0.4, 2.4], 5000, 3);
  await node.startClients(24);
  await node.record(50);
  const reads = await node.record(100);
  assert(reads.length > 1.3 * 24 * 100 / 2.4, `${reads.length} reads`);
});

Deno.test("a partition that loses its leader delays the others once, and briefly", async () => {
  const durationsMs = [2, 2];
  const node = createNode(durationsMs);
  await node.startClients(24, () => 0);
  await node.startClients(8, () => 1);
  await node.record(50);
  durationsMs[1] = Infinity;
  assert(findLongestHoldMs(await node.record(50)) <= 17);
  await node.startClients(8, () => 1);
  const writes = await node.record(100);
  assert(findLongestHoldMs(writes) < 2.5, `${findLongestHoldMs(writes)} ms`);
  assert(writes.length > 20 * countRounds(writes), "the others still share their rounds");
});
