// Tests leader failover during a multi-step range deletion. The next leader must finish the
// deletion, and a retry with the same idempotency key must return the total count.

import { assertEquals } from "@std/assert";
import { CLEAR_BATCH_KEYS } from "../../src/base/limits.ts";
import { withIdleCluster } from "./idle_cluster.ts";

const BATCHES = 6;

Deno.test("a range deletion continues under the next leader and responds when it is complete", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    for (let batch = 0; batch < BATCHES; batch++) {
      const operations = Array.from({ length: CLEAR_BATCH_KEYS }, (_, i) => ({
        op: "put",
        key: `old/${batch}/${i}`,
        value: "v",
      }));
      assertEquals((await cluster.post(cluster.nodes[0], "/batch", { operations })).status, 200);
    }
    const leader = cluster.nodes.find((node) =>
      cluster.replicas([node]).some(({ kind, replica }) => kind === "data" && replica.isLeader)
    )!;
    const other = cluster.nodes.find((node) => node !== leader)!;
    const clear = () =>
      cluster.fetch(other, "/keys?prefix=old%2F", {
        method: "DELETE",
        headers: { "idempotency-key": "once" },
      });
    const countOf = (node = other) => {
      const [{ replica }] = cluster.replicas([node]).filter(({ kind }) => kind === "data");
      return (replica.machine as unknown as { store: { size: number } }).store.size;
    };
    const first = clear();
    await cluster.until(
      "some keys are deleted",
      2000,
      () => countOf() < BATCHES * CLEAR_BATCH_KEYS,
    );
    leader.crash();
    const left = countOf();
    await first.catch(() => {});
    const second = await clear();
    let response: { cleared?: boolean; deletedCount?: number } | undefined;
    second.json().then((document) => response = document);
    await cluster.until("the response body", 1000, () => response !== undefined);
    assertEquals([left > 0, second.status], [true, 200]);
    assertEquals(response, { cleared: true, deletedCount: BATCHES * CLEAR_BATCH_KEYS });
    assertEquals(countOf(), 0);
  });
});
