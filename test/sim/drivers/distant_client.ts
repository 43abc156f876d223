// Runs a program that uses the SDK and `kv` at a site, behind a narrow link to the clusters.

import type { Io } from "../../../src/cli/io.ts";
import { load } from "../../../src/cli/lazy_modules.ts";
import { runCommandLine } from "../../../src/cli/program.ts";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import { SNAPSHOT_LOG_BYTES, VALUE_SIZE_BYTES_MAX_HARD } from "../../../src/base/limits.ts";
import { connect, type ConnectOptions, type Kv } from "../../../src/client/mod.ts";
import { Cluster } from "../themes/tools/cluster.ts";
import { Machine, Process } from "../themes/tools/machine.ts";
import { banAmbient } from "../world/ambient.ts";
import { Scheduler } from "../world/clock.ts";
import { createSiteFetch } from "../world/fetch.ts";
import { type AccessLink, HOME } from "../world/geography.ts";
import { SimNetwork } from "../world/network.ts";
import { preloadNode } from "../world/preload.ts";
import { SeededRandom } from "../world/random.ts";
import { Trace } from "../world/trace.ts";

const SITE = "site";
const MEGABIT_BYTES = 125_000;
const PROGRAM_MS_MAX = 600_000;

export interface DistantOptions {
  readonly megabits: number;
  readonly roundTripMs: number;
  /** Whether there is a second, empty cluster. */
  readonly hasTarget?: boolean;
}

/** The cost of a step for the site's link. */
export interface Usage<T> {
  readonly result: T;
  readonly downBytes: number;
  readonly upBytes: number;
  /** Share of the step's time in which the busier direction carried data. */
  readonly utilization: number;
  /** Paths of the requests, without probes and those for the cluster map. */
  readonly paths: readonly string[];
}

export interface DistantClient {
  readonly network: SimNetwork;
  readonly link: AccessLink;
  readonly random: SeededRandom;
  readonly source: Cluster;
  readonly target: Cluster | undefined;
  /** The site's `fetch`, for a client that wraps it. */
  readonly fetch: typeof fetch;
  /** Connects from the site. */
  connect(options?: ConnectOptions): Promise<Kv>;
  connectAtHome(cluster?: Cluster): Promise<Kv>;
  /** Runs a command at the site, which must succeed. Presses Ctrl-C at a line that matches. */
  run(args: readonly string[], stop?: RegExp): Promise<void>;
  measure<T>(step: () => Promise<T>): Promise<Usage<T>>;
}

export async function withDistantClient(
  { megabits, roundTripMs, hasTarget }: DistantOptions,
  program: (client: DistantClient) => Promise<void>,
): Promise<void> {
  await Promise.all([preloadNode(), ...Object.values(load).map((one) => one())]);
  const scheduler = new Scheduler();
  const random = new SeededRandom(1);
  const network = new SimNetwork(scheduler, random, { delayMsMean: 0.2 });
  const failures: string[] = [];
  const host = {
    ...{ scheduler, network, random, trace: new Trace(false), syncDelayMsMean: 1 },
    onEnd: (_: unknown, reason: string) => failures.push(reason),
  };
  const config = {
    valueSizeBytesMax: VALUE_SIZE_BYTES_MAX_HARD,
    snapshotLogBytes: SNAPSHOT_LOG_BYTES,
    logSizes: { segmentSizeBytes: 16 << 20, batchSizeBytesMax: 8 << 20 },
  };
  const clusters = (hasTarget ? ["n", "t"] : ["n"]).map((prefix) =>
    new Cluster(host, { prefix, nodes: 3, partitions: 4, gathersLeaders: true, config })
  );
  const [source, target] = clusters;
  const nodes = clusters.flatMap(({ nodes }) => nodes);
  const machine = new Machine({ scheduler, network, nodes, random: random.stream("machine") });
  const wire = { delayMs: (delayMs: number) => delayMs, breaks: () => false };
  const [site, home] = [SITE, HOME].map((name) => new Process(machine, name, wire));
  network.geography.place(site.name, SITE);
  network.geography.setRoundTrip(HOME, SITE, roundTripMs);
  const link = network.geography.limit(SITE, megabits * MEGABIT_BYTES);
  const [fetchAtSite, fetchAtHome] = [site, home].map((from) =>
    createSiteFetch(network, from, nodes)
  );
  const paths: string[] = [];
  const fetch: typeof globalThis.fetch = (url, init) => {
    const { pathname } = new URL(String(url));
    if (pathname !== "/cluster" && pathname !== "/health/live") paths.push(pathname);
    return fetchAtSite(url, init);
  };
  const connectWith = (fetch: typeof fetchAtSite, { urls }: Cluster, options?: ConnectOptions) =>
    connect(urls, { fetch, fetchMayResend: false, ...options });
  const client: DistantClient = {
    ...{ network, link, random, source, target, fetch },
    connect: (options) => connectWith(fetch, source, options),
    connectAtHome: (cluster = source) => connectWith(fetchAtHome, cluster),
    run: (args, stop) => runCommand([...args, "--endpoints", source.urls], stop),
    async measure(step) {
      const [startedMs, down, up] = [scheduler.nowMs, link.down.crossedBytes, link.up.crossedBytes];
      paths.length = 0;
      const result = await step();
      const [downBytes, upBytes] = [link.down.crossedBytes - down, link.up.crossedBytes - up];
      const capacityBytes = (scheduler.nowMs - startedMs) * megabits * MEGABIT_BYTES / 1000;
      const utilization = Math.max(downBytes, upBytes) / capacityBytes;
      return { result, downBytes, upBytes, utilization, paths: [...paths] };
    },
  };
  const restore = banAmbient({ ...machine.globals(), fetch, Blob: BytesBlob });
  try {
    for (const node of nodes) node.start();
    await scheduler.runUntil(
      "the nodes are ready",
      30_000,
      () => clusters.every((c) => c.isReady()),
    );
    // The leaders gather first.
    await scheduler.runFor(5000);
    const running = new Promise<void>((resolve) => site.run(() => resolve(program(client))));
    await scheduler.settle(running, PROGRAM_MS_MAX);
    if (failures.length > 0) throw new Error(`A node has ended: ${failures[0]}`);
  } finally {
    restore();
  }
}

/** Replacement for the `Blob` of a request body, which the simulated `fetch` cannot read. */
function BytesBlob([part]: readonly (string | Uint8Array)[]): Uint8Array {
  return typeof part === "string" ? utf8Bytes(part) : part;
}

async function runCommand(args: readonly string[], stop: RegExp | undefined): Promise<void> {
  let text = "";
  let interrupt = () => {};
  const output: Io["out"] = {
    isTerminal: false,
    columns: () => 100,
    rows: () => 30,
    write: (data) => {
      text += data;
      if (stop?.test(String(data))) setTimeout(() => interrupt());
    },
  };
  const code = await runCommandLine([...args], {
    out: output,
    err: output,
    stdin: () => ReadableStream.from([]),
    stdinIsTerminal: false,
    env: () => undefined,
    onSignal: (signals, callback) => {
      const earlier = interrupt;
      if (signals.includes("SIGINT")) interrupt = () => (earlier(), callback("SIGINT"));
      return () => {};
    },
    onKey: () => undefined,
  });
  if (code !== 0) throw new Error(`kv ${args.join(" ")} exited with ${code}: ${text}`);
}
