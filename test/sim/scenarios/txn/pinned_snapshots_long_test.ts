// Tests the snapshots of read-only transactions through the node's service, and concurrent cuts.

import { assert, assertEquals } from "@std/assert";
import { SNAPSHOTS_PER_TOKEN_MAX } from "../../../../src/base/limits.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const SHAPE = { nodes: 3, partitions: 4 };
const OPTIONS = { forward: "forward", timeoutMs: 20_000 };
const KEYS = Array.from({ length: 8 }, (_, i) => `k${i}`);

const apiOf = ({ nodes }, i = 0) => nodes[i].api;
const listPinned = ({ nodes }) =>
  nodes.flatMap(({ process }) => process.running.node.hosting.pinnedViews.pinned);
const pin = (api, owner) => api.pinSnapshot(api.dataPartitions(), OPTIONS, owner);

function setAll(kv, value) {
  return KEYS.reduce((change, key) => change.set(key, value), kv.atomic()).commit();
}

/** Returns the distinct values of all keys, or the error codes. */
async function readAll(api, snapshotId) {
  const reads = await Promise.all(
    KEYS.map((key) =>
      api.readMany(api.partitionOf(key), { keys: [key], ranges: [], snapshotId }, OPTIONS)
    ),
  );
  return [...new Set(reads.map((read) => read.ok ? read.records[0].value : read.code))];
}

Deno.test("a shared snapshot is readable at every node until its last holder releases it", () =>
  withSdkCluster(SHAPE, async ({ cluster, connect }) => {
    const [kv, api] = [await connect(), apiOf(cluster)];
    await setAll(kv, "old");
    const cuts = await Promise.all(Array.from({ length: 50 }, () => pin(api)));
    assertEquals(new Set(cuts.map(({ id }) => id)).size, 2);
    await setAll(kv, "new");
    const { id } = cuts.pop();
    for (const other of cuts) api.releaseSnapshot(other.id);
    // A complete scan does not release it, and an unread view outlasts that of a scan.
    await sleep(11_000);
    assertEquals((await Array.fromAsync(kv.list("k", { snapshot: id }))).length, KEYS.length);
    const leaderOf = () => api.cluster().routing[0].leader;
    const before = leaderOf();
    const to = kv.members.find(({ nodeId }) => nodeId !== before).name;
    await kv.admin.transfer(api.cluster().routing[0].partition, to);
    await sleep(100);
    assert(leaderOf() !== before);
    for (const i of [0, 1, 2]) assertEquals(await readAll(apiOf(cluster, i), id), ["old"]);
    api.releaseSnapshot(id);
    await sleep(50);
    assertEquals([await readAll(api, id), listPinned(cluster)], [["history-gone"], []]);
  }));

Deno.test("a request never joins a cut that began before it", () =>
  withSdkCluster(SHAPE, async ({ cluster, connect }) => {
    const [kv, api] = [await connect(), apiOf(cluster)];
    const first = pin(api);
    await sleep(1);
    const second = pin(api);
    assert((await first).id !== (await second).id);
    await using _others = repeat(async () => api.releaseSnapshot((await pin(api)).id));
    for (let i = 0; i < 10; i++) {
      await setAll(kv, `${i}`);
      const { id } = await pin(api);
      assertEquals(await readAll(api, id), [`${i}`]);
      api.releaseSnapshot(id);
    }
  }));

Deno.test("a token's abandoned snapshots delay only its own transactions, and only briefly", () =>
  withSdkCluster({ nodes: 1, partitions: 2 }, async ({ cluster }) => {
    const api = apiOf(cluster);
    for (let i = 0; i < SNAPSHOTS_PER_TOKEN_MAX; i++) assert((await pin(api, "crashed")).ok);
    let isServed = false;
    const waiting = pin(api, "crashed").then(({ ok }) => isServed = ok);
    assert((await pin(api, "other")).ok);
    const owner = /_(\w+)$/.exec(listPinned(cluster)[0])[1];
    const scan = { partitions: api.dataPartitions(), keeps: true, owner };
    assertEquals([(await api.takeConsistentCut(OPTIONS, scan)).ok, isServed], [true, false]);
    assert(await waiting);
  }));

Deno.test("concurrent cuts of all nodes take turns beside cross-partition writes", () =>
  withSdkCluster(SHAPE, async ({ cluster, connect }) => {
    const kv = await connect();
    await using _writer = repeat(() => setAll(kv, "x"));
    const cuts = await Promise.all(Array.from(
      { length: 60 },
      (_, i) => apiOf(cluster, i % 3).takeConsistentCut({ ...OPTIONS, timeoutMs: 1000 }),
    ));
    assertEquals(cuts.filter(({ ok }) => !ok), []);
  }));
