// Runs the SDK's tour through nginx and HAProxy with their default settings.

import { assertEquals } from "@std/assert";
import {
  NGINX_PREFIX,
  startHiddenCluster,
  startProxy,
} from "../../../scripts/support/reverse_proxy.ts";
import { connect } from "../../../src/client/mod.ts";
import { lacks } from "../../support/needs.ts";
import { TOUR } from "./tour.mjs";

for (const [name, prefixes] of [["nginx", [NGINX_PREFIX, ""]], ["haproxy", [""]]] as const) {
  Deno.test({
    name: `the tour passes through ${name}`,
    ignore: lacks(name),
    fn: async (t) => {
      await using cluster = startHiddenCluster();
      await cluster.ready();
      await using proxy = await startProxy(name, cluster.nodes.map(({ http }) => http));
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
