// Runs the most memory-intensive loads in sequence on one cluster. The cluster is full of durable
// data at first. It then becomes a cache, which stays at its limit and still accepts every write.
// The loads are fast and slow clients with 8 MiB values, an export during a backup, a catch-up and
// restarts.

import type { TestCluster } from "../../support/cluster.ts";
import { sleep } from "../../support/wait.ts";
import { runKv } from "../support/kv_command.ts";
import { type Containers, KiB, MiB } from "./containers.ts";
import { download, type Outcome, scan, type Transfer, upload } from "./transfers.ts";
import { Writer } from "./writer.ts";

const CLIENTS = 64;
/** A slow client needs four seconds for a value. */
const SLOW_BYTES_PER_SECOND = 2 * MiB;
/** Time after which the clients give up. */
const TRANSFERS_MS_MAX = 60_000;
/** Numbers of fast and of slow transfers after whose end the other clients disconnect. */
const FAST_TRANSFERS = 24;
const SLOW_TRANSFERS = 3;
const SAMPLE_INTERVAL_MS = 20;

export interface SceneResult {
  readonly scene: string;
  /** Highest sample of any node's anonymous memory. */
  readonly peakBytes: number;
  readonly outcome: string;
  readonly failure: string | undefined;
}

interface Stage {
  readonly cluster: TestCluster;
  readonly writer: Writer;
  readonly containerBytes: number;
}

/** A load. It returns what it achieved, and throws if that is too little. */
type Scene = (stage: Stage) => Promise<string>;

/** Lets all clients start a transfer, at any node, half of them over HTTP. Counts their outcomes. */
async function transferAll(
  { cluster }: Stage,
  transfer: (transfer: Transfer) => Promise<Outcome>,
  bytesPerSecond: number,
  keys: number,
): Promise<Map<Outcome, number>> {
  const enough = new AbortController();
  const signal = AbortSignal.any([enough.signal, AbortSignal.timeout(TRANSFERS_MS_MAX)]);
  let left = bytesPerSecond === Infinity ? FAST_TRANSFERS : SLOW_TRANSFERS;
  const results = await Promise.all(Array.from({ length: CLIENTS }, async (_, i) => {
    const protocol = i % 2 === 0 ? "http" : "redis";
    const key = `large${i % keys}`;
    const outcome = await transfer({
      node: cluster.nodes[i % cluster.nodes.length],
      protocol,
      key,
      bytesPerSecond,
      signal,
    });
    if (--left === 0) enough.abort();
    return outcome;
  }));
  const counts = new Map<Outcome, number>();
  for (const outcome of results) counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  counts.delete("aborted");
  return counts;
}

/** Describes the outcomes. Throws if there is none, or one that is not `expected`. */
function describeTransfers(counts: ReadonlyMap<Outcome, number>, expected = /^ok$/): string {
  const text = Array.from(counts, ([outcome, count]) => `${count} × ${outcome}`).join(", ");
  if (counts.size === 0) throw new Error("no transfer ended");
  if (!counts.keys().every((outcome) => expected.test(outcome))) throw new Error(text);
  return text;
}

function uploadAll(bytesPerSecond: number): Scene {
  return async (stage) => describeTransfers(await transferAll(stage, upload, bytesPerSecond, 3));
}

/** Stores the largest value under each key. */
async function storeLarge({ cluster }: Stage, ...keys: string[]): Promise<void> {
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, AbortSignal.timeout(TRANSFERS_MS_MAX)]);
  for (const key of keys) {
    await upload({
      node: cluster.nodes[0],
      protocol: "redis",
      key,
      bytesPerSecond: Infinity,
      signal,
    });
  }
  done.abort();
}

function downloadAll(bytesPerSecond: number): Scene {
  return async (stage) => {
    await storeLarge(stage, "large0");
    return describeTransfers(await transferAll(stage, download, bytesPerSecond, 1));
  };
}

async function scanAll(stage: Stage): Promise<string> {
  await storeLarge(stage, "large0", "large0a", "large0b");
  return describeTransfers(await transferAll(stage, scan, Infinity, 1));
}

/** Resolves with the error of each tool that fails. */
async function exportAndBackUp({ cluster: { dir, nodes } }: Stage): Promise<string[]> {
  const folder = Deno.makeTempDirSync({ dir });
  const endpoint = ["-e", nodes[0].http];
  const results = await Promise.allSettled([
    runKv("export", `${folder}/keys.ndjson`, ...endpoint),
    runKv("backup", `${folder}/backup.kvb`, ...endpoint),
  ]);
  Deno.removeSync(folder, { recursive: true });
  return results.flatMap((result) => result.status === "rejected" ? [result.reason.message] : []);
}

async function restart({ cluster }: Stage): Promise<string> {
  await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
  for (const node of cluster.nodes) cluster.spawn(node);
  await cluster.ready();
  return "ready";
}

const DURABLE_SCENES: Readonly<Record<string, Scene>> = {
  "full: fast uploads": async (stage) =>
    describeTransfers(await transferAll(stage, upload, Infinity, 3), /^ok$|^-OOM| 503 /),
  "full: export and backup": async (stage) => {
    const [error] = await exportAndBackUp(stage);
    if (error !== undefined) throw new Error(error);
    return "both finished";
  },
  "full: restart": restart,
};

const CACHE_SCENES: Readonly<Record<string, Scene>> = {
  "cache: fast uploads": uploadAll(Infinity),
  "cache: slow uploads": uploadAll(SLOW_BYTES_PER_SECOND),
  "cache: fast downloads": downloadAll(Infinity),
  "cache: slow downloads": downloadAll(SLOW_BYTES_PER_SECOND),
  "cache: scans": scanAll,
  // The cache turns over faster than the tools read it, so they may lose their snapshots.
  "cache: export and backup under writes": async (stage) => {
    const [errors] = await Promise.all([
      exportAndBackUp(stage),
      stage.writer.write(stage.containerBytes),
    ]);
    return `${2 - errors.length} of 2 finished`;
  },
  "cache: catch-up": async ({ cluster, writer, containerBytes }) => {
    if (cluster.nodes.length < 3) return "needs three nodes";
    const absent = cluster.nodes.at(-1)!;
    await cluster.kill(absent);
    await sleep(2000);
    const writtenBytes = await writer.write(containerBytes / 2);
    cluster.spawn(absent);
    await cluster.ready();
    return `caught up with ${Math.round(writtenBytes / MiB)} MiB`;
  },
  "cache: restart": restart,
};

/** Plays a scene while it samples the nodes' memory. It fails if a node ends. */
export async function play<Own extends Pick<Stage, "cluster">>(
  containers: Containers,
  stage: Own,
  scene: string,
  run: (stage: Own) => Promise<string>,
  settleMs = 500,
): Promise<SceneResult & { readonly isOver: boolean }> {
  const { nodes } = stage.cluster;
  let peakBytes = 0;
  const sample = () => {
    const sizesBytes = nodes.map(({ name }) => containers.measureAnonymousBytes(name));
    peakBytes = Math.max(peakBytes, ...sizesBytes);
  };
  const sampler = setInterval(sample, SAMPLE_INTERVAL_MS);
  sample();
  let failure: string | undefined;
  const outcome = await run(stage).catch((error) => failure = error.message as string);
  // A killed process with thousands of sockets takes a while to end.
  await sleep(failure === undefined ? settleMs : 2000);
  clearInterval(sampler);
  const dead = nodes.find(({ process }) => process?.exit !== undefined);
  if (dead !== undefined) failure = `${dead.name} was killed`;
  return { scene, peakBytes, outcome, failure, isOver: dead !== undefined };
}

/** Plays the scenes whose names match `pattern`, until a node ends. */
export async function* runSurvival(
  containers: Containers,
  nodes: number,
  pattern: RegExp,
): AsyncGenerator<SceneResult> {
  await using cluster = containers.startCluster(nodes);
  await cluster.ready();
  using writer = new Writer(cluster.nodes[0].redis.plain, 64 * KiB);
  const stage = { cluster, writer, containerBytes: containers.sizeBytes };
  const describe = (sizeBytes: number) => `${Math.round(sizeBytes / MiB)} MiB of values`;
  const select = (scenes: Readonly<Record<string, Scene>>) =>
    Object.entries(scenes).filter(([name]) => pattern.test(name));
  const scenes: [string, Scene][] = [
    ["fill", async () => {
      // The export and the backup must read large values too.
      await storeLarge(stage, "large0", "large1", "large2");
      await writer.write(Infinity);
      return describe(await writer.measureStoredBytes());
    }],
    ...select(DURABLE_SCENES),
    ["become a cache", async () => {
      await writer.declareCache();
      await sleep(1000);
      await writer.write(containers.sizeBytes / 8);
      return describe(await writer.measureStoredBytes());
    }],
    ...select(CACHE_SCENES),
  ];
  for (const [name, run] of scenes) {
    const result = await play(containers, stage, name, run);
    yield result;
    if (result.isOver) return;
  }
}
