// Tests that all processes of a host can fail together (invariant: no-host-majority), and that a
// member keeps its place in the failure domains when it loses its disk. Arguments select other
// seeds: `-- FIRST LAST`.

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { findUnserved, nodeOf } from "./requests.ts";

const DEAD_AFTER_MS = 3000;
const GROUPS = [0, 1, 2, 3];

const running = ({ nodes }: IdleCluster) => nodes.filter(({ process }) => process?.running);
const onHost = ({ nodes }: IdleCluster, host) => nodes.filter(({ config }) => config.host === host);

/** Requires that no node's map gives a host the majority of a group. */
function checkVoters(cluster: IdleCluster): void {
  for (const node of running(cluster)) {
    const { topology } = nodeOf(node);
    for (const { partition, replicas } of topology.map.partitions) {
      const byHost = Map.groupBy(replicas, ({ nodeId }) => topology.member(nodeId).host);
      for (const [host, { length }] of byHost) {
        assert(2 * length <= replicas.length, `${host} has a majority of partition ${partition}`);
      }
    }
  }
}

/** Advances until `condition` holds, and checks the voters on the way. */
function watchUntil(cluster: IdleCluster, what: string, condition: () => boolean): Promise<void> {
  return cluster.until(what, 60_000, () => {
    checkVoters(cluster);
    return condition();
  });
}

function isWhole(cluster: IdleCluster): boolean {
  return cluster.nodes.every((node) =>
    node.process?.running?.node.api.ready().ready &&
    nodeOf(node).topology.map.partitions.every(({ replicas, move }) =>
      replicas.length >= 3 && !move
    )
  );
}

function withHosts(hosts, seed, body): Promise<void> {
  const options = { nodes: hosts.length, partitions: 3, deadAfterMs: DEAD_AFTER_MS, hosts, seed };
  return withIdleCluster(options, body);
}

/** Crashes a host for long enough that its replicas would be repaired, and then restarts it. */
async function crashHost(cluster: IdleCluster, host: string, whileDown = () => {}): Promise<void> {
  for (const node of onHost(cluster, host)) node.powerCut(true);
  const endMs = cluster.scheduler.nowMs + 4 * DEAD_AFTER_MS;
  await watchUntil(cluster, "the repairs are due", () => cluster.scheduler.nowMs >= endMs);
  assertEquals(await findUnserved(cluster, running(cluster)[0], GROUPS), []);
  whileDown();
  for (const node of onHost(cluster, host)) node.start();
  await watchUntil(cluster, "the host is back", () => isWhole(cluster));
}

Deno.test("an uneven cluster survives the loss of its largest host", () =>
  withHosts([..."aaaabc"], 1, (cluster) => crashHost(cluster, "a")));

Deno.test("a repair that has only two hosts left is reported as blocked", () =>
  withHosts([..."aabbc"], 1, (cluster) =>
    crashHost(cluster, "c", () => {
      const blocked = running(cluster).flatMap((node) => cluster.view(node).plan?.blocked ?? []);
      assertEquals(blocked.map(({ partition }) => partition).sort(), GROUPS);
      assertMatch(blocked.at(-1).reason, /replica of n4: host [ab] would get a majority/);
    })));

Deno.test("a node that lost its disk rejoins while the rest of its host stays down", () =>
  withHosts([..."aabbcc"], 1, async (cluster) => {
    const [wiped, lost] = onHost(cluster, "c");
    lost.powerCut(true);
    wiped.wipe();
    cluster.scheduler.schedule(0, () => wiped.start());
    await cluster.run(1000);
    await watchUntil(cluster, "the node has every partition again", () => {
      const counts = cluster.replicaCounts(cluster.nodes[0]);
      return counts[wiped.name] === 3 && counts[lost.name] === 0;
    });
  }));

Deno.test("a zone that an operator assigned survives a lost disk and later restarts", () =>
  withHosts([..."abc"], 1, async (cluster) => {
    const [first, , node] = cluster.nodes;
    const find = () => cluster.view(first).members.find(({ name }) => name === node.name);
    await cluster.post(first, "/cluster/members", { action: "zone", node: node.name, zone: "z" });
    const { nodeId } = find();
    node.wipe();
    cluster.scheduler.schedule(0, () => node.start());
    await cluster.until(
      "it has rejoined",
      60_000,
      () => find()?.nodeId !== nodeId && isWhole(cluster),
    );
    await crashHost(cluster, "c");
    await cluster.run(3000);
    assertEquals(find().zone, "z");
  }));

const [first = 1, last = Deno.args.length > 0 ? first : 3] = Deno.args.map(Number);

for (let seed = first; seed <= last; seed++) {
  Deno.test(`random hosts crash in turn, and every group stays writable, seed ${seed}`, () => {
    const random = new SeededRandom(seed).stream("hosts");
    const more = Array.from({ length: 1 + random.int(4) }, () => random.pick([..."aabcd"]));
    const hosts = [..."abc", ...more];
    return withHosts(hosts, seed, async (cluster) => {
      const copies = random.pick([3, 5]);
      await cluster.post(cluster.nodes[0], "/cluster/replicas", { copies });
      await cluster.run(1000);
      for (let i = 0; i < 2; i++) {
        await cluster.waitForMoves(60_000);
        await crashHost(cluster, random.pick(hosts));
      }
    });
  });
}
