// Measures the memory of an idle Redis connection and the CPU time of a broadcast, beside Redis.

import { Redis } from "ioredis";
import { sleep } from "../../support/wait.ts";
import { withRedis } from "./capacity.ts";
import { Containers, KiB } from "./containers.ts";
import { Crowd, encodeCommand } from "./crowd.ts";

const CONTAINER_MIB = 256;
const IDLE_CONNECTIONS = 4000;
const SUBSCRIBERS = 1000;
const MESSAGES = 100;
const MESSAGE = "x".repeat(100);
/** Time in which a server returns the memory that it no longer needs. */
const SETTLE_MS = 5000;

/** Returns the CPU time of one message to all subscribers. */
async function measureBroadcastMs(admin: Redis, crowd: Crowd, members: Deno.Conn[]) {
  const readCpuMs = async () =>
    (await admin.info("cpu")).matchAll(/^used_cpu_(?:sys|user):(.*)/gm)
      .reduce((sum, [, seconds]) => sum + 1000 * Number(seconds), 0);
  const startMs = await readCpuMs();
  for (let i = 0; i < MESSAGES; i++) {
    await admin.publish("news", MESSAGE);
    await Promise.all(members.map((one) => crowd.exchange(one, new Uint8Array(), MESSAGE.length)));
  }
  return (await readCpuMs() - startMs) / MESSAGES;
}

async function measure(server: string, port: number, measureBytes: () => number) {
  using crowd = new Crowd();
  const join = async (count: number, ...words: string[]) => {
    const members = await crowd.join(port, count, encodeCommand(...words));
    if (members.some((one) => typeof one === "string")) throw new Error("a client was rejected");
    await sleep(SETTLE_MS);
    return members as Deno.Conn[];
  };
  const subscribers = await join(SUBSCRIBERS, "SUBSCRIBE", "news");
  const admin = new Redis(port, "127.0.0.1");
  await measureBroadcastMs(admin, crowd, subscribers); // The first round warms the code up.
  const broadcastMs = await measureBroadcastMs(admin, crowd, subscribers);
  admin.disconnect();
  const beforeBytes = measureBytes();
  await join(IDLE_CONNECTIONS, "GET", "absent");
  return {
    server,
    "idle connection, KiB": ((measureBytes() - beforeBytes) / IDLE_CONNECTIONS / KiB).toFixed(1),
    "message to 1,000, CPU ms": broadcastMs.toFixed(1),
  };
}

/** Returns a row of figures for a node of the checkout, and one for Redis. */
export async function measureConnections(checkout?: string): Promise<Record<string, string>[]> {
  using containers = new Containers(CONTAINER_MIB);
  await using cluster = containers.startCluster(1, checkout);
  await cluster.ready();
  const [{ name, redis }] = cluster.nodes;
  return [
    await measure("Pontoon", redis.plain, () => containers.measureAnonymousBytes(name)),
    await withRedis(
      containers,
      (port) => measure("Redis", port, () => containers.measureAnonymousBytes("redis")),
    ),
  ];
}
