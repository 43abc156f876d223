// Runs the SDK's example programs against one cluster, as their header comments describe.

import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { bundleClient } from "../../../scripts/build_client.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { browserTest, withWindow } from "../../support/browser.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { lacks } from "../../support/needs.ts";

const EXAMPLES = new URL("../../../src/client/examples/", import.meta.url);

/** Port from which `live.html` is served. */
const [pagePort] = freePorts(1);
const origin = `http://127.0.0.1:${pagePort}`;
const cluster = TestCluster.start({ nodes: 1, flags: ["--cors-origin", origin] });
const url = `http://${cluster.nodes[0].http}`;
/** Directory with the npm package that the examples import. */
const dir = Deno.makeTempDirSync({ prefix: "pontoon-example-" });
const sdk = `${dir}/node_modules/pontoon`;
await bundleClient(sdk);
Deno.writeTextFileSync(`${sdk}/package.json`, '{"type":"module","exports":"./mod.js"}');
await cluster.ready();

Deno.test.afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  Deno.removeSync(dir, { recursive: true });
});

Deno.test({
  name: "sessions.mjs stores sessions and enforces a rate limit on Node",
  ignore: lacks("node"),
  fn: async () => {
    Deno.copyFileSync(new URL("sessions.mjs", EXAMPLES), `${dir}/sessions.mjs`);
    const [port] = freePorts(1);
    const child = new Deno.Command("node", {
      args: ["sessions.mjs", `${port}`, url],
      cwd: dir,
      stdin: "null",
      stdout: "null",
    }).spawn();
    const ask = async (path, cookie = "") => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } });
      return { status: response.status, text: await response.text(), headers: response.headers };
    };
    try {
      await until("the server responds", 20_000, () => ask("/").then(() => true, () => false));
      const cookie = (await ask("/login?user=ada")).headers.get("set-cookie").split(";")[0];
      assertEquals((await ask("/", cookie)).text, "hello ada\n");
      assertEquals((await ask("/")).status, 401);
      const many = await Promise.all(Array.from({ length: 30 }, () => ask("/", cookie)));
      const rejected = many.filter(({ status }) => status === 429);
      assert(rejected.length >= 10 && rejected.length < 30, `${rejected.length} refused`);
      assert(Number(rejected[0].headers.get("retry-after")) >= 1);
    } finally {
      child.kill("SIGTERM");
      await child.status;
    }
  },
});

Deno.test("jobs.ts produces and finishes jobs with two workers", async () => {
  await using kv = await connect(url);
  const workers = Array.from({ length: 2 }, () =>
    new Deno.Command(Deno.execPath(), {
      args: ["run", "--quiet", "--allow-net", fileURLToPath(new URL("jobs.ts", EXAMPLES)), url],
      stdin: "null",
      stdout: "null",
    }).spawn());
  try {
    const finished = kv.counter("jobs/finished");
    await until("ten jobs are finished", 40_000, async () => await finished.value() >= 10n);
    assert(await kv.counter("jobs/made").value() >= 10n);
  } finally {
    for (const worker of workers) worker.kill("SIGTERM");
    await Promise.all(workers.map((worker) => worker.status));
  }
});

Deno.test("edge.ts serves a cached setting", async () => {
  await using kv = await connect(url);
  await kv.set("settings/theme", "dark");
  const [port] = freePorts(1);
  const child = new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--quiet",
      "--allow-net",
      fileURLToPath(new URL("edge.ts", EXAMPLES)),
      `${port}`,
      url,
    ],
    stdin: "null",
    stdout: "null",
  }).spawn();
  const ask = (path: string) =>
    fetch(`http://127.0.0.1:${port}${path}`).then((response) => response.text());
  try {
    await until("the server responds", 20_000, () => ask("/theme").catch(() => undefined));
    assertEquals(await ask("/theme"), '"dark"');
  } finally {
    child.kill();
    await child.status;
  }
});

Deno.test({
  name: "live.html shows a message that another page sent",
  ...browserTest,
  fn: async () => {
    const controller = new AbortController();
    const server = Deno.serve(
      { hostname: "127.0.0.1", port: pagePort, signal: controller.signal, onListen: () => {} },
      (request) =>
        new URL(request.url).pathname === "/mod.js"
          ? new Response(Deno.readFileSync(`${sdk}/mod.js`), {
            headers: { "content-type": "text/javascript" },
          })
          : new Response(Deno.readFileSync(new URL("live.html", EXAMPLES)), {
            headers: { "content-type": "text/html" },
          }),
    );
    try {
      await withWindow({}, async (one) => {
        const other = await one.context().newPage();
        for (const page of [one, other]) await page.goto(`${origin}/?node=${url}`);
        await one.fill("input", "<b>hello</b>");
        await one.click("button");
        const item = other.locator("li");
        await item.waitFor();
        assertEquals(await item.textContent(), "<b>hello</b>");
      });
    } finally {
      controller.abort();
      await server.finished;
    }
  },
});
