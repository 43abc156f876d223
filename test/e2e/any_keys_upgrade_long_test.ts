// Leases and range deletions across partitions, during and after an upgrade from 0.7.0.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";
import { connect, PontoonError } from "../../src/client/mod.ts";
import { buildRelease, commitNamed } from "../support/earlier_version.ts";
import { compareStates } from "./state_hashes.ts";

const WAIT_MS_MAX = 60_000;
const PARTITIONS = 2;
const commit = commitNamed("059d2d42");

Deno.test({
  name: "a mixed cluster refuses transactions on any keys without an effect, until its level rises",
  ignore: commit === undefined,
  async fn() {
    const checkout = buildRelease(commit);
    await using cluster = TestCluster.start({ nodes: 2, partitions: PARTITIONS, checkout });
    await cluster.ready(WAIT_MS_MAX);
    const { nodes } = cluster;
    const upgrade = async (node) => {
      await cluster.kill(node);
      node.checkout = undefined;
      cluster.spawn(node);
      await cluster.ready(WAIT_MS_MAX);
    };
    await upgrade(nodes[0]);
    await using kv = await connect(nodes.map(({ http }) => http), { timeoutMs: WAIT_MS_MAX });
    assert(kv.partitionOf("a") !== kv.partitionOf("b"));
    await using lease = await kv.lease("a", { ttlMs: 600_000 });
    for (const key of "ab") await kv.set(key, "old", { lease });
    const put = (key, more) => ({ op: "put", key, value: "new", ...more });
    const documents = [
      [put("a"), put("b")],
      [put("{a}1", { lease: lease.id, leaseKey: "a" }), put("{b}1")],
      [{ op: "deleteRange", start: "a", end: "c" }],
    ].map((then) => ({ then }));
    const post = async ({ http }, document) => {
      const headers = { "content-type": "application/json" };
      const init = { method: "POST", headers, body: JSON.stringify(document) };
      return await (await fetch(`http://${http}/txn`, init)).json();
    };
    for (const [node, code] of [[nodes[0], "feature-level"], [nodes[1], "cross-partition"]]) {
      const codes = [];
      for (const document of documents) codes.push((await post(node, document)).code);
      assertEquals(codes, ["conflict", code, code]);
    }
    const list = async () => (await Array.fromAsync(kv.list())).map(({ value }) => value);
    assertEquals(await list(), ["old", "old"]);
    const order = (client, id, idempotencyKey) =>
      client.atomic().delete(`order/${id}`).increment("charged").commit({ idempotencyKey });
    const { results } = await order(kv, 1, "before");
    await compareStates(nodes, PARTITIONS, WAIT_MS_MAX);

    await upgrade(nodes[1]);
    await until(
      "the level rises",
      WAIT_MS_MAX,
      () => kv.admin.raiseLevel().then(() => true, () => false),
    );
    for (const document of documents) {
      await until(
        "it commits",
        WAIT_MS_MAX,
        async () => (await post(nodes[1], document)).succeeded,
      );
    }
    await compareStates(nodes, PARTITIONS, WAIT_MS_MAX);
    await using later = await connect(nodes[1].http, { timeoutMs: WAIT_MS_MAX });
    assertEquals((await order(later, 1, "before")).results, results);
    await order(later, 2, "after");
    await assertRejects(() => order(later, 3, "after"), PontoonError, "idempotency-key-reused");
    await lease.release();
    assertEquals(await list(), ["2", "new"]);
  },
});
