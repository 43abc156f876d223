// Builds and starts Next.js applications that use the package `pontoon` as the manual shows. There
// are two, because `cacheComponents` forbids edge routes.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { dirname } from "node:path";
import { ROOT } from "../../../scripts/support/bundle.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { run } from "../../../scripts/support/run.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { lacks } from "../../support/needs.ts";
import { pageFile } from "../../support/pages.ts";
import { installPackages, pack } from "./packed_client.ts";

const PACKAGES = ["next@16.5.3", "react@19.3.1", "react-dom@19.3.1"];

const COMMON_FILES = {
  "lib/kv.js": pageFile("docs/reference/sdk.md", "lib/kv.js"),
  "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
};

const createPage = (client, read) => `
  import { Suspense } from "react";
  import { connect } from "pontoon";
  import { getKv } from "../../lib/kv.js";
  ${client}
  async function Price() {
    const kv = await open();
    return <p>{"price " + ${read}}</p>;
  }
  export default () => <Suspense><Price /></Suspense>;`;

const ON_FIRST_USE = "const open = getKv;";
const AT_TOP_LEVEL = "const top = await connect(process.env.PONTOON_URL), open = () => top;";
const GET = '(await kv.get("price")).value';
const STALE_GET = '(await kv.get("price", { consistency: "stale", maxStalenessMs: 0 })).value';

const EDGE_FILES = {
  "next.config.js": "export default { experimental: { cpus: 1 } };",
  "tour.mjs": Deno.readTextFileSync(new URL("tour.mjs", import.meta.url)),
  "middleware.js": `
    import { getKv } from "./lib/kv.js";
    export const config = { matcher: "/limited" };
    export async function middleware() {
      const kv = await getKv();
      const lock = await kv.lock("middleware");
      const { allowed } = await kv.rateLimit("visitor", { limit: 2, windowMs: 3_600_000 });
      await lock.release();
      return new Response(allowed ? "allowed" : "limited");
    }`,
  "app/tour/route.js": `
    import { getKv } from "../../lib/kv.js";
    import { TOUR } from "../../tour.mjs";
    export const runtime = "edge";
    export async function GET() {
      const { killedNode, ...steps } = TOUR;
      for (const [name, step] of Object.entries(steps)) await step(await getKv(), name + "/");
      return new Response(typeof EdgeRuntime);
    }`,
  "app/get/page.js": createPage(ON_FIRST_USE, GET),
};

const CACHE_COMPONENTS_FILES = {
  "next.config.js": "export default { cacheComponents: true, experimental: { cpus: 1 } };",
  "app/get/page.js": createPage(ON_FIRST_USE, GET),
  "app/stale/page.js": createPage(ON_FIRST_USE, STALE_GET),
  "app/top-get/page.js": createPage(AT_TOP_LEVEL, GET),
  "app/top-stale/page.js": createPage(AT_TOP_LEVEL, STALE_GET),
};

/** Builds an application in `dir` with `buildUrl` as the cluster's address, and starts it. */
async function startApplication(dir, files, buildUrl, url) {
  for (const [name, text] of Object.entries({ ...COMMON_FILES, ...files })) {
    Deno.mkdirSync(dirname(`${dir}/${name}`), { recursive: true });
    Deno.writeTextFileSync(`${dir}/${name}`, text);
  }
  const next = `${dirname(dir)}/node_modules/next/dist/bin/next`;
  const env = { NEXT_TELEMETRY_DISABLED: "1", PONTOON_URL: url };
  await run("node", [next, "build"], { cwd: dir, env: { ...env, PONTOON_URL: buildUrl } });
  const [port] = freePorts(1);
  const args = [next, "start", "--hostname", "127.0.0.1", "--port", `${port}`];
  const server = new Deno.Command("node", { args, cwd: dir, env, stdin: "null" }).spawn();
  const ask = async (path) => {
    const signal = AbortSignal.timeout(120_000);
    return await (await fetch(`http://127.0.0.1:${port}/${path}`, { signal })).text();
  };
  return {
    ask,
    ready: () => until("Next.js listens", 60_000, () => ask("").then(() => true, () => false)),
    [Symbol.asyncDispose]: async () => (server.kill("SIGKILL"), void await server.status),
  };
}

Deno.test({
  name: "Next.js builds and serves applications that use the SDK",
  ignore: lacks("node"),
  fn: async (t) => {
    await using cluster = TestCluster.start({ nodes: 1, partitions: 4 });
    const { dir } = cluster;
    await run(Deno.execPath(), ["task", "build:package"], { cwd: ROOT });
    await installPackages(dir, ...PACKAGES, await pack(ROOT, dir));
    await cluster.ready();
    const url = `http://${cluster.nodes[0].http}`;
    const unusedUrl = `http://127.0.0.1:${freePorts(1)[0]}`;
    await using kv = await connect(url);
    const checkPages = async ({ ask }, paths) => {
      for (const price of [1, 2]) {
        await kv.set("price", price);
        for (const path of paths) assertStringIncludes(await ask(path), `price ${price}`, path);
      }
    };

    await t.step("middleware, an edge route and a page, built without a cluster", async () => {
      await using app = await startApplication(`${dir}/edge`, EDGE_FILES, unusedUrl, url);
      await app.ready();
      for (const expected of ["allowed", "allowed", "limited"]) {
        assertEquals(await app.ask("limited"), expected);
      }
      assertEquals(await app.ask("tour"), "string");
      await checkPages(app, ["get"]);
    });
    await t.step("pages that read, with cacheComponents", async () => {
      await using app = await startApplication(`${dir}/cached`, CACHE_COMPONENTS_FILES, url, url);
      await app.ready();
      await checkPages(app, ["get", "stale", "top-get", "top-stale"]);
    });
  },
});
