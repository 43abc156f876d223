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

for (const { name } of Deno.readDirSync(FOLDER)) {
  Deno.test(`the cluster ${name} replays its logs as they were applied, and takes writes`, () => {
    const files = new Map(unpackFiles(Deno.readFileSync(new URL(name, FOLDER))));
    const { nodes, partitions, zones, nowMs, genesis, firstVoters, states } = JSON.parse(
      new TextDecoder().decode(files.get("manifest.json")),
    );
    const options = { nodes, partitions, zones, raiseLevelAfterMs: HOUR_MS };
    // The simulator's invariants need the history before these disks, so this test has its own checks.
    return withCluster(options, async (cluster) => {
      using seen = watchStates(states.map(({ appliedIndex }) => appliedIndex));
      await cluster.run(nowMs);
      for (const node of cluster.nodes) {
        const own = files.entries().filter(([path]) => path.startsWith(`${node.name}/`));
        node.addFiles(own.map(([path, bytes]) => [path.slice(node.name.length + 1), bytes]));
      }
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
