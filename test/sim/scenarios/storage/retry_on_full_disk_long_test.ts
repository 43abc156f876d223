// Tests that a client learns the result of its write although the disks have filled since.

import { assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

Deno.test("a disk that is almost full rejects new writes, but answers a retry", () =>
  withIdleCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    const put = async (key, body = "v") => {
      const headers = { "idempotency-key": key };
      return (await cluster.fetch(node, "/key/k", { method: "PUT", body, headers })).status;
    };
    assertEquals(await put("first"), 201);
    node.limitSpace(200 * 2 ** 20);
    await cluster.run(2000);
    assertEquals([await put("second"), await put("first")], [503, 201]);
    assertEquals(await put("first", "another"), 503, "a reused key is no retry");
  }));
