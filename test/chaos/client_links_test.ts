// Tests the faults between a workload and its nodes, on a real proxy and fake servers.

import { assert, assertEquals } from "@std/assert";
import { once } from "node:events";
import { createServer } from "node:net";
import { checkClientBypass } from "../../chaos/check/client_bypass.ts";
import { measureImpact } from "../../chaos/check/service_history.ts";
import { CLIENTS_LOST_REPLIES } from "../../chaos/nemeses/client_links.ts";
import {
  findEndpoint,
  loopbackLayout,
  withClientLinks,
} from "../../chaos/systems/network_layout.ts";
import { HostProcess } from "../../chaos/workloads/module/host_process.ts";
import { ProxyLinks } from "../../scripts/support/link_proxy/proxy_links.ts";
import { until } from "../../scripts/support/wait.ts";

/** Each kind dials the node's own address, as a library does that has learnt it from a sentinel. */
const WORKLOAD = `
import { connect } from "node:net";
const REQUEST = "GET / HTTP/1.1\\r\\nHost: a\\r\\n\\r\\n";
const ask = (socket) =>
  new Promise((done) => socket.on("data", () => done(true)).on("error", () => done(false)).write(REQUEST));
const KINDS = {
  options: (port) => ask(connect({ host: "127.0.0.1", port })),
  positional: (port) => ask(connect(port, "localhost")),
  fetch: (port) => fetch("http://127.0.0.1:" + port).then(() => true, () => false),
  async deno(port) {
    const connection = await Deno.connect({ hostname: "127.0.0.1", port });
    await connection.write(new TextEncoder().encode(REQUEST));
    return connection.read(new Uint8Array(9)).then((count) => count > 0, () => false);
  },
};
export default {
  kinds: Object.keys(KINDS), check: () => [], *generate() {},
  perform: ({ f, port }) => KINDS[f](port),
};`;
const KINDS = ["options", "positional", "fetch", "deno"];
/** It is sent with one write, so that the proxy drops it whole or not at all. */
const REPLY = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 1\r\n\r\nx";
/** Chance alone lets no connection get that many replies. */
const ATTEMPTS_MAX = 100;

Deno.test("a reply is lost at any port or announced address, and never between nodes", async () => {
  const dir = Deno.makeTempDirSync();
  Deno.writeTextFileSync(`${dir}/mine.js`, WORKLOAD);
  const layout = withClientLinks(
    loopbackLayout(["n1"], dir, { directPorts: ["redis"], proxied: false }),
  );
  const [place] = layout.locations;
  const port = place.ports.redis;
  const server = createServer((socket) =>
    socket.on("error", () => {}).once("data", () => socket.end(REPLY))
  );
  await once(server.listen(port, "127.0.0.1"), "listening");
  const clientLinks = await ProxyLinks.start(layout.links, 1);
  const host = new HostProcess("mine.js", dir);
  const inputs = [
    ...KINDS.map((f) => ({ f, port })),
    { f: "deno", port: findEndpoint(place).ports.redis },
  ];
  const perform = async (input) =>
    (await host.ask("perform", { name: "n1", address: place.clientHttp, input })).outcome.output;
  const performAll = () => Promise.all(inputs.map(perform));
  const performUntilLost = async (input) => {
    for (let i = 0; i < ATTEMPTS_MAX; i++) if (!await perform(input)) return false;
    return true;
  };
  try {
    await host.ask("import", { keys: 1, seed: 1, routes: layout.clientRoutes });
    assertEquals(await performAll(), inputs.map(() => true));
    let disturbed = 0;
    const fault = await CLIENTS_LOST_REPLIES.inject({
      system: { nodes: [{ name: "n1" }], clientLinks },
      measureImpact: () => ({ disturbed }),
    });
    const pending = Promise.all(inputs.map(performUntilLost));
    assertEquals(await (await fetch(`http://127.0.0.1:${port}`)).text(), "x");
    await until("every reply is dropped", 20_000, async () => {
      const { swallowedBytes } = await clientLinks.counters(layout.links);
      return swallowedBytes >= inputs.length * REPLY.length;
    });
    assertEquals((await fault.verify()).bit, false);
    disturbed = 1;
    assertEquals((await fault.verify()).bit, true);
    await fault.heal();
    assertEquals((await pending).includes(true), false);
  } finally {
    await host.stop();
    await clientLinks.close();
    await once(server.close(), "close");
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("only a call that fails or waits during a fault is evidence of it", () => {
  const count = (call) => measureImpact([{ attempts: 1, ...call }], 1000, 2000, 250).disturbed;
  const [ok, lost] = [{ type: "ok" }, { type: "info", error: "reset" }];
  for (
    const [expected, call] of [
      [0, { atMs: 1100, doneMs: 1110, outcome: ok }],
      [0, { atMs: 0, doneMs: 1100, outcome: ok }],
      [0, { atMs: 0, doneMs: 900, outcome: lost }],
      [0, { atMs: 1100, doneMs: 1110, outcome: { type: "fail", error: "conflict: held" } }],
      [0, { atMs: 1990 }],
      [1, { atMs: 1100 }],
      [1, { atMs: 1100, doneMs: 1110, outcome: lost }],
      [1, { atMs: 1100, doneMs: 1400, outcome: ok }],
    ]
  ) assertEquals(count(call), expected, JSON.stringify(call));
});

Deno.test("any call on a connection can be the first to lose its reply", async () => {
  const dir = Deno.makeTempDirSync();
  const layout = withClientLinks(
    loopbackLayout(["n1"], dir, { directPorts: ["db"], proxied: false }),
  );
  const [place] = layout.locations;
  const server = Deno.listen({ hostname: "127.0.0.1", port: place.ports.db });
  const served = (async () => {
    for await (const peer of server) peer.readable.pipeTo(peer.writable).catch(() => {});
  })();
  const clientLinks = await ProxyLinks.start(layout.links, 1);
  const countReplies = async () => {
    using socket = await Deno.connect({
      hostname: "127.0.0.1",
      port: findEndpoint(place).ports.db,
    });
    for (let count = 0;; count++) {
      await socket.write(new Uint8Array(1));
      if (!await socket.read(new Uint8Array(1)).catch(() => null)) return count;
    }
  };
  try {
    const fault = await CLIENTS_LOST_REPLIES.inject({
      system: { nodes: [{ name: "n1" }], clientLinks },
    });
    const pending = Promise.all(Array.from({ length: 200 }, countReplies));
    await until("every connection has lost a reply", 60_000, async () => {
      return (await clientLinks.counters(layout.links)).swallowedBytes === 200;
    });
    await fault.heal();
    const counts = await pending;
    for (const count of [0, 1, 2, 3]) assert(counts.includes(count), `${counts}`);
  } finally {
    server.close();
    await served;
    await clientLinks.close();
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("writes that keep succeeding without the proxy keep a run from holding", () => {
  const describe = (isRead, count, carriedBytes, stuck = 0) => {
    const served = { isRead, atMs: 1100, doneMs: 1110, attempts: 1, outcome: { type: "ok" } };
    const calls = [
      ...Array(count).fill(served),
      ...Array(stuck).fill({ isRead: false, atMs: 1100 }),
    ];
    const { writes } = measureImpact(calls, 1000, 2000, 250);
    return { writes: { ...writes, carriedBytes, dropsReplies: true } };
  };
  const isBypass = (...faults) => checkClientBypass(faults).length > 0;
  const slowStart = describe(false, 0, 90, 10);
  assert(isBypass(slowStart, describe(false, 30, 0)));
  // Heartbeats go through the proxy, but no write does.
  assert(isBypass(slowStart, describe(false, 30, 90), describe(false, 30, 90)));
  assert(!isBypass(slowStart, describe(true, 500, 0)));
  assert(!isBypass(describe(false, 500, 9000, 3), describe(false, 5, 90)));
});
