// Measures the latency of requests at a read replica that is far from three voters, while a client
// at the voters' site keeps writing.
//
//   deno task bench read-replicas [--away-ms 150] [--reads 5000] [--partitions 8]

import { TestCluster } from "../support/cluster.ts";
import { ProxyLinks } from "../support/link_proxy/proxy_links.ts";
import { freePorts } from "../support/ports.ts";
import { sleep } from "../support/wait.ts";
import { readFlags } from "./support/flags.ts";
import { quantile, timeMs } from "./support/measure.ts";
import { printTable, writeJson } from "./support/report.ts";

const KEYS = 100;
/** Number of calls of each kind that takes a round trip to the voters. */
const REMOTE_CALLS = 10;
const WRITE_INTERVAL_MS = 5;
const flags = readFlags({ "away-ms": 150, reads: 5000, partitions: 8 });
const { "away-ms": awayMs, reads, partitions } = flags;

async function send(http: string, path: string, body?: string): Promise<void> {
  const method = body === undefined ? "GET" : "PUT";
  const response = await fetch(`http://${http}${path}`, { method, body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path} returned ${response.status}: ${text}`);
}

async function measure(request: string, count: number, call: (i: number) => Promise<void>) {
  const times: number[] = [];
  for (let i = 0; i < count; i++) times.push(await timeMs(() => call(i % KEYS)));
  const [p50, p99] = [0.5, 0.99].map((share) => quantile(times, share).toFixed(2));
  return { request, count, "p50 ms": p50, "p99 ms": p99 };
}

await using cluster = TestCluster.start({ nodes: 3, partitions });
await cluster.ready();
const voters = [...cluster.nodes];
const [inbound, ...outbound] = freePorts(1 + voters.length).map((port) => `127.0.0.1:${port}`);
const replica = cluster.join("e1", voters[0], [
  ...["--role", "read-replica", "--advertise-peer", inbound],
  ...["--dial-override", voters.map(({ peer }, i) => `${peer}=${outbound[i]}`).join(",")],
]);
const links = await ProxyLinks.start([
  { from: "voters", to: "e1", listen: inbound, target: replica.peer, framed: false },
  ...voters.map(({ name, peer }, i) => (
    { from: "e1", to: name, listen: outbound[i], target: peer, framed: false }
  )),
], 1);
try {
  await cluster.ready();
  const [core, edge] = [voters[0].http, replica.http];
  await links.set(links.all, { kind: "slow", delayMs: awayMs / 2, jitterMs: 0 });
  for (let i = 0; i < KEYS; i++) await send(core, `/key/k${i}`, "value");
  await sleep(2 * awayMs);
  let isWriting = true;
  const writing = (async () => {
    for (let i = 0; isWriting; i++) {
      await send(core, `/key/k${i % KEYS}`, `value ${i}`);
      await sleep(WRITE_INTERVAL_MS);
    }
  })();
  const stale = "consistency=stale";
  const rows = [
    await measure("edge: stale get", reads, (i) => send(edge, `/key/k${i}?${stale}`)),
    await measure("edge: stale scan of 100", reads / 10, () => send(edge, `/keys?${stale}`)),
    await measure(
      "edge: get, at most 1 s stale",
      reads,
      (i) => send(edge, `/key/k${i}?${stale}&maxStaleness=1000`),
    ),
    await measure("edge: linearizable get", REMOTE_CALLS, (i) => send(edge, `/key/k${i}`)),
    await measure("edge: put", REMOTE_CALLS, (i) => send(edge, `/key/k${i}`, "edge")),
    await measure("core: put", reads / 10, (i) => send(core, `/key/k${i}`, "core")),
  ];
  isWriting = false;
  await writing;
  printTable(rows);
  writeJson("read-replicas", rows);
} finally {
  await links.close();
}
