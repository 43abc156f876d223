// Runs the packed SDK in Bun.

import { assertEquals } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { run } from "../../../scripts/support/run.ts";
import { lacks } from "../../support/needs.ts";
import { installProgram } from "../../support/npm_program.ts";
import { installPackages, packClient } from "./packed_client.ts";
import { TOUR } from "./tour.mjs";

const BUN = "bun@1.5.0";
const PROGRAM = `
import { connect } from "pontoon-client";
import { TOUR } from "./tour.mjs";

const [urls, killUrl] = process.argv.slice(2);
await using kv = await connect(urls, { timeoutMs: 60_000 });
for (const [name, step] of Object.entries(TOUR)) {
  await step(kv, name + "/", () => fetch(killUrl));
  console.log(name);
}
`;

Deno.test({
  name: "the tour runs in Bun",
  ignore: lacks("node"),
  fn: async () => {
    await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
    const { dir } = cluster;
    Deno.mkdirSync(`${dir}/bun`);
    const bun = await installProgram(`${dir}/bun`, BUN, "@oven", "bin/bun");
    await installPackages(dir, await packClient(dir));
    Deno.copyFileSync(new URL("tour.mjs", import.meta.url), `${dir}/tour.mjs`);
    Deno.writeTextFileSync(`${dir}/main.mjs`, PROGRAM);
    await using killer = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async () => {
      await cluster.kill(await cluster.leader());
      return new Response();
    });
    await cluster.ready();
    const urls = cluster.nodes.map(({ http }) => http).join();
    const output = await run(bun, ["main.mjs", urls, `http://127.0.0.1:${killer.addr.port}`], {
      cwd: dir,
      env: { DO_NOT_TRACK: "1" },
      signal: AbortSignal.timeout(240_000),
    });
    assertEquals(output.trim().split("\n"), Object.keys(TOUR));
  },
});
