// Tests `kv recover` after the permanent loss of two of three nodes.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { until } from "../../../scripts/support/wait.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { connect } from "../../../src/client/mod.ts";
import { run } from "../terminal.ts";

const KEYS = 60;

Deno.test("recover validates --lost and restores the surviving node's data into a new cluster", async () => {
  await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
  await using next = TestCluster.start({ nodes: 1, partitions: 2 });
  await Promise.all([cluster.ready(), next.ready()]);
  const [left, ...lost] = cluster.nodes;
  const lines = Array.from({ length: KEYS }, (_, i) => JSON.stringify({ key: `k${i}`, value: i }));
  const kv = (args: string[], stdin?: string) =>
    run([...args, "-e", left.http, "--timeout", "5s"], { stdin });
  assertEquals((await kv(["import", "-"], lines.join("\n"))).code, 0);
  let token: number;
  {
    await using client = await connect([left.http]);
    // Without a floor, the new cluster's few writes would leave its tokens below this one.
    await client.admin.raiseRevisions(1_000_000);
    await using lease = await client.lock("fence");
    token = lease.token;
    for (const key of ["cursor/1", "cursor/2", "rejected/1"]) {
      await client.set(`{outbox/shop}/${key}`, "1");
    }
  }
  const file = `${cluster.dir}/left.kvb`;

  const alive = await kv(["recover", file, "--lost", "n2,n3"]);
  assertEquals(alive.code, 4);
  assertMatch(alive.err, /n[23] is reachable: remove it from --lost/);
  for (const node of lost) await cluster.kill(node);
  const forgotten = await kv(["recover", file, "--lost", "n2"]);
  assertEquals(forgotten.code, 4);
  assertMatch(forgotten.err, /n3 is unreachable: start it/);

  const command = ["recover", file, "--lost", "n2,n3", "--into", next.nodes[0].http, "--force"];
  let recovered = await kv(command);
  await until("recovery succeeds once the lost leaders time out", 20_000, async () => {
    if (recovered.code !== 0) recovered = await kv(command);
    return recovered.code === 0;
  });
  assertMatch(recovered.out, /partition 1: from n1, up to .*; later changes may be missing/);
  assertMatch(recovered.out, new RegExp(`restored ${KEYS + 1} keys; the cluster's content hash`));
  assertMatch(recovered.err, /left out 2 cursors of outboxes/);
  const found = await run(["get", "k7", "-e", next.nodes[0].http]);
  assertEquals(found.out.trim(), "7");
  await using client = await connect([next.nodes[0].http]);
  await using lease = await client.lock("fence");
  assert(lease.token > token, `token ${lease.token} after ${token}`);
  assert((await client.get("k7")).revision > token);
  const outboxKeys = await Array.fromAsync(client.list({ prefix: "{outbox/" }), ({ key }) => key);
  assertEquals(outboxKeys, ["{outbox/shop}/rejected/1"]);
});
