// Tests where a busy SDK sends its linearizable reads while the leaders are gathered.

import { assert, assertEquals } from "@std/assert";
import { repeat, sleep, withSdkCluster } from "../../drivers/sdk_cluster.ts";

const GATHERED = { nodes: 3, partitions: 8 };
const KEYS = Array.from({ length: 32 }, (_, i) => `k${i}`);

/** Reads `keys` at once every 50 ms, and returns the nodes that served the reads. */
async function listServers(connect, keys, options = {}) {
  const hosts = new Set();
  const onAttempt = ({ url }) => hosts.add(new URL(url).hostname);
  await using kv = await connect({ ...options, hooks: { onAttempt } });
  for (let round = 0; round < 30; round++) {
    await Promise.all(keys.map((key) => kv.get(key)));
    await sleep(50);
  }
  return [...hosts].sort();
}

Deno.test("a busy client reads at all near replicas, and a lone call at the leader", () =>
  withSdkCluster(GATHERED, async ({ connect, fetch }) => {
    assertEquals(await listServers(connect, KEYS), ["n0", "n1", "n2"]);
    assertEquals(await listServers(connect, ["k1"]), ["n0"]);
    const fetchFar = async (url, init) => {
      if (String(url).includes("//n2")) await sleep(30);
      return await fetch(url, init);
    };
    assertEquals(await listServers(connect, KEYS, { fetch: fetchFar }), ["n0", "n1"]);
  }));

Deno.test("spread reads see every acknowledged write while nodes lag and fail", () =>
  withSdkCluster(GATHERED, async ({ cluster: { network, nodes }, connect }) => {
    await using writer = await connect();
    await using reader = await connect();
    let round = 0;
    await using _load = repeat(async () => {
      const value = `v${++round}`;
      await Promise.all(KEYS.map((key) => writer.set(key, value)));
      const entries = await Promise.all(KEYS.map((key) => reader.get(key)));
      assertEquals(entries.map((entry) => entry.value), KEYS.map(() => value));
      await sleep(150);
    });
    const faults = [
      () => {},
      () => network.slow("n0", "n1", 300),
      () => network.slow("n0", "n1", 0),
      () => nodes[2].crash(),
      () => nodes[2].start(),
      () => nodes[0].crash(),
    ];
    for (const inject of faults) {
      const before = round;
      inject();
      await sleep(2000);
      assert(round > before + 2, `the reads have stopped after ${inject}`);
    }
  }));
