// Runs the SDK in a browser, from an origin that the nodes allow with `--cors-origin`.

import { assertEquals, assertMatch } from "@std/assert";
import { bundleClient } from "../../../scripts/build_client.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { browserTest, withWindow } from "../../support/browser.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";

const PAGE = `<!doctype html><title>page</title><script type="module">
import { connect } from "./mod.js";
window.run = async (urls) => {
  const kv = await connect(urls);
  const watch = kv.watch({ prefix: "b/" });
  await watch.ready;
  const bytes = new Uint8Array([255, 0]);
  await kv.set("b/json", { text: "hello" });
  await kv.set("b/bytes", bytes);
  const { value, revision } = await kv.get("b/json");
  const conflict = await kv.set("b/json", 1, { ifRevision: revision + 1 });
  const stale = await kv.get("b/bytes", { consistency: "stale" });
  const listed = [];
  for await (const { key } of kv.list({ prefix: "b/" })) listed.push(key);
  const seen = [];
  for await (const { key } of watch) if (seen.push(key) === 2) break;
  await kv.close();
  return { value, conflict: conflict.ok, stale: [...stale.value], listed, seen: seen.sort() };
};
</script>`;

Deno.test({
  name: "a web page on an allowed origin can use the SDK and send any header, and no other can",
  ...browserTest,
  fn: async () => {
    const [port] = freePorts(1);
    const origin = `http://127.0.0.1:${port}`;
    const dir = Deno.makeTempDirSync({ prefix: "pontoon-page-" });
    const controller = new AbortController();
    await using cluster = TestCluster.start({
      nodes: 3,
      flags: [
        "--partitions",
        "4",
        "--cors-origin",
        `*,capacitor://localhost,${origin.toUpperCase()}/`,
      ],
    });
    await bundleClient(dir);
    const server = Deno.serve(
      { hostname: "127.0.0.1", port, signal: controller.signal, onListen: () => {} },
      (request) =>
        new URL(request.url).pathname === "/mod.js"
          ? new Response(Deno.readFileSync(`${dir}/mod.js`), {
            headers: { "content-type": "text/javascript" },
          })
          : new Response(PAGE, { headers: { "content-type": "text/html" } }),
    );
    try {
      await cluster.ready();
      await withWindow({}, async (page) => {
        await page.goto(origin);
        const said = await page.evaluate(
          (urls) => (globalThis as unknown as { run(urls: string[]): Promise<unknown> }).run(urls),
          cluster.nodes.map(({ http }) => `http://${http}`),
        );
        assertEquals(said, {
          value: { text: "hello" },
          conflict: false,
          stale: [255, 0],
          listed: ["b/bytes", "b/json"],
          seen: ["b/bytes", "b/json"],
        });

        const putFrom = (frame) =>
          frame.evaluate((url) => {
            const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
            return fetch(url, { method: "PUT", body: "x", headers: { traceparent } })
              .then(({ ok }) => ok, () => "blocked");
          }, `http://${cluster.nodes[0].http}/key/traced`);
        assertEquals(await putFrom(page), true);
        await page.setContent('<iframe sandbox="allow-scripts" srcdoc="sandboxed"></iframe>');
        assertEquals(await putFrom(page.frames()[1]), "blocked");
        await page.goto(`http://localhost:${port}`);
        assertEquals(await putFrom(page), "blocked");
      });
      assertMatch(
        Deno.readTextFileSync(cluster.nodes[0].logFile),
        /--cors-origin .*name each origin/,
      );
    } finally {
      controller.abort();
      await server.finished;
      Deno.removeSync(dir, { recursive: true });
    }
  },
});
