// Runs a program that uses the SDK against a simulated cluster, in virtual time.

import { assertEquals } from "@std/assert";
import { connect, type ConnectOptions, type Kv } from "../../../src/client/mod.ts";
import { banAmbient } from "../world/ambient.ts";
import { createSiteFetch } from "../world/fetch.ts";
import { preloadNode } from "../world/preload.ts";
import { simulatedFetch, simulatedGlobals } from "../world/runtime.ts";
import { Incarnation } from "../world/clock.ts";
import { createCluster, type IdleCluster, type IdleOptions } from "../idle_cluster.ts";
import { SeededRandom } from "../world/random.ts";

const PROGRAM_MS_MAX = 120_000;

export interface SdkCluster {
  readonly cluster: IdleCluster;
  /** The simulated `fetch`, for a client that wraps it. */
  readonly fetch: typeof fetch;
  connect(options?: ConnectOptions, urls?: string[]): Promise<Kv>;
  /** Returns a `fetch` for a new client process at a site. */
  createFetchAt(site: string): typeof fetch;
}

export function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}

/** Repeats `step` until the result is disposed, which throws the first failure. */
export function repeat(step: () => Promise<unknown>): AsyncDisposable {
  let isOver = false;
  const loop = (async () => {
    while (!isOver) await step();
  })();
  loop.catch(() => {});
  return { [Symbol.asyncDispose]: () => (isOver = true, loop) };
}

export async function withSdkCluster(
  options: IdleOptions,
  program: (context: SdkCluster) => Promise<void>,
  programMsMax: number = PROGRAM_MS_MAX,
): Promise<void> {
  await preloadNode();
  const cluster = createCluster(options);
  const { scheduler, nodes } = cluster;
  const clients = new Incarnation(scheduler, "clients");
  const schedule = (delayMs: number, callback: () => void) => clients.schedule(delayMs, callback);
  const random = new SeededRandom(options.seed ?? 1);
  const fetch = simulatedFetch(schedule, random.stream("fetch"), nodes, () => 0);
  let siteClientCount = 0;
  const createFetchAt = (site: string) => {
    const process = new Incarnation(scheduler, `client ${++siteClientCount} at ${site}`);
    cluster.network.geography.place(process.name, site);
    return createSiteFetch(cluster.network, process, nodes);
  };
  const urls = nodes.map(({ name }) => `http://${name}:80`);
  const restore = banAmbient(simulatedGlobals(scheduler, schedule, random.stream("globals")));
  try {
    cluster.start();
    await cluster.settle();
    let ended: Promise<void> | undefined;
    clients.run(() => {
      const running = program({
        cluster,
        fetch,
        createFetchAt,
        connect: (more, own = urls) => connect(own, { fetch, fetchMayResend: false, ...more }),
      });
      Promise.allSettled([running]).then(() => void (ended = running));
    });
    await cluster.until("the program has ended", programMsMax, () => ended !== undefined);
    await ended;
    assertEquals(cluster.failures, []);
  } finally {
    restore();
  }
}
