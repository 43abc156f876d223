// Replaces the machines of a three-node cluster under load, with no operator's command. As in an
// autoscaling group, the oldest machine is destroyed and a successor joins under a new name. Some
// successors are destroyed too, before `--dead-after`. The run fails if a partition or an
// acknowledged write is lost, or if the cluster does not tolerate a failure in the end.
//
//   deno task bench autoscale [--replacements 10]
//   deno task bench autoscale --replacements 2 --upgrade-from CHECKOUT
//
// With `--upgrade-from`, the replacements happen on that version, and the nodes are then upgraded.
// No successor is destroyed then, because older versions do not survive that.

import { parseArgs } from "node:util";
import type { ToleranceView } from "../../src/base/views/tolerance_view.ts";
import { connect, type Kv } from "../../src/client/mod.ts";
import { clusterView, TestCluster, type TestNode } from "../support/cluster.ts";
import { sleep, until } from "../support/wait.ts";
import { printTable, writeJson } from "./support/report.ts";

const PARTITIONS = 8;
const WRITERS = 4;
const WRITE_PAUSE_MS = 20;
/** `--dead-after`, within which a successor can start even on a busy machine. */
const DEAD_AFTER_MS = 15_000;
/** Time for which a doomed successor is a member, in which balancing could start three moves. */
const DOOMED_LIFE_MS = 5000;
const TIMEOUT_MS = 120_000;

const { values: options } = parseArgs({
  options: { replacements: { type: "string", default: "10" }, "upgrade-from": { type: "string" } },
});

/** Writes new keys, so that no later write can hide the loss of an earlier one. */
class Load {
  readonly acknowledged: string[] = [];
  failed = 0;
  readonly #writers: Promise<void>[];
  #isStopped = false;

  constructor(kv: Kv) {
    this.#writers = Array.from({ length: WRITERS }, (_, writer) => this.#write(kv, writer));
  }

  async #write(kv: Kv, writer: number): Promise<void> {
    for (let count = 0; !this.#isStopped; count++) {
      const key = `key/${writer}/${count}`;
      await kv.set(key, count).then(() => this.acknowledged.push(key), () => this.failed++);
      await sleep(WRITE_PAUSE_MS);
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }
}

function listRunning({ nodes }: TestCluster): TestNode[] {
  return nodes.filter(({ process }) => process !== undefined);
}

/** Returns the number of node failures that the cluster tolerates, or -1 without a response. */
async function fetchTolerated(cluster: TestCluster): Promise<number> {
  try {
    const url = `http://${listRunning(cluster)[0].http}/cluster/status`;
    const response = await fetch(url, { signal: AbortSignal.timeout(5000) });
    return (await response.json() as ToleranceView).tolerates.node.failures;
  } catch {
    return -1;
  }
}

async function waitForTolerance(cluster: TestCluster): Promise<void> {
  const isTolerant = async () => await fetchTolerated(cluster) >= 1;
  await until("the cluster tolerates a failure", TIMEOUT_MS, isTolerant);
}

async function destroy(cluster: TestCluster, node: TestNode): Promise<void> {
  await cluster.kill(node);
  Deno.removeSync(node.dataDir, { recursive: true });
}

async function launch(cluster: TestCluster, seed: TestNode): Promise<TestNode> {
  const node = cluster.join(`n${cluster.nodes.length + 1}`, seed);
  await cluster.ready();
  return node;
}

/** What happens between the loss of a machine and the start of its lasting successor. */
type Interlude = "nothing" | "doomed-successor" | "dead-after";

/**
 * Replaces the oldest machine, and waits until its data replicas have been rebuilt. Returns whether
 * the successor joined, or the doomed successor was destroyed, before that machine could be declared
 * dead.
 */
async function replaceOldest(cluster: TestCluster, interlude: Interlude): Promise<boolean> {
  const [lost, seed] = listRunning(cluster);
  await destroy(cluster, lost);
  const lostMs = performance.now();
  if (interlude === "dead-after") await sleep(1.2 * DEAD_AFTER_MS);
  const first = await launch(cluster, seed);
  const isDoomed = interlude === "doomed-successor";
  if (isDoomed) await sleep(DOOMED_LIFE_MS).then(() => destroy(cluster, first));
  const wasEarly = performance.now() - lostMs < DEAD_AFTER_MS;
  if (isDoomed) {
    const isWhole = async () => await fetchTolerated(cluster) >= 0;
    await until(`no partition is lost with ${first.name}`, DEAD_AFTER_MS, isWhole);
    await launch(cluster, seed);
  }
  await until(`the replicas of ${lost.name} are rebuilt`, TIMEOUT_MS, async () => {
    const view = await clusterView(seed.http);
    const running = listRunning(cluster).map(({ name }) => name);
    return view?.moves.length === 0 &&
      view.members.every(({ name, replicas }) => replicas === 0 || running.includes(name));
  });
  return wasEarly;
}

/** Restarts each node with this checkout. */
async function upgrade(cluster: TestCluster): Promise<void> {
  for (const node of listRunning(cluster)) {
    const seed = listRunning(cluster).find((other) => other !== node)!;
    cluster.signal(node, "SIGTERM");
    await node.process!.status;
    delete node.checkout;
    cluster.spawn(node, ["--join", seed.peer]);
    await cluster.ready();
  }
}

async function measure(replacements: number, checkout: string | undefined) {
  const flags = ["--dead-after-ms", String(DEAD_AFTER_MS)];
  await using cluster = TestCluster.start({
    nodes: 3,
    partitions: PARTITIONS,
    flags,
    ...checkout === undefined ? {} : { checkout },
  });
  await cluster.ready();
  await using kv = await connect(cluster.nodes.map(({ http }) => http));
  const load = new Load(kv);
  const interludes: Interlude[] = [
    checkout === undefined ? "doomed-successor" : "nothing",
    "nothing",
    "dead-after",
  ];
  let [earlyCount, doomedCount] = [0, 0];
  let toleratedBefore: number | undefined;
  try {
    for (let i = 0; i < replacements; i++) {
      await waitForTolerance(cluster);
      const interlude = interludes[i % interludes.length];
      if (!await replaceOldest(cluster, interlude)) continue;
      earlyCount++;
      if (interlude === "doomed-successor") doomedCount++;
    }
    if (checkout !== undefined) {
      await sleep(2 * DEAD_AFTER_MS);
      toleratedBefore = await fetchTolerated(cluster);
      await upgrade(cluster);
    }
    await waitForTolerance(cluster);
  } finally {
    await load.stop();
  }
  // The last loss proves the tolerance.
  await cluster.kill(listRunning(cluster)[0]);
  const missing = new Set(load.acknowledged);
  for await (const { key } of kv.list({ prefix: "key/" })) missing.delete(String(key));
  return {
    replacements,
    "before --dead-after": earlyCount,
    ...toleratedBefore === undefined ? {} : { "tolerated before the upgrade": toleratedBefore },
    writes: load.acknowledged.length,
    "failed writes": load.failed,
    "writes lost": missing.size,
    "successors destroyed in time": doomedCount,
  };
}

const row = await measure(Number(options.replacements), options["upgrade-from"]);
printTable([row]);
writeJson("autoscale", [row]);
if (row["writes lost"] > 0) Deno.exit(1);
