// Tests that concurrent requests share log entries, syncs and messages, in a data centre's network.

import { assert } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const INCREMENT_ALL = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end";

/** Gathered leaders answer sooner, so fewer requests meet in one round. */
const SPREAD = { gathersLeaders: false };

function withNearCluster(program, options = {}) {
  return withRedisCluster({ nodes: 3, partitions: 6, seed: 1, ...options }, async (context) => {
    Object.assign(context.cluster.network.options, { delayMsMean: 0.15, mergesWrites: true });
    await sleep(3000);
    await program(context);
  });
}

/** Runs `step` in `count` closed loops. Returns the mean latency and costs of the steady state. */
async function measure(cluster, count, durationMs, step) {
  let sends = 0;
  const names = new Set(cluster.nodes.map(({ name }) => name));
  cluster.network.onSend = ({ from, to }) => void (names.has(from) && names.has(to) && sends++);
  const readCosts = () => ({
    sends,
    syncs: cluster.nodes.reduce((sum, { disk }) => sum + disk.syncCount, 0),
    entries: cluster.replicas([cluster.nodes[0]])
      .reduce((sum, { replica }) => sum + replica.appliedIndex, 0),
  });
  let doneCount = 0;
  const loops = range(count).map((i) => repeat(() => step(i).then(() => doneCount++)));
  await sleep(durationMs);
  const [before, doneBefore] = [readCosts(), doneCount];
  await sleep(durationMs);
  const [after, requestCount] = [readCosts(), doneCount - doneBefore];
  await Promise.all(loops.map((loop) => loop[Symbol.asyncDispose]()));
  return {
    ms: count * durationMs / requestCount,
    sends: (after.sends - before.sends) / requestCount,
    syncs: (after.syncs - before.syncs) / requestCount,
    entries: (after.entries - before.entries) / requestCount,
  };
}

const pickKey = () => `k${Math.floor(1000 * Math.random())}`;

Deno.test("the SETs of many connections share log entries", () =>
  withNearCluster(async ({ cluster, dial }) => {
    const clients = await Promise.all(range(48).map(() => dial(cluster.nodes[0])));
    const { entries } = await measure(
      cluster,
      48,
      100,
      (i) => clients[i].call("SET", pickKey(), i),
    );
    assert(entries < 0.2, `${entries} entries for each SET`);
  }, SPREAD));

Deno.test("the GETs of many connections share messages between nodes", () =>
  withNearCluster(async ({ cluster, dial }) => {
    const clients = await Promise.all(range(48).map(() => dial(cluster.nodes[0])));
    const { sends } = await measure(cluster, 48, 30, (i) => clients[i].call("GET", pickKey()));

    assert(sends < 0.2, `${sends} socket writes between nodes for each GET`);
  }));

Deno.test("the puts of many HTTP clients share log entries", () =>
  withNearCluster(async ({ cluster, fetch }) => {
    // The simulated HTTP clients take up to 2 ms to come back, which only a longer round justifies.
    for (const from of cluster.nodes) {
      for (const to of cluster.nodes) cluster.network.slow(from.name, to.name, 1);
    }
    const url = `http://${cluster.nodes[0].name}:80/key/`;
    const put = async () =>
      await (await fetch(url + pickKey(), { method: "PUT", body: "v" })).text();
    const { entries } = await measure(cluster, 48, 100, put);
    assert(entries < 0.2, `${entries} entries for each put`);
  }, SPREAD));

Deno.test("tasks that share connections need one commit across partitions for each step", () =>
  withNearCluster(async ({ cluster, dial }) => {
    const clients = await Promise.all(range(6).map(() => dial(cluster.nodes[0])));
    const run = (taskCount, connectionCount) =>
      measure(cluster, taskCount, 300, async (i) => {
        await sleep(i % 2);
        await clients[i % connectionCount].call("EVAL", INCREMENT_ALL, 3, "a", "b", "c");
      });
    const alone = await run(1, 1);
    for (const connectionCount of [1, 2, 6]) {
      const { ms } = await run(6, connectionCount);
      assert(ms < 1.5 * alone.ms, `${ms} ms on ${connectionCount} connections, ${alone.ms} alone`);
    }
  }, SPREAD));
