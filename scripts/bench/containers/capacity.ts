// Measures how many bytes of values one server holds in a container: first until it rejects writes,
// and then as a cache that is written to without a pause.

import { MEMORY_SHARE_DEFAULT } from "../../../src/base/limits.ts";
import { freePorts } from "../../support/ports.ts";
import { sleep } from "../../support/wait.ts";
import { Background } from "../support/programs.ts";
import type { Containers } from "./containers.ts";
import { Writer } from "./writer.ts";

/** Number of samples of a cache's size, which are taken while it turns over once. */
const SAMPLES = 16;

export interface Capacity {
  readonly durableBytes: number;
  /** The mean and the lowest size of the cache. */
  readonly cacheBytes: number;
  readonly cacheBytesMin: number;
  /** Number of writes that the cache rejected for lack of memory. */
  readonly cacheErrors: number;
}

async function measure(port: number, valueBytes: number): Promise<Capacity> {
  using writer = new Writer(port, valueBytes);
  await writer.write(Infinity);
  const durableBytes = await writer.measureStoredBytes();
  await writer.declareCache();
  await sleep(1000);
  const { rejectedCount } = writer;
  await writer.write(durableBytes / 2);
  const sizesBytes: number[] = [];
  while (sizesBytes.length < SAMPLES) {
    await writer.write(durableBytes / SAMPLES);
    sizesBytes.push(await writer.measureStoredBytes());
  }
  return {
    durableBytes,
    cacheBytes: sizesBytes.reduce((a, b) => a + b) / SAMPLES,
    cacheBytesMin: Math.min(...sizesBytes),
    cacheErrors: writer.rejectedCount - rejectedCount,
  };
}

export async function measurePontoon(
  containers: Containers,
  valueBytes: number,
  checkout?: string,
): Promise<Capacity> {
  await using cluster = containers.startCluster(1, checkout);
  await cluster.ready();
  return await measure(cluster.nodes[0].redis.plain, valueBytes);
}

export function measureRedis(containers: Containers, valueBytes: number): Promise<Capacity> {
  return withRedis(containers, (port) => measure(port, valueBytes));
}

/** Runs Redis. It has no default limit, so it gets a node's. It stores nothing on disk. */
export async function withRedis<Result>(
  containers: Containers,
  use: (port: number) => Promise<Result>,
): Promise<Result> {
  const [port] = freePorts(1);
  const [program, ...wrapper] = containers.wrap("redis");
  const limitBytes = Math.floor(MEMORY_SHARE_DEFAULT * containers.sizeBytes);
  await using _server = new Background(program, [
    ...[...wrapper, "redis-server", "--port", String(port), "--bind", "127.0.0.1", "--save", ""],
    ...["--maxmemory", String(limitBytes)],
  ]);
  await sleep(500);
  return await use(port);
}
