// Tests what operators are told about members that cannot be dialled or do not respond.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { judgeHealth } from "../../../../src/base/views/tolerance_view.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const OPTIONS = { nodes: 3, partitions: 2 };
const VOTERS = ["n0", "n1", "n2"];

const readJson = async (cluster, node, path) => (await cluster.fetch(node, path)).json();

function withLog(body) {
  const lines = [];
  const onLog = (node, message, fields) => lines.push({ node, message, ...fields });
  return withIdleCluster({ ...OPTIONS, onLog }, (cluster) => body(cluster, lines));
}

const listWarnings = (lines) => lines.filter(({ event }) => event === "node.not_dialled");

for (const when of ["from its start", "after a while"]) {
  Deno.test(`a read replica that cannot be dialled ${when} names its address`, () =>
    withLog(async (cluster, lines) => {
      // The neighbour is behind the same router, and can dial the site.
      cluster.join("neighbour", "read-replica");
      await cluster.settle();
      const site = cluster.join("site", "read-replica");
      if (when === "after a while") await cluster.settle();
      const hidden = ["site", "neighbour"];
      for (const from of VOTERS) for (const to of hidden) cluster.network.refuse(from, to);
      await cluster.run(30_000);

      const { peer } = cluster.view(cluster.nodes[0]).members.find(({ name }) => name === "site");
      const { ready, reason } = await readJson(cluster, site, "/health/ready");
      assert(!ready && reason.includes(peer), reason);
      assertMatch(reason, /firewall.*--advertise-peer/);
      const own = lines.filter(({ node }) => node === "site");
      assertEquals(listWarnings(own).map(({ address }) => address), [peer]);
      assertEquals(own.filter(({ message }) => message === "member is dead"), []);
      assertEquals(listWarnings(lines).filter(({ node }) => VOTERS.includes(node)), []);

      cluster.network.healAll();
      await cluster.settle();
      assertEquals((await readJson(cluster, site, "/health/ready")).reason, "ok");
    }));
}

Deno.test("a read replica that restarts at an unreachable address names the new one", () =>
  withLog(async (cluster) => {
    const site = cluster.join("site", "read-replica");
    await cluster.settle();
    site.crash();
    for (const from of VOTERS) cluster.network.refuse(from, "site");
    site.reconfigure({ peer: "elsewhere:1" });
    site.start();
    await cluster.run(30_000);
    assertMatch((await readJson(cluster, site, "/health/ready")).reason, /at elsewhere:1/);
  }));

Deno.test("a site that is cut off blames no address, and the status names it", () =>
  withLog(async (cluster, lines) => {
    const site = cluster.join("site", "read-replica");
    await cluster.settle();
    const readStatus = () => readJson(cluster, cluster.nodes[0], "/cluster/status");
    const before = await readStatus();
    cluster.network.partition(["site"], VOTERS);
    await cluster.run(30_000);
    assertEquals((await readJson(cluster, site, "/health/ready")).reason, "no leader is reachable");
    const { silentReadReplicas, ...after } = await readStatus();
    assertEquals([silentReadReplicas, after, judgeHealth(after)], [["site"], before, "healthy"]);
    cluster.network.healAll();
    await cluster.settle();
    assertEquals([await readStatus(), listWarnings(lines)], [before, []]);
  }));

Deno.test("the status says that a new node waits for a silent member, until its removal", () =>
  ignoringProcessExit(() =>
    withIdleCluster({ ...OPTIONS, deadAfterMs: 300_000 }, async (cluster) => {
      const [first] = cluster.nodes;
      const readPending = async () =>
        (await readJson(cluster, first, "/cluster/status")).pendingRebuilds;
      cluster.network.partition(["n2"], ["n0", "n1", "n3"]);
      await cluster.run(10_000);
      assertEquals(await readPending(), undefined);
      cluster.join("n3");
      await cluster.run(20_000);
      assertEquals(await readPending(), [{ from: "n2", to: ["n3"] }]);
      await cluster.post(first, "/cluster/members", { action: "remove", node: "n2" });
      await cluster.run(20_000);
      assertEquals([await readPending(), cluster.replicaCounts(first).n3], [undefined, 2]);
    })
  ));
