// Tests that versionstamps keep increasing, and old ones never match, after a restore into another
// cluster.

import { assert, assertEquals } from "@std/assert";
import { run } from "../../cli/terminal.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";

Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");

Deno.test("versionstamps increase across a restore into another cluster", async () => {
  const file = `${Deno.makeTempDirSync({ prefix: "pontoon-kvb-" })}/all.kvb`;
  const stamps: string[] = [];
  try {
    for (const round of [0, 1, 2]) {
      await using cluster = TestCluster.start({ nodes: 1, partitions: 1 + round });
      await cluster.ready();
      const [{ http }] = cluster.nodes;
      const env = { PONTOON_ENDPOINTS: http };
      if (round > 0) {
        const restored = await run(["restore", file], { env });
        assertEquals(restored.code, 0, restored.err);
        Deno.removeSync(file);
      }
      using kv = await Deno.openKv(`http://${http}/kv/shop`);
      if (round > 0) {
        const { value, versionstamp } = await kv.get(["round"]);
        assertEquals(value, round - 1);
        assert(versionstamp! > stamps.at(-1)!, `${versionstamp} after ${stamps.at(-1)}`);
        const old = { key: ["round"], versionstamp: stamps.at(-1)! };
        assertEquals((await kv.atomic().check(old).set(["round"], "wrong").commit()).ok, false);
      }
      // Write enough that the next cluster's revisions start below this cluster's.
      for (let i = 0; i < 30; i++) stamps.push((await kv.set(["round"], round)).versionstamp);
      const saved = await run(["backup", file], { env });
      assertEquals(saved.code, 0, saved.err);
    }
    assertEquals(stamps, stamps.toSorted());
  } finally {
    Deno.removeSync(file.slice(0, file.lastIndexOf("/")), { recursive: true });
  }
});
