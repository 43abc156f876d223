// Tests the failure detector with a high-latency member.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

/** One-way delays: a satellite link, and close to the highest at which nodes can still connect. */
const AWAY_MS = 300;
const FARTHER_MS = 450;

Deno.test("a high-latency member causes one warning per peer and is never suspected", async () => {
  const lines: { node: string; message: string; fields: Record<string, unknown> }[] = [];
  const onLog = (node: string, message: string, fields: Record<string, unknown>) => {
    lines.push({ node, message, fields });
  };
  await withIdleCluster({ nodes: 3, partitions: 4, onLog }, async (cluster) => {
    const names = cluster.nodes.map(({ name }) => name);
    const moveAway = (delayMs: number) => {
      for (const name of names) {
        cluster.network.slow(name, "far", delayMs);
        cluster.network.slow("far", name, delayMs);
      }
    };
    moveAway(AWAY_MS);
    const far = cluster.join("far");
    await cluster.until("the far node is ready", 60_000, () => {
      return far.process?.running?.node.api.ready().ready ?? false;
    });
    moveAway(FARTHER_MS);
    // Let the links connect and the latency estimate, a minimum over recent seconds, catch up.
    await cluster.run(15_000);
    const { length } = lines;
    await cluster.run(60_000);
    const later = lines.slice(length);
    const suspicions = later.filter(({ message }) => message.startsWith("member is"));
    assertEquals(suspicions, []);
    const warnings = lines.filter(({ message }) =>
      message.startsWith("member has a high round-trip time")
    );
    const reported = warnings.map(({ node, fields }) => `${node}: ${fields.member}`).sort();
    assertEquals(reported, ["far: n0", "far: n1", "far: n2", "n0: far", "n1: far", "n2: far"]);
    for (const { fields } of warnings) {
      assert(Number(fields.roundTripMs) >= 2 * AWAY_MS);
      assertMatch(String(fields.remedy), /voters in one region/);
    }
    const put = await cluster.fetch(far, "/key/k", { method: "PUT", body: "v" });
    assertEquals(put.status, 201);
  });
});
