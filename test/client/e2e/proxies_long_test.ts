// Runs the SDK's tour through nginx and HAProxy with their default settings, and through a
// round-robin TCP balancer. Plain HTTP clients also compare and set through nginx with gzip.

import { assertEquals, assertMatch } from "@std/assert";
import {
  NGINX_PREFIX,
  startBalancer,
  startHiddenCluster,
  startProxy,
} from "../../../scripts/support/reverse_proxy.ts";
import { connect } from "../../../src/client/mod.ts";
import { lacks } from "../../support/needs.ts";
import { TOUR } from "./tour.mjs";

const PROXIES = [
  { name: "nginx", program: "nginx", prefixes: [NGINX_PREFIX, ""] },
  { name: "haproxy", program: "haproxy", prefixes: [""] },
  { name: "a TCP balancer", program: "haproxy", prefixes: [""] },
] as const;

/** Reads a key through a proxy that compresses, and sends the ETag back in conditions. */
async function compareAndSet(url) {
  const send = async (method, target, headers, body) => {
    const response = await fetch(target, { method, headers, body });
    await response.bytes();
    return response;
  };
  for (const target of [url, `${url}?raw`]) {
    await send("PUT", url, {}, "a cart ".repeat(50));
    const tag = (await send("GET", target, { "accept-encoding": "gzip" })).headers.get("etag");
    assertMatch(tag, /^W\//);
    assertEquals((await send("GET", target, { "if-none-match": tag })).status, 304);
    assertEquals((await send("PUT", url, { "if-match": tag }, "first")).status, 200);
    assertEquals((await send("PUT", url, { "if-match": tag }, "second")).status, 412);
  }
}

for (const { name, program, prefixes } of PROXIES) {
  Deno.test({
    name: `the tour passes through ${name}`,
    ignore: lacks(program),
    fn: async (t) => {
      await using cluster = startHiddenCluster();
      await cluster.ready();
      const nodes = cluster.nodes.map(({ http }) => http);
      await using proxy = await (name === program ? startProxy(name, nodes) : startBalancer(nodes));
      if (name === "nginx") {
        const url = `${proxy.url}${NGINX_PREFIX}/key/cart`;
        await t.step("a compare-and-set follows a compressed read", () => compareAndSet(url));
      }
      const killNode = async () => await cluster.kill(await cluster.leader());
      for (const prefix of prefixes) {
        const urls = new Set();
        await using kv = await connect(proxy.url + prefix, {
          hooks: { onAttempt: ({ url }) => urls.add(url) },
        });
        for (const [title, step] of Object.entries(TOUR)) {
          // The cluster can lose only one node.
          if (step === TOUR.killedNode && prefix !== "") continue;
          await t.step(
            `${title} at ${prefix}/`,
            () => step(kv, `${title}${prefix.length}/`, killNode),
          );
        }
        assertEquals([...urls], [proxy.url + prefix]);
      }
    },
  });
}
