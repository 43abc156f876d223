// Measures what HTTP connections cost a node: the memory of each kind of open connection, and the
// CPU time of a request on a new one. The node's budget for connections relies on these sizes.

import { Buffer } from "node:buffer";
import { cpuMs, TestCluster, type TestNode } from "../../support/cluster.ts";
import { sleep } from "../../support/wait.ts";
import { encodeHttp, encodeKvWatch } from "./client_kinds.ts";
import { Containers, KiB } from "./containers.ts";
import { Crowd } from "./crowd.ts";
import { send } from "./transfers.ts";

const CONTAINER_MIB = 512;
/** Number of clients that warm the node up, and of those that are measured. */
const FIRST_CLIENTS = 500;
const CLIENTS = 1500;
const GROUP_SIZE = 50;
const GROUP_PAUSE_MS = 100;
const SETTLE_MS = 2000;
const ROUNDS = 6;
const WARM_UP_ROUNDS = 2;
const ROUND_REQUESTS = 2000;

const LOCK = Buffer.from(JSON.stringify({ name: "a", ttl: 600, wait: 60 }));
const REQUESTS: Readonly<Record<string, (host: string) => Uint8Array>> = {
  "idle": (host) => encodeHttp("GET /health/live", host),
  "watch of a key": (host) => encodeHttp("GET /watch?key=a", host),
  "watch of a prefix": (host) => encodeHttp("GET /watch?prefix=a", host),
  "watch of Deno KV": encodeKvWatch,
  "lock waiter": (host) => encodeHttp("POST /lock", host, LOCK, "application/json"),
};

const parsePort = ({ http }: TestNode): number => Number(http.split(":")[1]);

/** Returns a row for each kind of open connection. */
export async function measureHttpSizes(checkout?: string): Promise<Record<string, string>[]> {
  const rows = [];
  for (const [connection, encode] of Object.entries(REQUESTS)) {
    using containers = new Containers(CONTAINER_MIB);
    await using cluster = containers.startCluster(1, checkout);
    await cluster.ready();
    const [node] = cluster.nodes;
    using crowd = new Crowd();
    const growBy = async (count: number) => {
      for (let i = 0; i < count; i += GROUP_SIZE) {
        const members = await crowd.join(parsePort(node), GROUP_SIZE) as Deno.Conn[];
        await Promise.all(members.map((member) => send(member, encode(node.http))));
        await sleep(GROUP_PAUSE_MS);
      }
      await sleep(SETTLE_MS);
      return containers.measureAnonymousBytes(node.name);
    };
    const beforeBytes = await growBy(FIRST_CLIENTS);
    const sizeBytes = (await growBy(CLIENTS) - beforeBytes) / CLIENTS;
    rows.push({ connection, KiB: (sizeBytes / KiB).toFixed(1) });
  }
  return rows;
}

/** Returns the node's CPU time for one round of gets, each on a connection of its own. */
async function measureRoundMs(node: TestNode): Promise<number> {
  const startMs = cpuMs(node.process!.pid);
  const request = encodeHttp("GET /key/a", node.http);
  for (let i = 0; i < ROUND_REQUESTS; i += GROUP_SIZE) {
    using crowd = new Crowd();
    const members = await crowd.join(parsePort(node), GROUP_SIZE, request);
    if (members.some((one) => typeof one === "string")) throw new Error("a get has failed");
  }
  return cpuMs(node.process!.pid) - startMs;
}

/** Returns a row for this version, and one for the checkout with which it alternates, if any. */
export async function measureNewConnections(checkout?: string): Promise<Record<string, string>[]> {
  await using stack = new AsyncDisposableStack();
  const sides = [];
  for (const version of checkout ? [undefined, checkout] : [undefined]) {
    const cluster = stack.use(TestCluster.start({ nodes: 1, partitions: 8, checkout: version }));
    await cluster.ready();
    const [node] = cluster.nodes;
    await (await fetch(`http://${node.http}/key/a`, { method: "PUT", body: "v" })).text();
    sides.push({ version, node, totalMs: 0 });
  }
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
    for (const side of sides) {
      const roundMs = await measureRoundMs(side.node);
      if (round >= 0) side.totalMs += roundMs;
    }
  }
  return sides.map(({ version = "this", totalMs }) => ({
    version,
    "get on a new connection, CPU µs": (1000 * totalMs / ROUNDS / ROUND_REQUESTS).toFixed(0),
  }));
}
