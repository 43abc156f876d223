// Tests that `kv import --deno-kv` preserves the value types and TTLs of a local Deno KV file.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { connect } from "../../../src/client/mod.ts";
import { run } from "../../cli/terminal.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";

Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");

Deno.test("import --deno-kv copies a file into the cluster, and deno list shows it", async () => {
  const file = Deno.makeTempFileSync({ suffix: ".sqlite3" });
  const values = [
    [["bytes"], new Uint8Array([1, 2])],
    [["count"], new Deno.KvU64(2n ** 63n)],
    [["user", 7], { name: "Ada", since: new Date(0), big: 12345678901234567890n }],
  ] as const;
  try {
    using local = await Deno.openKv(file);
    for (const [key, value] of values) await local.set(key, value);
    await local.set(["session"], "short", { expireIn: 600_000 });
    await using cluster = TestCluster.start({ nodes: 1 });
    await cluster.ready();
    const [{ http }] = cluster.nodes;
    const env = { PONTOON_ENDPOINTS: http };
    const imported = await run(["import", "--deno-kv", file, "--database", "shop"], { env });
    assertEquals(imported.code, 0, imported.err);
    using kv = await Deno.openKv(`http://${http}/kv/shop`);
    for (const [key, value] of values) assertEquals((await kv.get(key)).value, value);
    await using client = await connect(http);
    const list = client.list({ prefix: "{deno/shop}:\x02session" });
    const [{ ttlMs }] = await Array.fromAsync(list);
    assert(ttlMs > 500_000 && ttlMs <= 600_000, `the TTL is ${ttlMs} ms`);
    const listed = await run(["deno", "list", "shop"], { env });
    assertMatch(listed.out, /^\["user",7\] {2}\{"name":"Ada","since":Date\(1970-.*n\}$/m);
    await local.enqueue("invoice", { delay: 3_600_000 });
    const withQueue = await run(["import", "--deno-kv", file, "--database", "later"], { env });
    assertEquals([withQueue.code, await client.count("{deno/later}")], [1, values.length + 1]);
    assertMatch(withQueue.err, /not the queued messages \(1\)/);
    const notOne = await run(["import", "--deno-kv", "deno.json"], { env });
    assertEquals(notOne.code, 1);
    assertMatch(notOne.err, /Cannot read .* as a Deno KV database/);
  } finally {
    Deno.removeSync(file);
  }
});
