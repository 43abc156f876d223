// Tests recovery from on-disk corruption with real processes. A replica with a corrupt log reports
// it, never votes again under its replica ID, and is replaced. A corrupt snapshot is fetched again
// (invariants: torn-tail-or-corrupt, damaged-replica-never-votes).

import { assert, assertEquals } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { clusterView, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";

const REPAIR_TIMEOUT_MS = 60_000;

async function fill(nodes: readonly TestNode[], from: number, to: number): Promise<void> {
  for (let i = from; i < to; i++) {
    const response = await fetch(`http://${nodes[i % nodes.length].http}/key/k${i}`, {
      method: "PUT",
      body: `v${i}`,
    });
    await response.body?.cancel();
    assertEquals(response.status, 201);
  }
}

/** Corrupts the byte at `offset`. */
function flip(path: string, offset: number): void {
  using file = Deno.openSync(path, { read: true, write: true });
  const byte = new Uint8Array(1);
  file.seekSync(offset, Deno.SeekMode.Start);
  file.readSync(byte);
  byte[0] ^= 0x55;
  file.seekSync(offset, Deno.SeekMode.Start);
  file.writeSync(byte);
}

/** Returns the offset of a string in a file, or -1. */
function find(path: string, text: string): number {
  const bytes = Deno.readFileSync(path);
  const wanted = new TextEncoder().encode(text);
  for (let at = 0; at + wanted.length <= bytes.length; at++) {
    if (wanted.every((byte, i) => bytes[at + i] === byte)) return at;
  }
  return -1;
}

/** Stops a node gracefully, which advances the durable mark past all its records. */
async function stop(node: TestNode): Promise<void> {
  const child = node.process!;
  child.kill("SIGTERM");
  await child.status;
  node.process = undefined;
}

/** Corrupts the WAL record that contains `value` on a stopped node. */
function rot(node: TestNode, value: string): void {
  const segments = [...Deno.readDirSync(`${node.dataDir}/wal`)].map(({ name }) => name)
    .filter((name) => name.endsWith(".wal")).sort();
  const hit = segments.map((name) => `${node.dataDir}/wal/${name}`)
    .map((path) => ({ path, offset: find(path, value) })).find(({ offset }) => offset > 0);
  assert(hit !== undefined, "the value is in the log");
  flip(hit.path, hit.offset);
}

/** Waits for a log line. Logs pass through a pipe, so they can arrive late. */
function logSays(node: TestNode, pattern: RegExp): Promise<boolean> {
  return until(
    `${node.name} logs ${pattern}`,
    REPAIR_TIMEOUT_MS,
    () => pattern.test(Deno.readTextFileSync(node.logFile)),
  );
}

async function stale(node: TestNode, key: string): Promise<string> {
  try {
    const response = await fetch(`http://${node.http}/key/${key}?raw&consistency=stale`);
    return await response.text();
  } catch {
    return ""; // The node is still starting.
  }
}

Deno.test("a replica with a corrupt log is replaced under a new replica ID and regains all data", async () => {
  await using cluster = TestCluster.start({ nodes: 3 });
  await cluster.ready();
  await fill(cluster.nodes, 0, 60);
  const [witness, , damaged] = cluster.nodes;
  await stop(damaged);
  rot(damaged, "v30");
  const idsBefore = await replicaIds(witness);
  cluster.spawn(damaged);
  await until("the damaged replica has been replaced", REPAIR_TIMEOUT_MS, async () => {
    const ids = await replicaIds(witness);
    return ids.voters === 3 && ids.highest > idsBefore.highest;
  });
  await logSays(damaged, /lost acknowledged data/);
  await until(
    "the node has the data again",
    REPAIR_TIMEOUT_MS,
    async () => await stale(damaged, "k59") === "v59",
  );
  for (let i = 0; i < 60; i++) assertEquals(await stale(damaged, `k${i}`), `v${i}`);
});

Deno.test("a partition that is corrupt on a majority stays down and logs how to recover", async () => {
  await using cluster = TestCluster.start({ nodes: 3 });
  await cluster.ready();
  await fill(cluster.nodes, 0, 60);
  const [whole, ...damaged] = cluster.nodes;
  for (const node of cluster.nodes) await stop(node);
  for (const node of damaged) rot(node, "v30");
  for (const node of cluster.nodes) cluster.spawn(node);
  for (const node of cluster.nodes) {
    await logSays(node, /"partition stays down: most of its replicas.*"partition":1.*kv restore/);
  }
  const response = await fetch(`http://${whole.http}/key/k1`, {
    headers: { "Pontoon-Timeout-Ms": "300" },
  });
  assertEquals([response.status, (await response.json()).outcome], [503, "none"]);
  await until("readiness names the partition", REPAIR_TIMEOUT_MS, async () => {
    const ready = await fetch(`http://${whole.http}/health/ready`);
    const { reason } = await ready.json();
    return ready.status === 503 && reason === "partition 1: no leader";
  });
  assertEquals(await stale(whole, "k30"), "v30", "the intact replica still serves stale reads");
});

async function replicaIds(node: TestNode): Promise<{ voters: number; highest: number }> {
  const view = await clusterView(node.http);
  const replicas = view?.partitions.find(({ partition }) => partition === 1)?.replicas ?? [];
  const voters = replicas.filter(({ role }) => role === "voter");
  return {
    voters: voters.length === replicas.length ? voters.length : 0,
    highest: Math.max(0, ...voters.map(({ replicaId }) => replicaId)),
  };
}

Deno.test("a node with a corrupt snapshot fetches a new one", async () => {
  await using cluster = TestCluster.start({
    nodes: 3,
    partitions: 1,
    flags: ["--snapshot-log-bytes", String(1024 * 1024)],
  });
  await cluster.ready();
  const [, , damaged] = cluster.nodes;
  // Use random data, because compressible values would barely grow the log.
  const value = crypto.getRandomValues(new Uint8Array(50_000)).toHex();
  const snapshots = () => {
    try {
      return [...Deno.readDirSync(`${damaged.dataDir}/snapshots`)].map(({ name }) => name)
        .filter((name) => name.startsWith("1-") && name.endsWith(".snap"));
    } catch {
      return [];
    }
  };
  let written = 0;
  const seen = new Set<string>();
  // An old snapshot is deleted only once the WAL durably refers to the new one. After that, startup
  // requires a snapshot.
  await until("a snapshot replaced another one", 60_000, async () => {
    const response = await fetch(`http://${damaged.http}/key/k${written++}`, {
      method: "PUT",
      body: value,
    });
    await response.body?.cancel();
    const now = snapshots();
    for (const name of now) seen.add(name);
    return now.length > 0 && [...seen].some((name) => !now.includes(name));
  });
  const child = damaged.process!;
  child.kill("SIGTERM");
  await child.status;
  damaged.process = undefined;
  for (const name of snapshots()) {
    const path = `${damaged.dataDir}/snapshots/${name}`;
    flip(path, Math.floor(Deno.statSync(path).size / 2));
  }
  cluster.spawn(damaged);
  await until(
    "the node has the data again",
    REPAIR_TIMEOUT_MS,
    async () => await stale(damaged, "k0") === value,
  );
  await logSays(damaged, /snapshot is damaged|snapshot file is damaged/);
});
