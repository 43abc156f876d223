// A real read replica behind the link proxy, at 40 ms and 10 Mbit/s.

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { ProxyLinks } from "../../scripts/support/link_proxy/proxy_links.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";

const WAIT_MS_MAX = 90_000;
const KIB = 1024;
/** Small values, and one that takes longer to cross than a silent link may last. */
const SIZES = [...Array(192).fill(16 * KIB), 2048 * KIB];

async function send({ http }, path, body) {
  const response = await fetch(`http://${http}${path}`, body && { method: "PUT", body });
  return { status: response.status, bytes: await response.bytes() };
}

Deno.test("an import crosses a narrow link once, while the site's own writes succeed", async () => {
  await using cluster = TestCluster.start({ nodes: 1, partitions: 4 });
  await cluster.ready(WAIT_MS_MAX);
  const [home] = cluster.nodes;
  const [inbound, outbound] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  const site = cluster.join("e1", home, [
    ...["--role", "read-replica", "--advertise-peer", inbound],
    ...["--dial-override", `${home.peer}=${outbound}`],
  ]);
  const down = { from: "home", to: "site", listen: inbound, target: site.peer, framed: false };
  const up = { from: "site", to: "home", listen: outbound, target: home.peer, framed: false };
  await using stack = new AsyncDisposableStack();
  const links = stack.adopt(await ProxyLinks.start([down, up], 1), (proxy) => proxy.close());
  await links.set(links.all, { kind: "slow", delayMs: 20, jitterMs: 0, bytesPerSecond: 1.25e6 });
  await cluster.ready(WAIT_MS_MAX);

  const before = await links.counters([down]);
  const values = SIZES.map((sizeBytes) => new Uint8Array(randomBytes(sizeBytes)));
  for (const [i, value] of values.entries()) {
    assertEquals((await send(home, `/key/item/${i}`, value)).status, 201);
  }
  const hasAll = async () => {
    assert((await send(site, "/key/visits", "v")).status < 300);
    const { bytes } = await send(site, "/keys?prefix=item/&countOnly=true&consistency=stale");
    return JSON.parse(new TextDecoder().decode(bytes)).count === values.length;
  };
  await until("the site has every value", WAIT_MS_MAX, hasAll);
  const { forwardedBytes } = await links.counters([down]);
  const copies = (forwardedBytes - before.forwardedBytes) / SIZES.reduce((a, b) => a + b);
  assert(copies < 1.3, `${copies} copies have crossed`);
  for (const i of [0, values.length - 1]) {
    assert(
      Buffer.from(values[i]).equals(
        (await send(site, `/key/item/${i}?raw&consistency=stale`)).bytes,
      ),
    );
  }
});
