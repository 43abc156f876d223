// Tests what keeps a node's cluster, membership and map across wipes, moves and restarts
// (invariants: no-second-cluster, addresses-expel-nobody, map-survives-restart).

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../../src/base/levels.ts";
import { requireHealing } from "../../checks/healing.ts";
import { withCluster, withIdleCluster } from "../checked_cluster.ts";

const DEAD_AFTER_MS = 2000;
const OPTIONS = { nodes: 3, partitions: 2, deadAfterMs: DEAD_AFTER_MS };

const at = (host) => ({ peer: `${host}:1`, http: `${host}:80` });
const listRunning = ({ nodes }) => nodes.filter(({ process }) => process !== undefined);
const findMember = (cluster, observer, name) =>
  cluster.view(observer).members.find((member) => member.name === name);

/** Waits until the running nodes are ready, and tolerate as many failures as they can. */
async function heal(cluster) {
  await cluster.run(10);
  const findUnready = () =>
    listRunning(cluster).find(({ process }) => !process.running?.node.api.ready().ready)?.name;
  await requireHealing(cluster.scheduler, cluster.nodes, DEAD_AFTER_MS, findUnready);
}

/** Starts a new machine, which joins through the running ones. */
async function launch(cluster, machine, changes = {}) {
  const join = listRunning(cluster).map(({ config }) => config.peer);
  const node = cluster.join(machine);
  node.reconfigure({ join, ...changes });
  await heal(cluster);
  return node;
}

/** Asserts that all running nodes become ready in the cluster that `member` belongs to. */
async function assertOneCluster(cluster, member) {
  await cluster.run(10);
  await cluster.until(
    "all nodes are ready",
    60_000,
    () => listRunning(cluster).every(({ process }) => process.running?.node.api.ready().ready),
  );
  for (const node of listRunning(cluster)) {
    assertEquals(cluster.view(node).clusterId, cluster.view(member).clusterId, node.name);
  }
}

/** Runs `body` on a cluster that the node n0 has founded alone, and that has grown to three. */
function withGrownCluster(body) {
  return withIdleCluster({ ...OPTIONS, nodes: 1 }, async (cluster) => {
    const [founder] = cluster.nodes;
    await launch(cluster, "m0");
    const member = await launch(cluster, "m1");
    founder.wipe();
    await body(cluster, founder, member);
    await assertOneCluster(cluster, member);
  });
}

Deno.test("a wiped sole founder joins through its seeds, even if the first calls are lost", async () => {
  await withGrownCluster(async (cluster, founder) => {
    founder.reconfigure({ join: ["n0:1", "gone:1", "m1:1"] });
    cluster.network.refuse("n0", "m1");
    founder.start();
    await cluster.run(500);
    cluster.network.healAll();
  });
});

Deno.test("a wiped founder waits while a seed rejects its handshake", async () => {
  await withGrownCluster(async (cluster, founder) => {
    const { secret } = founder.config;
    founder.reconfigure({ join: ["m1:1"], secret: new Uint8Array(32) });
    founder.start();
    await cluster.run(10_000);
    assertEquals(cluster.view(founder).clusterId, "");
    founder.crash();
    founder.reconfigure({ secret });
    founder.start();
  });
});

Deno.test("a wiped founder joins through a load balancer, although other calls hang", async () => {
  await withGrownCluster((cluster, founder) => {
    const { network } = cluster;
    const forNode = network.forNode.bind(network);
    // The balancer passes most calls to the founder itself, or to a machine that is off.
    const backends = ["gone:1", "n0:1", "gone:1", "n0:1", "n0:1", "m0:1"];
    let calls = 0;
    network.forNode = (incarnation) => {
      const port = forNode(incarnation);
      const resolve = (address) =>
        address === "lb:1" ? backends[calls++ % backends.length] : address;
      return { ...port, dial: (address, timeoutMs) => port.dial(resolve(address), timeoutMs) };
    };
    network.blackhole("n0", "gone:1");
    founder.reconfigure({ join: ["lb:1", "gone:1"] });
    founder.start();
  });
});

/** Replaces all founders and restarts them empty. Only n2 gets a seed, which is out of reach. */
function wipeFounders(options, changes, outageMs) {
  return withIdleCluster(options, async (cluster) => {
    const founders = [...cluster.nodes];
    for (const [i, founder] of founders.entries()) {
      founder.wipe();
      await launch(cluster, `m${i}`);
    }
    founders[2].reconfigure(changes);
    cluster.network.refuse("n2", "m0");
    for (const founder of founders) founder.start();
    await cluster.run(outageMs);
    cluster.network.healAll();
    await assertOneCluster(cluster, cluster.nodes[3]);
  });
}

for (const newest of [NEWEST_LEVEL, NEWEST_LEVEL - 1]) {
  Deno.test(`founders that are wiped together join if one has a seed, at level ${newest}`, async () => {
    await wipeFounders(
      { ...OPTIONS, protocol: { oldest: NEWEST_LEVEL - 1, newest } },
      { join: ["m0:1"] },
      1000,
    );
  });
}

Deno.test("wiped founders wait for a listed node that has only seeds, while one is unreachable", async () => {
  await wipeFounders(OPTIONS, { initial: [], join: ["n0:1", "m0:1"] }, 20_000);
});

Deno.test("a first start succeeds if just the lowest node has the list of initial nodes", async () => {
  await withCluster(OPTIONS, async (cluster) => {
    for (const node of cluster.nodes.slice(1)) node.reconfigure({ initial: [], join: ["n0:1"] });
    cluster.start();
    await assertOneCluster(cluster, cluster.nodes[0]);
  });
});

Deno.test("a first start succeeds with seeds that are silent or wait to join", async () => {
  await withCluster(OPTIONS, async (cluster) => {
    const join = ["n0:1", "n1:1", "m0:1", "later:1"];
    for (const node of cluster.nodes) node.reconfigure({ join });
    cluster.start();
    cluster.join("m0");
    await assertOneCluster(cluster, cluster.nodes[0]);
  });
});

/** Returns a dead member at a new address, and asserts that it is still the same member. */
async function assertReturns(cluster, late, observer, nodeId) {
  late.reconfigure({ ...at("other"), join: [observer.config.peer] });
  late.start();
  await heal(cluster);
  await cluster.until(
    "the map has all addresses",
    30_000,
    () =>
      listRunning(cluster).every(({ name, config }) => {
        const { peer, http } = findMember(cluster, observer, name);
        return peer === config.peer && http === config.http;
      }),
  );
  assertEquals(findMember(cluster, observer, late.name).nodeId, nodeId);
}

Deno.test("a late member returns after another member has moved to its address", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [moved, observer, late] = cluster.nodes;
    await cluster.post(observer, "/cluster/members", { action: "zone", node: "n2", zone: "a" });
    const { nodeId, zone } = findMember(cluster, observer, "n2");
    assertEquals(zone, "a");
    late.crash();
    moved.crash();
    await cluster.run(500);
    moved.reconfigure(at("n2"));
    moved.start();
    await cluster.until(
      "the map has the new address",
      30_000,
      () => findMember(cluster, observer, "n0").http === "n2:80",
    );
    await assertReturns(cluster, late, observer, nodeId);
    assertEquals(findMember(cluster, observer, "n2").zone, "a");
  });
});

Deno.test("a late member returns after a newcomer has joined at its address", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [, observer, late] = cluster.nodes;
    const { nodeId } = findMember(cluster, observer, "n2");
    late.crash();
    await launch(cluster, "m0", at("n2"));
    await assertReturns(cluster, late, observer, nodeId);
  });
});

Deno.test("a member that lost an address while it was cut off takes it back once it is free", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [, observer, cutOff] = cluster.nodes;
    await cluster.run(10_000);
    cluster.network.partition(["n2"], ["n0", "n1", "m0"]);
    const usurper = cluster.join("m0");
    usurper.reconfigure({ advertiseHttp: cutOff.config.http });
    await cluster.until("m0 has joined", 30_000, () => !!findMember(cluster, observer, "m0"));
    usurper.crash();
    cluster.network.healAll();
    await cluster.until(
      "n2 has its address",
      60_000,
      () => findMember(cluster, observer, "n2").http === cutOff.config.http,
    );
  });
});

/** Cuts the power everywhere, and asserts that `node` restarts alone with the map that it had. */
async function assertMapSurvives(cluster, node) {
  const { epoch } = cluster.view(node);
  await cluster.run(20);
  for (const one of cluster.nodes) one.powerCut(false);
  node.start();
  await cluster.run(3000);
  assertEquals(cluster.view(node).epoch, epoch, node.name);
}

const changeMap = (cluster) => cluster.post(cluster.nodes[0], "/cluster/replicas", { replicas: 5 });

Deno.test("a node that restarts without a quorum has the map that it had applied", async () => {
  for (const i of [0, 1, 2]) {
    await withIdleCluster(OPTIONS, async (cluster) => {
      const node = cluster.nodes[i];
      await changeMap(cluster);
      await cluster.until("the node has the map", 1000, () => cluster.view(node).copies === 5);
      await assertMapSurvives(cluster, node);
    });
  }
});

Deno.test("a node that restarts without a quorum has the map that it had fetched", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const node = cluster.nodes[2];
    // Its meta replica hears nothing, as if all the voters that it knows had been replaced.
    const { hosting } = node.process.running.node;
    const onRaft = hosting.onRaft.bind(hosting);
    hosting.onRaft = (partition, message) => partition === 0 || onRaft(partition, message);
    for (const { replica } of cluster.replicas([node])) replica.suspectPeer(replica.leader);
    await cluster.run(3000);
    await changeMap(cluster);
    await cluster.until("the node has the map", 20_000, () => cluster.view(node).copies === 5);
    await assertMapSurvives(cluster, node);
  });
});

Deno.test("a copy of a disk from before its admission does not replace the member", async () => {
  await withIdleCluster({ nodes: 3, partitions: 2 }, async (cluster) => {
    const original = cluster.join("j");
    cluster.network.partition(["j"], ["n0", "n1", "n2"]);
    await cluster.run(2000);
    const image = original.files();
    cluster.network.healAll();
    await cluster.settle();
    const copy = cluster.join("copy");
    copy.reconfigure({ name: "j" });
    copy.addFiles(image);
    await cluster.run(8000);
    const isReady = (node) => node.process?.running?.node.api.ready().ready ?? false;
    assertEquals([isReady(original), isReady(copy)], [true, false]);
  });
});
