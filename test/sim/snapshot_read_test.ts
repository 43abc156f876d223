// Tests that multi-partition reads return a consistent snapshot during concurrent writes.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { withCluster, withIdleCluster } from "./idle_cluster.ts";
import type { SimNode } from "./sim_node.ts";

function call(node: SimNode, path: string, init: RequestInit): Promise<Response> {
  const request = new Request(`http://${node.config.http}${path}`, init);
  return Promise.resolve(node.life!.handler!(request));
}

function readMany(node: SimNode, keys: readonly string[]): Promise<Response> {
  const headers = { "content-type": "application/json" };
  const body = JSON.stringify({ then: keys.map((key) => ({ op: "get", key })) });
  return call(node, "/txn", { method: "POST", headers, body });
}

Deno.test("a read of two partitions never sees the second write without the first", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const [writer, reader] = cluster.nodes;
    const { api } = writer.life!.running!.node;
    const [first, second] = ["a", "b", "c", "d", "e", "f"]
      .filter((key, i, all) =>
        all.findIndex((k) => api.partitionOf(k) === api.partitionOf(key)) === i
      );
    assert(second !== undefined);
    let isWriting = true;
    writer.life!.incarnation.run(async () => {
      for (let i = 1; i <= 60; i++) {
        for (const key of [first, second]) {
          await call(writer, `/key/${key}`, { method: "PUT", body: String(i) });
          await new Promise<void>((resolve) => cluster.scheduler.schedule(i % 7, resolve));
        }
      }
      isWriting = false;
    });
    const shown: [number, number][] = [];
    let rejections = 0;
    let isReading = true;
    reader.life!.incarnation.run(async () => {
      while (isWriting) {
        const response = await readMany(reader, [second, first]);
        const { results } = await response.json();
        if (response.status !== 200) rejections++;
        else {
          const [later, earlier] = results.map((one: { record?: { value: string } }) =>
            Number(one.record?.value ?? 0)
          );
          shown.push([earlier, later]);
        }
      }
      isReading = false;
    });
    await cluster.until("the writer and the reader have finished", 20_000, () => !isReading);
    for (const [earlier, later] of shown) {
      assert(earlier === later || earlier === later + 1, `${first}=${earlier} ${second}=${later}`);
    }
    assert(new Set(shown.map(String)).size > 20, `${shown.length} reads, ${rejections} rejected`);
  });
});

Deno.test("multi-partition reads fail with feature-level until all nodes support them", async () => {
  await withCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const older = { oldest: 1, newest: Level.Leases };
    for (const node of cluster.nodes) Object.assign(node.config, { protocol: older });
    cluster.start();
    await cluster.settle();
    const response = await cluster.post(cluster.nodes[0], "/txn", {
      then: ["a", "b", "c"].map((key) => ({ op: "get", key })),
    });
    assertEquals([response.status, response.json.code], [409, "feature-level"]);
  });
});
