// The scene of the table in `clients_test.ts`: a simulated cluster with one victim, which is the
// node that every client prefers, and one process that runs all clients.

import { assertEquals } from "@std/assert";
import { load } from "../../../../src/cli/lazy_modules.ts";
import { connect, type Kv } from "../../../../src/client/mod.ts";
import { banAmbient } from "../../world/ambient.ts";
import { createCluster, type IdleCluster, ignoringProcessExit } from "../../idle_cluster.ts";
import { preloadNode } from "../../world/preload.ts";
import { SeededRandom } from "../../world/random.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { Cluster } from "../../themes/tools/cluster.ts";
import { Machine, Process } from "../../themes/tools/machine.ts";
import { Trace } from "../../world/trace.ts";

/** Extra delay of an HTTP request to any node but the victim. */
const DETOUR_MS = 20;

export interface Setting {
  readonly fault: "killed" | "hung" | "cut off";
  /** The victim leads all partitions, or none. */
  readonly victim: "leader" | "follower" | "read replica";
}

export interface Scene extends Setting {
  readonly cluster: IdleCluster;
  /** The clients' process. Its `network` reaches the Redis ports, `NAME:90` and `NAME:91`. */
  readonly process: Process;
  readonly machine: Machine;
  /** The names of all nodes, starting with the victim's. */
  readonly names: readonly string[];
  /** Their HTTP addresses. */
  readonly urls: readonly string[];
  /** A client that never reaches the victim. */
  readonly other: Kv;
  /** The address of a second cluster, which stays healthy. */
  readonly targetUrl: string;
}

/** A kind of client. */
export interface Row {
  readonly name: string;
  /** Returns false for a setting in which the product can do nothing for this client. */
  applies?(setting: Setting): boolean;
  /**
   * Starts the client on the healthy cluster. The returned function runs right after the fault. It
   * resolves once the client works through another node, or has an error that says what to do.
   */
  start(scene: Scene): Promise<() => Promise<unknown>>;
}

/** Polls until `condition` holds. The table limits the time. */
export async function until(condition: () => unknown): Promise<void> {
  while (!await condition()) await sleep(50);
}

/**
 * Acts as a load balancer for a client that knows one address. Resolves with the index of a ready
 * node, once the victim has failed its health check.
 */
export async function awaitFailover({ urls }: Scene): Promise<number> {
  const isReady = (url: string) =>
    Promise.race([fetch(`${url}/health/ready`).then(({ ok }) => ok, () => false), sleep(1000)]);
  await until(async () => !await isReady(urls[0]));
  for (let i = 0;; i = (i + 1) % (urls.length - 1), await sleep(50)) {
    if (await isReady(urls[i + 1])) return i + 1;
  }
}

/** Runs `program` in virtual time. Calling `strike` injects the fault. */
export async function withScene(
  setting: Setting,
  program: (scene: Scene, strike: () => void) => Promise<void>,
): Promise<void> {
  await preloadNode();
  await Promise.all(Object.values(load).map((one) => one()));
  const cluster = createCluster({ nodes: 3, partitions: 3, redis: true, checksInvariants: true });
  const { scheduler, network } = cluster;
  const random = new SeededRandom(2);
  const host = { scheduler, network, random, trace: new Trace(false), syncDelayMsMean: 1 };
  const config = { valueSizeBytesMax: 1024 * 1024, snapshotLogBytes: 1024 * 1024 };
  const target = new Cluster(
    { ...host, onEnd() {} },
    { prefix: "m", nodes: 1, partitions: 1, config },
  );
  const nodes = [...cluster.nodes, ...target.nodes];
  const machine = new Machine({ scheduler, network, random, nodes });
  const process = new Process(machine, "clients", { delayMs: (ms) => ms, breaks: () => false });
  let victim: SimNode;
  const isVictim = (url: string) => new URL(url).hostname === victim.name;
  const fetch = async (url: string, init?: RequestInit) => {
    if (!isVictim(url)) await sleep(DETOUR_MS);
    return await process.fetch(url, init);
  };
  const restore = banAmbient({ ...machine.globals(), fetch });
  try {
    await ignoringProcessExit(async () => {
      cluster.start();
      scheduler.schedule(0, () => target.nodes[0].start());
      await cluster.settle();
      victim = await chooseVictim(cluster, setting);
      if (!nodes.includes(victim)) nodes.push(victim);
      const others = cluster.nodes.filter((node) => node !== victim).map(({ name }) => name);
      const names = [victim.name, ...others];
      const urls = names.map((name) => `http://${name}:80`);
      const strike = () => {
        if (setting.fault === "killed") victim.crash();
        else if (setting.fault === "hung") victim.process!.incarnation.pause();
        else network.partition([victim.name], others);
      };
      const run = async () => {
        const other = await connect(urls.slice(1), {
          fetchMayResend: false,
          fetch: (url, init) =>
            isVictim(String(url))
              ? Promise.reject(new TypeError("client error (Connect): connection refused"))
              : process.fetch(String(url), init),
          attemptTimeoutMs: 500,
        });
        const scene = { ...setting, cluster, process, machine, names, urls, other };
        await program({ ...scene, targetUrl: target.urls }, strike);
      };
      let ended: Promise<void> | undefined;
      process.run(() => {
        const running = run();
        Promise.allSettled([running]).then(() => void (ended = running));
      });
      await cluster.until("the program has ended", 120_000, () => ended !== undefined);
      await ended;
      assertEquals(cluster.failures, []);
    });
  } finally {
    restore();
  }
}

async function chooseVictim(cluster: IdleCluster, { victim }: Setting): Promise<SimNode> {
  if (victim === "read replica") {
    const replica = cluster.join("e0", "read-replica");
    await cluster.settle();
    return replica;
  }
  await cluster.post(cluster.nodes[0], "/cluster/leaders", { placement: "gathered" });
  const leads = ({ name }: SimNode) => cluster.leaderCounts()[name] > 0;
  await cluster.until("the leaders gather", 60_000, () => cluster.nodes.filter(leads).length === 1);
  return cluster.nodes.find((node) => leads(node) === (victim === "leader"))!;
}
