// Opens the disks of whole clusters that stopped under a random load at an old feature level, most
// of them with open prepares (`record_clusters.ts`). Replay must reach the states that the old code
// had, and the cluster must then rise to the serving floor and settle (invariant: serving-floor).

import { assert, assertEquals } from "@std/assert";
import { SERVING_FLOOR } from "../../src/base/levels.ts";
import { initialMap } from "../../src/partition/mod.ts";
import { stateHash, StoreMachine } from "../../src/store/mod.ts";
import { withCluster } from "../sim/idle_cluster.ts";
import { unpackFiles } from "./archive.ts";

const FOLDER = new URL("clusters/", import.meta.url);
const HOUR_MS = 3_600_000;

/** Collects the hash of every state that a replica reaches by applying one of these indexes. */
function watchStates(indexes) {
  const hashes = new Set();
  const { apply } = StoreMachine.prototype;
  StoreMachine.prototype.apply = function (index, ...rest) {
    const result = apply.call(this, index, ...rest);
    if (indexes.includes(index)) hashes.add(stateHash(this.store.freeze()));
    return result;
  };
  return { hashes, [Symbol.dispose]: () => void (StoreMachine.prototype.apply = apply) };
}

/** Runs `body` on a cluster that has the disks of a fixture, and is not started yet. */
function withDisks(name, raiseLevelAfterMs, body) {
  const files = new Map(unpackFiles(Deno.readFileSync(new URL(name, FOLDER))));
  const manifest = JSON.parse(new TextDecoder().decode(files.get("manifest.json")));
  const { nodes, partitions, zones, nowMs } = manifest;
  // The simulator's invariants need the history before these disks, so the tests have their own checks.
  return withCluster({ nodes, partitions, zones, raiseLevelAfterMs }, async (cluster) => {
    await cluster.run(nowMs);
    for (const node of cluster.nodes) {
      const own = files.entries().filter(([path]) => path.startsWith(`${node.name}/`));
      node.addFiles(own.map(([path, bytes]) => [path.slice(node.name.length + 1), bytes]));
    }
    await body(cluster, manifest);
  });
}

for (const { name } of Deno.readDirSync(FOLDER)) {
  Deno.test(`the cluster ${name} replays its logs as they were applied, and takes writes`, () => {
    return withDisks(name, HOUR_MS, async (cluster, manifest) => {
      const { partitions, zones, genesis, firstVoters, states } = manifest;
      using seen = watchStates(states.map(({ appliedIndex }) => appliedIndex));
      cluster.start();
      const listStores = () => cluster.replicas().flatMap(({ data }) => data?.store ?? []);
      await cluster.until(
        "every replica is at the floor, and no key is locked",
        30_000,
        () =>
          listStores().length >= 3 * partitions &&
          listStores().every(({ level, transactions }) =>
            level === SERVING_FLOOR && transactions.locks.size === 0
          ),
      );
      assertEquals(states.filter(({ hash }) => !seen.hashes.has(hash)), []);

      // Every node derives the first map from the genesis record, by the rules of its level.
      const first = initialMap(genesis).partitions;
      assertEquals(first.map(({ replicas }) => replicas.map(({ nodeId }) => nodeId)), firstVoters);
      if (zones !== undefined) assertEquals(firstVoters[0].length, 5);

      const then = [1, 2, 3].map((one) => ({ op: "increment", key: cluster.findKey(one, "new/") }));
      const { json } = await cluster.post(cluster.nodes[0], "/txn", { then });
      assert(json.succeeded, JSON.stringify(json));
      const listStates = () =>
        cluster.replicas().filter(({ data }) => data !== undefined)
          .map(({ partition, data }) => `${partition} ${stateHash(data.store.freeze())}`);
      for (let round = 0; new Set(listStates()).size > partitions; round++) {
        assert(round < 50, `the replicas differ: ${listStates()}`);
        await cluster.run(100);
      }
    });
  });
}

// The first fixture has a key that expires at once, and the others have open prepares.
for (const name of ["level_1.zst", "level_9.zst", "level_29.zst"]) {
  Deno.test(`the cluster ${name} can be scanned and backed up before it is raised`, () =>
    withDisks(name, Infinity, async (cluster, { level }) => {
      cluster.start();
      await cluster.run(5000);
      const request = async (path, init?) =>
        (await cluster.fetch(cluster.nodes[0], path, init)).status;
      assertEquals(await request("/keys?limit=1000"), 200);
      const { api, process } = cluster.nodes[0];
      const options = { forward: "forward", timeoutMs: 2000 };
      const steps = Promise.withResolvers();
      process.incarnation.run(async () => {
        const frozen = await Promise.all([1, 2, 3].map((one) => api.freezePartition(one, options)));
        steps.resolve([...frozen, await api.takeConsistentCut(options)]);
      });
      const responses = await cluster.scheduler.settle(steps.promise, 10_000);
      assertEquals(responses.filter(({ ok }) => !ok), []);
      assertEquals(await request("/key/new", { method: "PUT", body: "1" }), 503);
      const levels = cluster.replicas().flatMap(({ data }) => data?.store.level ?? []);
      assertEquals(new Set(levels), new Set([level]));
    }));
}
