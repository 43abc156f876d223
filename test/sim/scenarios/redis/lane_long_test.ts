// Tests the lane in which conflicting pipelines commit together (invariant: lane-isolation).

import { assert, assertEquals, assertLess } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { addDistantReplica, settle, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const findMedian = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];
const nameKeys = (stem) => range(6).map((i) => stem + i);

/** Makes a connection at each node raise all the counters in one pipeline, again and again. */
async function startCounting({ dial }, nodes, keys) {
  const loops = new AsyncDisposableStack();
  const [timesMs, counts, errors] = [[], [], []];
  for (const node of nodes) {
    const client = await dial(node);
    loops.use(repeat(async () => {
      const startMs = performance.now();
      const replies = await client.pipeline(keys.map((key) => ["HINCRBY", key, "n", 1]));
      timesMs.push(performance.now() - startMs);
      const error = replies.find((reply) => reply instanceof Error);
      if (error === undefined) return void counts.push(replies[0]);
      errors.push(error.message);
      await sleep(500);
    }));
  }
  /** Returns the durations of the pipelines that end during the next `forMs`. */
  const measure = async (forMs) => {
    timesMs.length = 0;
    await sleep(forMs);
    return [...timesMs];
  };
  return { measure, counts, errors, stop: () => loops.disposeAsync() };
}

Deno.test("conflicting pipelines share their commits, and run once if the lane's node crashes", () =>
  withRedisCluster({ nodes: 5, partitions: 4 }, async (scene) => {
    const { cluster } = scene;
    const leader = cluster.findLeader(1);
    const others = cluster.nodes.filter((node) => node !== leader);
    const alone = await startCounting(scene, [others[0]], nameKeys("a"));
    const aloneCount = (await alone.measure(500)).length;
    await alone.stop();
    const crowd = await startCounting(scene, [...others, ...others], nameKeys("a"));
    await sleep(500);
    assertLess(4 * aloneCount, (await crowd.measure(500)).length);
    leader.crash();
    await sleep(1000);
    await crowd.stop();
    assertEquals(crowd.errors, []);
    const counts = [...alone.counts, ...crowd.counts].sort((a, b) => a - b);
    assertEquals(counts, range(counts.length).map((i) => i + 1));
  }));

Deno.test("neither a long reservation nor a bulk load holds up the other users of the lane", () =>
  withRedisCluster({ nodes: 3, partitions: 4 }, async (scene) => {
    const { cluster: { nodes }, dial } = scene;
    const blocked = await startCounting(scene, nodes, nameKeys("a"));
    const others = await startCounting(scene, nodes, nameKeys("b"));
    await sleep(500);
    const usualMs = findMedian(await others.measure(300));

    // A slow script reserves its keys in this way.
    const { api } = nodes[0];
    const accesses = [{ start: "a0", isRange: false, writes: true }];
    const reservation = await api.reserve({ accesses }, { forward: "forward", timeoutMs: 1000 });
    const renewals = repeat(() => api.renewReservation(reservation).then(() => sleep(100)));
    await sleep(100);
    const [held, beside] = await Promise.all([blocked.measure(1000), others.measure(1000)]);
    await renewals[Symbol.asyncDispose]();
    api.releaseReservation(reservation);
    assertEquals(held, []);
    assertLess(findMedian(beside), 1.5 * usualMs);
    assertLess(Math.max(...beside), 500);

    await sleep(500);
    const loader = await dial(nodes[1]);
    const rows = range(1000).map((i) => ["HSET", i % 50 ? `row${i}` : "a0", "f", "v".repeat(1000)]);
    const [loaded, during] = await Promise.all([loader.pipeline(rows), others.measure(500)]);
    await Promise.all([blocked.stop(), others.stop()]);
    assert(loaded.every(Number.isInteger));
    assertLess(findMedian(during), 2 * usualMs);
    assertEquals([...blocked.errors, ...others.errors], []);
  }));

Deno.test("a partition that loses its second voter locks no keys of the lane's other users", () =>
  withRedisCluster({ nodes: 5, partitions: 8 }, async (scene) => {
    const { dial, locate } = scene;
    const { followers: [first, second], outsiders } = locate("doomed");
    const safeKeys = range(60).map((i) => `s${i}`)
      .filter((key) => locate(key).outsiders.includes(first)).slice(0, 6);
    first.crash();
    await sleep(1500);
    const safe = await startCounting(scene, outsiders, safeKeys);
    const doomed = await startCounting(scene, outsiders, ["doomed", ...nameKeys("d")]);
    await sleep(700);
    second.crash();
    await sleep(1000);
    await Promise.all([safe.stop(), doomed.stop()]);
    assert(doomed.errors.length > 0);
    assertEquals(safe.errors, []);
    const client = await dial(outsiders[0]);
    for (const key of safeKeys) {
      assertEquals(await settle(client.call("HGET", key, "n")), String(safe.counts.length));
    }
  }));

Deno.test("a script that follows many remote pointers does not hold up the lane", () =>
  withRedisCluster({ nodes: 5, partitions: 8 }, async (scene) => {
    const nodes = scene.cluster.nodes.slice(0, 2);
    const client = await scene.dial(nodes[0]);
    await client.call("MSET", ...range(300).flatMap((i) => [`p${i}`, `p${i + 1}`]));
    const others = await startCounting(scene, nodes, nameKeys("a"));
    await sleep(500);
    const script = "local key = 'p0' while key do key = redis.call('GET', key) end return 1";
    const [reply, during] = await Promise.all([
      client.call("EVAL", script, 1, "a0"),
      others.measure(700),
    ]);
    await others.stop();
    assertEquals([reply, others.errors], [1, []]);
    assertLess(Math.max(...during), 250);
  }));

Deno.test("conflicting pipelines far from the leaders do not wait for each other's round trips", () =>
  withRedisCluster({ nodes: 3, partitions: 4, checksInvariants: false }, async (scene) => {
    const roundTripMs = 150;
    const dialFar = await addDistantReplica(scene, roundTripMs);
    const clients = await Promise.all(range(12).map(dialFar));
    const increments = nameKeys("a").map((key) => ["HINCRBY", key, "n", 1]);
    const results = await Promise.all(
      range(72).map(async (i) => {
        await sleep(40 * i);
        const startMs = performance.now();
        const [count] = await clients[i % clients.length].pipeline(increments);
        return { count, durationMs: performance.now() - startMs };
      }),
    );
    assertEquals(new Set(results.map(({ count }) => count)), new Set(range(72).map((i) => i + 1)));
    const durationsMs = results.slice(24).map(({ durationMs }) => durationMs);
    assertLess(findMedian(durationsMs), 1.3 * roundTripMs);
  }));
