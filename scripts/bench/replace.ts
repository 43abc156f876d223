// Replaces each node's disk in turn under load, as fast as the health endpoints allow. Reports lost
// writes and the longest write outage of any partition. It runs once with stable addresses and once
// with new addresses, as in a StatefulSet.
//
//   deno task bench replace

import { freePorts } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { TestCluster, type TestNode } from "../support/cluster.ts";
import { printTable, writeJson } from "./support/report.ts";

const PARTITIONS = 8;
const KEYS = 32;
const TIMEOUT_MS = 90_000;

/** Writes increasing numbers to keys across the partitions, with one sequential writer per key. */
class Load {
  /** Last acknowledged number of each key. */
  readonly acknowledged = new Map<string, number>();
  /** Longest gap between acknowledged writes of each partition. */
  readonly gapsMs = new Map<string, number>();
  readonly #lastMs = new Map<string, number>();
  readonly #abort = new AbortController();
  readonly #writers: Promise<void>[];

  constructor(nodes: () => readonly TestNode[]) {
    this.#writers = Array.from({ length: KEYS }, (_, i) => this.#write(`key-${i}`, nodes));
  }

  async #write(key: string, nodes: () => readonly TestNode[]): Promise<void> {
    for (let number = 1; !this.#abort.signal.aborted; number++) {
      const requested = nodes();
      try {
        const response = await fetch(
          `http://${requested[number % requested.length].http}/key/${key}`,
          {
            method: "PUT",
            body: String(number),
            signal: AbortSignal.timeout(5000),
          },
        );
        await response.body?.cancel();
        if (!response.ok) continue;
        this.acknowledged.set(key, number);
        this.#count(response.headers.get("pontoon-partition") ?? "");
      } catch {
        // The node is going down. The next write goes to another node.
      }
    }
  }

  #count(partition: string): void {
    const nowMs = performance.now();
    const gapMs = nowMs - (this.#lastMs.get(partition) ?? nowMs);
    this.gapsMs.set(partition, Math.max(gapMs, this.gapsMs.get(partition) ?? 0));
    this.#lastMs.set(partition, nowMs);
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await Promise.all(this.#writers);
  }
}

async function isHealthy(node: TestNode, what: "ready" | "stoppable"): Promise<boolean> {
  try {
    const url = `http://${node.http}/health/${what}`;
    const response = await fetch(url, { signal: AbortSignal.timeout(3000) });
    await response.body?.cancel();
    return response.ok;
  } catch {
    return false;
  }
}

/**
 * Wipes the node's data directory and returns its replacement, with new addresses if `isMoved` is
 * set.
 */
function successor(node: TestNode, isMoved: boolean): TestNode {
  Deno.removeSync(node.dataDir, { recursive: true });
  if (!isMoved) return node;
  const [http, peer] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  return { ...node, http, peer, process: undefined };
}

async function replaceAll(isMoved: boolean) {
  const flags = ["--dead-after-ms", "3000"];
  await using cluster = TestCluster.start({ nodes: 3, partitions: PARTITIONS, flags });
  await cluster.ready();
  let away: TestNode | undefined;
  const load = new Load(() => cluster.nodes.filter((node) => node !== away));
  const startedMs = performance.now();
  for (const [i, node] of [...cluster.nodes].entries()) {
    await until("all nodes are ready", TIMEOUT_MS, async () => {
      return (await Promise.all(cluster.nodes.map((one) => isHealthy(one, "ready")))).every(
        Boolean,
      );
    });
    await until(`${node.name} may be stopped`, TIMEOUT_MS, () => isHealthy(node, "stoppable"));
    away = node;
    await cluster.kill(node);
    const next = away = cluster.nodes[i] = successor(node, isMoved);
    const seed = cluster.nodes.find((one) => one !== next)!;
    cluster.spawn(next, isMoved ? ["--join", seed.peer] : []);
    await until(`${node.name} has its data again`, TIMEOUT_MS, () => isHealthy(next, "ready"));
    away = undefined;
  }
  const tookMs = performance.now() - startedMs;
  await load.stop();
  let lost = 0;
  for (const [key, number] of load.acknowledged) {
    const response = await fetch(`http://${cluster.nodes[0].http}/key/${key}?raw`);
    if (!response.ok || Number(await response.text()) < number) lost++;
  }
  return {
    addresses: isMoved ? "new" : "kept",
    "s in all": Math.round(tookMs / 1000),
    "writes": [...load.acknowledged.values()].reduce((sum, count) => sum + count, 0),
    "keys lost": lost,
    "longest ms without a write": Math.round(Math.max(...load.gapsMs.values())),
  };
}

const rows = [await replaceAll(false), await replaceAll(true)];
printTable(rows);
writeJson("replace", rows);
if (rows.some((row) => row["keys lost"] > 0)) Deno.exit(1);
