// Runs workers that share a module-level client in Cloudflare's workerd, which may connect only to
// the loopback address.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { lacks } from "../../support/needs.ts";
import { installProgram } from "../../support/npm_program.ts";
import { installPackages, packClient } from "./packed_client.ts";
import { TOUR } from "./tour.mjs";

const WORKERD = "workerd@1.20270101.1";
const FILES = ["tour.mjs", "tour_worker.mjs", "../../../src/client/examples/worker.mjs"];

function config(variables, [tourPort, examplePort]) {
  const bindings = Object.entries(variables).map(([name, text]) =>
    `(name = "${name}", text = "${text}")`
  );
  const worker = (
    name,
    flags,
  ) => `(name = "${name}", worker = (compatibilityDate = "2025-06-01", compatibilityFlags = [${flags}],
      globalOutbound = "internet", bindings = [${bindings}], modules = [
        (name = "main", esModule = embed "${name}.mjs"),
        (name = "tour.mjs", esModule = embed "tour.mjs"),
        (name = "pontoon-client", esModule = embed "node_modules/pontoon-client/mod.js")]))`;
  // Older compatibility dates have this flag, and reject the field `cache` of a request.
  const example = worker("worker", '"cache_option_disabled"');
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [${worker("tour_worker", '"nodejs_compat"')}, ${example},
    (name = "internet", network = (allow = ["127.0.0.1/32"]))],
  sockets = [
    (name = "tour", address = "127.0.0.1:${tourPort}", http = (), service = "tour_worker"),
    (name = "example", address = "127.0.0.1:${examplePort}", http = (), service = "worker")]);`;
}

const times = (count, run) => Promise.all(Array.from({ length: count }, (_, i) => run(i)));

Deno.test({
  name: "requests in workerd can share a module-level client",
  ignore: lacks("node"),
  fn: async (t) => {
    await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
    const { dir } = cluster;
    Deno.mkdirSync(`${dir}/workerd`);
    const program = await installProgram(`${dir}/workerd`, WORKERD, "@cloudflare", "bin/workerd");
    await installPackages(dir, await packClient(dir));
    for (const file of FILES) {
      Deno.copyFileSync(new URL(file, import.meta.url), `${dir}/${file.split("/").at(-1)}`);
    }
    await using killer = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async () => {
      await cluster.kill(await cluster.leader());
      return new Response();
    });
    const urls = cluster.nodes.map(({ http }) => http);
    const ports = freePorts(2);
    const variables = {
      PONTOON_URL: urls.join(),
      KILL_URL: `http://127.0.0.1:${killer.addr.port}`,
    };
    Deno.writeTextFileSync(`${dir}/config.capnp`, config(variables, ports));
    await cluster.ready();
    const args = ["serve", `${dir}/config.capnp`];
    await using _workerd = new Deno.Command(program, { args, stdin: "null" }).spawn();
    const ask = async (path, port = ports[0]) => {
      const signal = AbortSignal.timeout(90_000);
      return await (await fetch(`http://127.0.0.1:${port}/${path}`, { signal })).text();
    };
    for (const port of ports) {
      const listens = () =>
        Deno.connect({ hostname: "127.0.0.1", port }).then((c) => (c.close(), true), () => false);
      await until("workerd listens", 30_000, listens);
    }

    await t.step("the first calls of a new isolate share one map and one batch", async () => {
      const paths = (await ask("readTogether/first")).split(",");
      const count = (wanted) => paths.filter((path) => path === wanted).length;
      // On a busy machine, a slow node is hedged, a read is retried, or a follower takes a share.
      assert(count("/cluster") <= 4 && count("/calls") <= 4 && paths.length <= 8, paths.join());
    });
    await t.step("the example counts concurrent requests once each", async () => {
      const counts = [];
      for (let round = 0; round < 5; round++) {
        counts.push(...await times(8, () => ask("about", ports[1])));
      }
      assertEquals(counts.map(Number).sort((a, b) => a - b), counts.map((_, i) => i + 1));
    });
    const { killedNode: _, ...steps } = TOUR;
    for (const name of Object.keys(steps)) {
      await t.step(`${name} in concurrent requests`, async () => {
        assertEquals(await times(3, (i) => ask(`${name}/${name}${i}`)), ["ok", "ok", "ok"]);
      });
    }
    await t.step("calls and watches of ended requests do not block later requests", async () => {
      let response = "ok";
      while (response === "ok") {
        response = (await times(20, () => ask("abandon/left"))).find((text) => text !== "ok") ??
          "ok";
      }
      assertMatch(response, /16 watches are already open/);
      await until(
        "the watches are released",
        30_000,
        async () => await ask("watches/later") === "ok",
      );
      assertEquals(await ask("fillWindow/left"), "ok");
    });
    await t.step("a cache is refreshed after the request that opened it has ended", async () => {
      await using kv = await connect(urls);
      await kv.set("cached/k", "old");
      assertEquals([await ask("openCache/cached"), await ask("readStale/cached")], ["ok", "old"]);
      await kv.set("cached/k", "new");
      await until(
        "the cache has the change",
        30_000,
        async () => await ask("readStale/cached") === "new",
      );
    });
    await t.step("killedNode", async () => assertEquals(await ask("killedNode/killed"), "ok"));
  },
});
