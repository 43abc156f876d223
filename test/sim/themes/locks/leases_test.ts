// Tests that a key joins only the lease that its client means (invariant: own-lease).

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../../src/client/mod.ts";
import { withSdkCluster } from "../../scenarios/checked_cluster.ts";

/** Runs `body` with two leases that have the same ID, in partitions 1 and 2. */
function withTwins(options, body) {
  return withSdkCluster({ nodes: 4, partitions: 2, ...options }, async (context) => {
    const kv = await context.connect();
    const key = (stem, partition) => context.cluster.findKey(partition, stem);
    const grant = (partition) => kv.lease(key("lease", partition), { ttlMs: 60_000 });
    const leases = [await grant(1), await grant(2)];
    while (leases[0].id !== leases[1].id) {
      const behind = leases[0].id < leases[1].id ? 0 : 1;
      leases[behind] = await grant(behind + 1);
    }
    const post = async (node, operation, headers = {}) => {
      const response = await context.fetch(`http://n${node}:80/txn`, {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify({ then: [{ op: "put", value: "v", ...operation }] }),
      });
      return await response.json();
    };
    await body({ kv, key, post, mine: leases[0], other: leases[1] });
  });
}

Deno.test("every SDK write attaches a key of another partition to its own lease", () =>
  withTwins({}, async ({ kv, key, mine: lease, other }) => {
    const writes = [
      (stray) => kv.batch([{ op: "put", key: stray, value: "2", lease }]),
      (stray) => kv.set(stray, "2", { lease }),
      (stray) => kv.set(stray, "1").then(() => kv.touch(stray, null, { lease })),
      (stray) => kv.increment(stray, 1, { lease }),
      (stray) => kv.atomic().set(stray, "2", { lease }).commit(),
      (stray) => kv.transact((tx) => tx.set(stray, "2", { lease })),
    ];
    await Promise.all(writes.map((write, i) => write(key(`stray${i}-`, 2))));
    // A copy, as another process would have it, cannot extend the lease.
    const copied = () => kv.set(key("copied", 2), "2", { lease: structuredClone(lease) });
    const { code, outcome } = await assertRejects(copied, PontoonError, `{${key("lease", 1)}}`);
    assertEquals([code, outcome], ["cross-partition", "none"]);
    await other.release();
    assertEquals(await kv.count({}), writes.length);
    await lease.release();
    assertEquals(await kv.count({}), 0);
  }));

Deno.test("a node rejects a key outside the partition of its leaseKey", () =>
  withTwins({}, async ({ key, post, mine }) => {
    const named = { lease: mine.id, leaseKey: key("lease", 1) };
    const { code, detail } = await post(0, { key: key("stray", 2), ...named });
    assert(code === "cross-partition" && detail.includes(`{${named.leaseKey}}`), detail);
    assertEquals((await post(0, { key: key("lucky", 1), ...named })).succeeded, true);
    assertEquals((await post(0, { key: "a", leaseKey: "a" })).code, "invalid-body");
  }));

Deno.test("a bare lease ID is accepted unless it could mean another partition's lease", () =>
  withTwins({}, async ({ kv, key, post, mine, other }) => {
    const [lease, tag] = [mine.id, `{${key("lease", 1)}}`];
    for (let node = 0; node < 4; node++) {
      const { code, detail } = await post(node, { key: key("stray", 2), lease });
      assert(code === "cross-partition" && detail.includes(tag), detail);
      assertEquals((await post(node, { key: `${tag}a`, lease })).succeeded, true);
    }
    assertEquals(await kv.count({}), 1);
    await other.release();
    await kv.getMany([tag, key("stray", 2)]);
    const lucky = [{ key: key("lucky", 1), lease }, { "idempotency-key": "once" }];
    assertEquals((await post(0, ...lucky)).succeeded, true);
    // A retry gets its first result, although the lease has ended since.
    await mine.release();
    assertEquals((await post(0, ...lucky)).succeeded, true);
    assertEquals((await post(0, lucky[0])).code, "no-lease");
    assertEquals(await kv.count({}), 0);
  }));
