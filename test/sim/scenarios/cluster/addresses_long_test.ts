// Tests address discovery: nodes restart at new addresses, individually or all together.

import { assertEquals, assertMatch } from "@std/assert";
import { type IdleCluster, ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const LIMIT_MS = 30_000;

function at(host: string) {
  return { peer: `${host}:1`, http: `${host}:80` };
}

/** Waits until every node is ready and can reach every other node at its current address. */
async function assertFound(cluster: IdleCluster, what: string): Promise<void> {
  await cluster.until(what, LIMIT_MS, () =>
    cluster.nodes.every((node) => {
      if (!(node.process?.running?.node.api.ready().ready ?? false)) return false;
      return cluster.view(node).members.every(({ name, peer, reachable }) =>
        reachable && peer === cluster.nodes.find((other) => other.name === name)!.config.peer
      );
    }));
}

async function assertWrites(cluster: IdleCluster): Promise<void> {
  for (const node of cluster.nodes) {
    const response = await cluster.fetch(node, `/key/of-${node.name}`, {
      method: "PUT",
      body: "1",
    });
    assertEquals(response.ok, true, `${node.name}: ${response.status}`);
  }
}

Deno.test("a node that moves and moves back is rediscovered, even if it never stored the first move", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const [requested, , moving] = cluster.nodes;
    const home = at("n2");
    moving.crash();
    moving.reconfigure(at("elsewhere"));
    moving.start();
    // Move the node back once its peers know the new address, before its own disk records it.
    await cluster.until("the peers know the new address", LIMIT_MS, () => {
      return cluster.view(requested).members.some(({ peer }) => peer === "elsewhere:1");
    });
    moving.powerCut(false);
    moving.reconfigure(home);
    moving.start();
    await assertFound(cluster, "n2 is rediscovered at its original address");
    await assertWrites(cluster);
  });
});

Deno.test("a node that moves tells the meta group's voters together, not one after another", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [first, second, moving] = cluster.nodes;
    const { nodeId } = moving.process!.running!.node;
    // Neither peer can learn the address from the other.
    cluster.network.partition(["n0"], ["n1"]);
    moving.crash();
    await cluster.run(3000);
    moving.reconfigure(at("elsewhere"));
    moving.start();
    const isLinked = (node: typeof first) => node.process!.running!.node.transport.isUp(nodeId);
    await cluster.until("a peer has found n2", LIMIT_MS, () => [first, second].some(isLinked));
    await cluster.until("both have found n2", 100, () => [first, second].every(isLinked));
  });
});

Deno.test("a cluster re-forms from the new --initial list after every address changes", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    await assertWrites(cluster);
    for (const node of cluster.nodes) node.crash();
    const initial = cluster.nodes.map(({ name }) => ({ name, peer: `new-${name}:1` }));
    for (const node of cluster.nodes) {
      node.reconfigure({ ...at(`new-${node.name}`), initial });
      node.start();
    }
    await assertFound(cluster, "all nodes are rediscovered");
    await assertWrites(cluster);
  });
});

Deno.test("nodes that all moved rediscover each other through a single --join address", async () => {
  await withIdleCluster({ nodes: 5, partitions: 4 }, async (cluster) => {
    for (const node of cluster.nodes) node.crash();
    for (const node of cluster.nodes) {
      const join = node.name === "n0" ? [] : ["new-n0:1"];
      node.reconfigure({ ...at(`new-${node.name}`), initial: [], join });
      node.start();
    }
    await assertFound(cluster, "all nodes are rediscovered");
    await assertWrites(cluster);
  });
});

Deno.test("a wiped node that rejoins with its old name at a new address replaces the lost member", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4, deadAfterMs: 3000 }, async (cluster) => {
    await assertWrites(cluster);
    const [requested, , lost] = cluster.nodes;
    const { nodeId } = cluster.view(requested).members.find(({ name }) => name === "n2")!;
    lost.wipe();
    lost.reconfigure({ ...at("new-n2"), initial: [], join: ["n0:1"] });
    lost.start();
    await cluster.run(1000);
    const isMember = () =>
      cluster.view(requested).members.some((member) => member.nodeId === nodeId);
    assertEquals(isMember(), true, "the old member must stay until it is declared dead");
    await assertFound(cluster, "the new n2 is a member");
    assertEquals(isMember(), false);
    await assertWrites(cluster);
  });
});

Deno.test("nodes are rediscovered after each takes over the next node's address", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    for (const node of cluster.nodes) node.crash();
    const initial = cluster.nodes.map(({ name }, i) => ({ name, peer: `n${i + 1}:1` }));
    for (const [i, node] of cluster.nodes.entries()) {
      node.reconfigure({ ...at(`n${i + 1}`), initial });
      node.start();
    }
    await assertFound(cluster, "all nodes are rediscovered");
    await assertWrites(cluster);
  });
});

for (const isHome of [false, true]) {
  const where = isHome ? "at the same address" : "at another address";
  Deno.test(`a partitioned node exits when a newer process runs on a copy of its data ${where}`, async () => {
    await withIdleCluster({ nodes: 3, partitions: 4, checksInvariants: false }, async (cluster) => {
      const original = cluster.nodes[2];
      await assertWrites(cluster);
      const others = ["n0", "n1", "copy"];
      cluster.network.partition(["n2"], others);
      await cluster.run(2000);
      const copy = cluster.join("copy");
      if (isHome) {
        // The original's host name now resolves to the newer machine.
        cluster.network.forget(original.config.peer);
        copy.reconfigure({ peer: original.config.peer });
      }
      copy.copyDisk(original);
      const isReady = () => copy.process?.running?.node.api.ready().ready ?? false;
      await cluster.until("the copy replaces the original", LIMIT_MS, isReady);
      assertEquals(
        original.process !== undefined,
        true,
        "the original keeps running while it is isolated",
      );
      await ignoringProcessExit(async () => {
        cluster.network.healAll();
        await cluster.until("the original exits", LIMIT_MS, () => cluster.failures.length > 0);
      });
      assertMatch(
        cluster.failures.pop()!,
        /^n2: a newer process is running as this node/,
      );
      assertEquals([original.process, cluster.failures.length], [undefined, 0]);
      await cluster.until("the copy is ready", LIMIT_MS, isReady);
      const response = await cluster.fetch(copy, "/key/a", { method: "PUT", body: "1" });
      assertEquals(response.ok, true);
      // A restart would make the original the newer incarnation, so it probes for a duplicate
      // first.
      original.reconfigure({ peer: "inside-n2:1", advertisePeer: original.config.peer });
      await ignoringProcessExit(async () => {
        original.start();
        await cluster.until(
          "the original exits again",
          LIMIT_MS,
          () => cluster.failures.length > 0,
        );
      });
      assertMatch(cluster.failures.pop()!, /another process at \S+ is running as this node/);
      assertEquals(isReady(), true);
    });
  });
}

Deno.test("a copy of a data directory starts only after the original node has exited", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const original = cluster.nodes[2];
    const copy = cluster.join("copy");
    await ignoringProcessExit(async () => {
      copy.copyDisk(original);
      await cluster.until("the copy exits", 5000, () => cluster.failures.length > 0);
    });
    assertMatch(cluster.failures.pop()!, /another process at n2:1 is running as this node/);
    assertEquals(copy.process, undefined);
    assertEquals(original.process?.running?.node.api.ready().ready, true);
    original.crash();
    copy.copyDisk(original);
    copy.start();
    const isReady = () => copy.process?.running?.node.api.ready().ready ?? false;
    await cluster.until("the copy replaces the original", LIMIT_MS, isReady);
    assertEquals(cluster.view(copy).members.length, 3);
  });
});
