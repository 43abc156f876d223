// Runs the packed SDK in Vercel's `edge-runtime`, the sandbox of middleware in Next.js.

import { assertEquals } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { run } from "../../../scripts/support/run.ts";
import { lacks } from "../../support/needs.ts";
import { installPackages, packClient } from "./packed_client.ts";
import { TOUR } from "./tour.mjs";

const EDGE_RUNTIME = "edge-runtime@4.0.1";

Deno.test({
  name: "the tour runs in Vercel's edge-runtime",
  ignore: lacks("node"),
  fn: async () => {
    await using cluster = TestCluster.start({ nodes: 1, partitions: 4 });
    const { dir } = cluster;
    await installPackages(dir, EDGE_RUNTIME, await packClient(dir));
    for (const file of ["tour.mjs", "edge_runtime.mjs"]) {
      Deno.copyFileSync(new URL(file, import.meta.url), `${dir}/${file}`);
    }
    await cluster.ready();
    const signal = AbortSignal.timeout(240_000);
    const args = ["edge_runtime.mjs", cluster.nodes[0].http];
    const { killedNode: _, ...steps } = TOUR;
    assertEquals((await run("node", args, { cwd: dir, signal })).trim(), Object.keys(steps).join());
  },
});
