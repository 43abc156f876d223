// Tests that a disk that is short of space harms no other node and recovers unaided, and that
// neither a snapshot nor a partition without a leader makes a disk short.

import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { simArguments } from "../../cli/launch.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const MiB = 1024 * 1024;

// Only a child process can shrink limits. The later tests depend on sizes that are no limits.
Deno.test("a short disk harms no other node, and recovers unaided", async () => {
  const cwd = fileURLToPath(new URL("../../../../", import.meta.url));
  const [_run, ...rest] = simArguments(cwd, "test/sim/scenarios/storage/short_disk.ts");
  const args = ["test", "--no-check", ...rest];
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd })
    .output();
  assert(success, new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr));
});

/** Writes values of 1 MiB through `node`, and returns the distinct outcomes. */
async function write(cluster, node, count, key: (i: number) => string) {
  const outcomes = new Set();
  for (let i = 0; i < count; i++) {
    const init = { method: "PUT", body: new Uint8Array(MiB) };
    const response = await cluster.fetch(node, `/key/${key(i)}`, init);
    outcomes.add(response.ok ? "ok" : (await response.json()).code);
    await cluster.run(20);
  }
  return [...outcomes];
}

const freeMiB = (node) => node.disk.freeBytes() / MiB;

Deno.test("the space that a snapshot borrows makes no write fail", async () => {
  const volume = { bytesPerSecond: 10 * MiB };
  await withIdleCluster({ nodes: 1, partitions: 1, volume }, async (cluster) => {
    const [node] = cluster.nodes;
    const { replica } = cluster.replicas().find(({ kind }) => kind === "data")!;
    await write(cluster, node, 24, (i) => `data/${i}`);
    await cluster.run(10_000);
    replica.wantSnapshot();
    await cluster.run(10_000);
    node.limitSpace(260 * MiB);
    const put = async () => (await cluster.fetch(node, "/key/a", { method: "PUT", body: "v" })).ok;
    assert(await put());
    replica.wantSnapshot();
    let leastMiB = Infinity;
    for (let i = 0; i < 50; i++) {
      assert(await put(), `a write failed with ${freeMiB(node)} MiB free`);
      await cluster.run(200);
      leastMiB = Math.min(leastMiB, freeMiB(node));
    }
    assert(leastMiB < 245, `${leastMiB} MiB`);
  });
});

Deno.test("a partition without a leader does not keep the WAL of the others", async () => {
  await withIdleCluster({ nodes: 5, partitions: 12 }, async (cluster) => {
    const { nodes } = cluster;
    const { topology } = nodes[0].process!.running!.node;
    const hostsOf = (partition) =>
      nodes.filter((node) => cluster.replicas([node]).some((one) => one.partition === partition));
    const partitions = topology.index.dataPartitions;
    for (const partition of partitions) {
      await cluster.fetch(nodes[0], `/key/${cluster.findKey(partition)}`, {
        method: "PUT",
        body: "v",
      });
    }
    const keepsOneReplica = (hosts) => (other) =>
      hostsOf(other).filter((node) => hosts.includes(node)).length === 1;
    const busy = partitions.find((one) => partitions.some(keepsOneReplica(hostsOf(one))))!;
    const [hosts, key] = [hostsOf(busy), cluster.findKey(busy)];
    for (const node of nodes) node.crash();
    for (const node of hosts) node.start();
    await cluster.run(10_000);
    const hasUnapplied = ({ replica }) => replica.appliedIndex < replica.core.lastIndex;
    assert(cluster.replicas(hosts).some(hasUnapplied));

    assertEquals(await write(cluster, hosts[0], 90, () => key), ["ok"]);
    await cluster.run(10_000);
    for (const { disk, name } of hosts) {
      const count = disk.list("wal").filter((file) => file.endsWith(".wal")).length;
      assert(count < 70, `${name} has ${count} segments`);
    }
  });
});
