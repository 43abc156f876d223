// Upgrades real clusters of every release with a full stop (invariant: serving-floor). Each is
// killed under load, so its logs have uncommitted tails and open prepares.

import { assertEquals } from "@std/assert";
import { clusterView } from "../../scripts/support/cluster.ts";
import { SERVING_FLOOR } from "../../src/base/levels.ts";
import { connect } from "../../src/client/mod.ts";
import { RELEASES } from "../support/earlier_version.ts";
import {
  ignore,
  insist,
  Ledger,
  LEVEL_1,
  listUrls,
  restart,
  startRelease,
  WAIT_MS_MAX,
} from "./old_releases.ts";

/** The release that is upgraded without one of its members. */
const INCOMPLETE = "2b2d2866";

for (const { version, commit } of RELEASES) {
  const isIncomplete = commit === INCOMPLETE;
  const how = isIncomplete ? ", although a member is missing" : "";
  Deno.test(
    `a killed cluster of ${version} (${commit}) opens whole${how}`,
    { ignore },
    async () => {
      await using cluster = await startRelease(commit);
      const [n1, n2, n3] = cluster.nodes;
      for (const key of ["kept%2F1", "kept%2F2"]) await insist(n1, "PUT", `/key/${key}`, "1");
      const { tag } = await insist(n1, "GET", "/key/kept%2F1");
      const { cursor } = commit === LEVEL_1
        ? {}
        : (await insist(n1, "GET", "/keys?prefix=kept/&limit=1")).json;
      const ledger = new Ledger(commit);
      await ledger.killUnderLoad(cluster);

      await restart(cluster, isIncomplete ? [n1, n2] : cluster.nodes);
      await cluster.ready(WAIT_MS_MAX);
      await using kv = await connect(listUrls(cluster), { timeoutMs: WAIT_MS_MAX });
      await ledger.check(kv);
      await kv.transact((tx) => [..."abcd"].forEach((key) => tx.increment(key)));
      assertEquals((await clusterView(n1.http)).featureLevel.level, SERVING_FLOOR);

      // The cursors and ETags that programs have stored remain valid. Level 1 had no scans.
      if (commit !== LEVEL_1) {
        const rest = await insist(n2, "GET", `/keys?prefix=kept/&cursor=${cursor}`);
        assertEquals(rest.json.keys.map(({ key }) => key), ["kept/2"]);
      }
      const init = { method: "PUT", headers: { "if-match": tag }, body: "2" };
      const swap = await fetch(`http://${n2.http}/key/kept/1`, init);
      assertEquals(swap.status, 200, await swap.text());
      if (!isIncomplete) return;
      await restart(cluster, [n3]);
      await cluster.ready(WAIT_MS_MAX);
    },
  );
}
