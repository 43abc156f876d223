// Tests rolling upgrades and rollbacks between two feature levels. The cluster's level rises on an
// operator's request, or automatically some time after the last upgrade. No node may receive an
// entry that it does not support. A node that did would exit and fail the test.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { NEWEST_LEVEL, SERVING_FLOOR } from "../../../../src/base/levels.ts";
import type { LevelView } from "../../../../src/node/service.ts";
import type { ProtocolVersions } from "../../../../src/transport/mod.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withCluster, withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const [LOW, HIGH] = [SERVING_FLOOR, NEWEST_LEVEL];
const OLD: ProtocolVersions = { oldest: LOW, newest: LOW };
const NEW: ProtocolVersions = { oldest: LOW, newest: HIGH };
const HOUR_MS = 3_600_000;

/** Returns the protocol versions of the links that `node` dialled, sorted by peer name. */
function versionsOf(cluster: IdleCluster, node: SimNode): (number | null)[] {
  const { transport } = node.process!.running!.node;
  const names = new Map(cluster.view(node).members.map(({ nodeId, name }) => [nodeId, name]));
  return transport.status()
    .toSorted((a, b) => names.get(a.nodeId)! < names.get(b.nodeId)! ? -1 : 1)
    .map(({ version }) => version);
}

async function isReady(cluster: IdleCluster, node: SimNode): Promise<void> {
  await cluster.until(
    `${node.name} is ready`,
    30_000,
    () => node.process?.running?.node.api.ready().ready ?? false,
  );
}

async function stop(cluster: IdleCluster, node: SimNode): Promise<void> {
  let stopped = false;
  node.stop(() => stopped = true);
  await cluster.until(`${node.name} has stopped`, 20_000, () => stopped);
}

/** Stops a node gracefully and restarts it on the same disk with other protocol versions. */
async function replace(
  cluster: IdleCluster,
  node: SimNode,
  protocol: ProtocolVersions,
): Promise<void> {
  await stop(cluster, node);
  Object.assign(node.config, { protocol });
  node.start();
  await isReady(cluster, node);
}

/** Writes keys through every node, then reads one of each node's keys through every node. */
async function use(cluster: IdleCluster, round: number): Promise<void> {
  for (const node of cluster.nodes) {
    for (let i = 0; i < 8; i++) {
      const path = `/key/${node.name}-${i}`;
      const put = await cluster.fetch(node, path, { method: "PUT", body: `round ${round}` });
      assertEquals(Math.floor(put.status / 100), 2, `${path} in round ${round}`);
    }
  }
  for (const node of cluster.nodes) {
    for (const { name } of cluster.nodes) {
      const got = await cluster.fetch(node, `/key/${name}-3?raw`);
      assertEquals(await got.text(), `round ${round}`);
    }
  }
}

function levelOf(cluster: IdleCluster, node: SimNode): LevelView {
  return cluster.view(node).featureLevel;
}

/** Waits until every data replica has applied feature level `level`. */
async function allAt(cluster: IdleCluster, level: number): Promise<void> {
  await cluster.until(
    `all replicas are at level ${level}`,
    10_000,
    () =>
      cluster.nodes.every((node) => {
        const hosted = [...node.process?.running?.node.hosting?.all() ?? []];
        return hosted.length > 0 &&
          hosted.every((one) => one.kind !== "data" || one.machine.store.level === level);
      }),
  );
}

const OLD_CLUSTER = { nodes: 3, partitions: 4, protocol: OLD, raiseLevelAfterMs: HOUR_MS };

Deno.test("nodes can be upgraded one by one, and one can be rolled back", async () => {
  await withIdleCluster(OLD_CLUSTER, async (cluster) => {
    const [n0, n1, n2] = cluster.nodes;
    const all = () => cluster.nodes.map((node) => versionsOf(cluster, node));
    const linked = (expected: number[][]) =>
      cluster.until(
        `link versions are ${JSON.stringify(expected)}`,
        20_000,
        () => JSON.stringify(all()) === JSON.stringify(expected),
      );
    await use(cluster, 0);
    await linked([[LOW, LOW], [LOW, LOW], [LOW, LOW]]);
    await replace(cluster, n0, NEW);
    await use(cluster, 1);
    await linked([[LOW, LOW], [LOW, LOW], [LOW, LOW]]);
    assertEquals(levelOf(cluster, n0), {
      level: LOW,
      newest: HIGH,
      heldBackBy: [{ name: "n1", level: LOW }, { name: "n2", level: LOW }],
    });
    await replace(cluster, n1, NEW);
    await use(cluster, 2);
    await linked([[HIGH, LOW], [HIGH, LOW], [LOW, LOW]]);
    await replace(cluster, n2, NEW);
    await use(cluster, 3);
    await linked([[HIGH, HIGH], [HIGH, HIGH], [HIGH, HIGH]]);
    await replace(cluster, n1, OLD);
    await use(cluster, 4);
    await linked([[LOW, HIGH], [LOW, LOW], [HIGH, LOW]]);
    assert(cluster.nodes.every((node) => cluster.view(node).members.length === 3));
    await allAt(cluster, LOW);
  });
});

Deno.test("raising the feature level reaches quiesced groups and locks out older versions", async () => {
  await withIdleCluster(OLD_CLUSTER, async (cluster) => {
    const [n0, n1, n2] = cluster.nodes;
    const raise = () => cluster.post(n1, "/cluster/level", { action: "raise" });
    await replace(cluster, n0, NEW);
    await replace(cluster, n1, NEW);
    const early = await raise();
    assertEquals(early.status, 409);
    assertMatch(early.json.detail, /held back by n2, which supports only level 30/);
    await replace(cluster, n2, NEW);
    await stop(cluster, n0);
    await cluster.until(
      "n0 is disconnected",
      5000,
      () =>
        levelOf(cluster, n1).heldBackBy.some(({ name, level }) =>
          name === "n0" && level === undefined
        ),
    );
    assertMatch((await raise()).json.detail, /n0, which is unreachable/);
    n0.start();
    await isReady(cluster, n0);
    await use(cluster, 1);
    await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
    await allAt(cluster, LOW);
    assertEquals((await raise()).status, 200);
    await allAt(cluster, HIGH);
    await use(cluster, 2);
    assertEquals(levelOf(cluster, n2), { level: HIGH, newest: HIGH, heldBackBy: [] });
    assertEquals((await raise()).status, 200, "raising the level must be idempotent");

    // A new node that runs the old version cannot establish a link, so it never joins.
    const stranger = cluster.join("n3");
    await cluster.run(5000);
    assertEquals(stranger.process?.running?.node.api.cluster().members, []);
    assertEquals(cluster.view(n0).members.length, 3);
  });
});

Deno.test("the feature level rises automatically some time after the last upgrade", async () => {
  const options = { ...OLD_CLUSTER, raiseLevelAfterMs: 20_000 };
  await withIdleCluster(options, async (cluster) => {
    const [n0, n1, n2] = cluster.nodes;
    await replace(cluster, n0, NEW);
    await replace(cluster, n1, NEW);
    await cluster.run(25_000);
    assertEquals(levelOf(cluster, n0).level, LOW);
    await replace(cluster, n2, NEW);
    await cluster.run(10_000);
    const { level, raisesInMs } = levelOf(cluster, n0);
    assertEquals(level, LOW);
    assert(raisesInMs !== undefined && raisesInMs > 0 && raisesInMs < 11_000, `${raisesInMs}`);
    await cluster.run(12_000);
    await allAt(cluster, HIGH);
    await use(cluster, 1);
  });
});

Deno.test("a new cluster starts at the highest level that all initial nodes support", async () => {
  await withCluster({ nodes: 3, partitions: 4, raiseLevelAfterMs: HOUR_MS }, async (cluster) => {
    cluster.start();
    for (const node of cluster.nodes) await isReady(cluster, node);
    for (const node of cluster.nodes) {
      assertEquals(levelOf(cluster, node), {
        level: NEWEST_LEVEL,
        newest: NEWEST_LEVEL,
        heldBackBy: [],
      });
    }
    await allAt(cluster, NEWEST_LEVEL);
    // No log entry holds this level. A restarted node gets it from the genesis record, and a new
    // member from a snapshot.
    await cluster.settle();
    const [n0] = cluster.nodes;
    n0.crash();
    n0.start();
    await isReady(cluster, n0);
    await isReady(cluster, cluster.join("n3"));
    await cluster.waitForMoves(60_000);
    await allAt(cluster, NEWEST_LEVEL);
  });
});

Deno.test("a new cluster with one older node starts at that node's level", async () => {
  await withCluster({ nodes: 3, partitions: 2, raiseLevelAfterMs: HOUR_MS }, async (cluster) => {
    Object.assign(cluster.nodes[1].config, { protocol: OLD });
    cluster.start();
    for (const node of cluster.nodes) await isReady(cluster, node);
    assertEquals(levelOf(cluster, cluster.nodes[0]), {
      level: LOW,
      newest: NEWEST_LEVEL,
      heldBackBy: [{ name: "n1", level: LOW }],
    });
    await allAt(cluster, LOW);
  });
});
