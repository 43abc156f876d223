// Tests multi-get (`readMany`) through every node, including forwarded responses that span several
// chunks.

import { assert, assertEquals } from "@std/assert";
import type { Failure, ReadManyResponse } from "../../../../src/node/service.ts";
import type { ManyReadQuery } from "../../../../src/store/mod.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const VALUES = 40;
const LENGTH = 100_000;

async function read(
  cluster: IdleCluster,
  node: SimNode,
  query: ManyReadQuery,
): Promise<ReadManyResponse | Failure> {
  let response: ReadManyResponse | Failure | undefined;
  node.process!.incarnation.run(async () => {
    const options = { forward: "forward", timeoutMs: 5000 } as const;
    response = await node.api.readMany(1, query, options);
  });
  await cluster.until(`${node.name} has responded`, 6000, () => response !== undefined);
  return response!;
}

async function readAll(cluster: IdleCluster, node: SimNode): Promise<ReadManyResponse> {
  const response = await read(cluster, node, {
    keys: ["k07", "none"],
    ranges: [{ start: "k", end: "l", limit: 1000, reverse: true }],
  });
  assert(response.ok, JSON.stringify(response));
  return response;
}

Deno.test("several keys and ranges are read at one index through any node", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    for (let i = 0; i < VALUES; i++) {
      const key = `k${String(i).padStart(2, "0")}`;
      // The value is random enough to be incompressible.
      const body = Uint8Array.from({ length: LENGTH }, (_, at) => (at * at * (i + 7)) >>> 5);
      const { status } = await cluster.fetch(cluster.nodes[i % 3], `/key/${key}`, {
        method: "PUT",
        body,
        headers: { "content-type": "application/octet-stream" },
      });
      assertEquals(status, 201);
    }
    const responses: ReadManyResponse[] = [];
    for (const node of cluster.nodes) responses.push(await readAll(cluster, node));
    for (const { records, ranges: [range], appliedIndex } of responses) {
      assertEquals(records.map((record) => record?.key), ["k07", undefined]);
      assertEquals([range.length, range[0].key, range.at(-1)!.key], [VALUES, "k39", "k00"]);
      assertEquals(appliedIndex, responses[0].appliedIndex);
      assert(range.every((record, i) => record.value === responses[0].ranges[0][i].value));
    }
  });
});
