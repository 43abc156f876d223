// Samples each node's resources and counters through `/metrics`, `/proc` and its data directory.

import { cpuMs, residentBytes, type TestNode } from "../../support/cluster.ts";
import { fetchMetrics } from "../support/metrics.ts";

export interface NodeSample {
  readonly node: string;
  readonly atMs: number;
  /** The process, whose counters start at zero. */
  readonly pid: number;
  readonly cpuMs: number;
  readonly residentBytes: number;
  readonly diskBytes: number;
  readonly openFiles: number;
  /** The elections that the process has won, or NaN if it did not respond. */
  readonly elections: number;
  /** The requests that the process has executed for its partitions, or NaN. */
  readonly executed: number;
}

/** Returns the value of a node's metric, or NaN if the node does not respond or lacks it. */
export function fetchMetric(node: TestNode, name: string): Promise<number> {
  return fetchMetrics(node, AbortSignal.timeout(2000)).then((all) => all[name] ?? NaN, () => NaN);
}

function measureFolderBytes(folder: string): number {
  let sizeBytes = 0;
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    const path = `${folder}/${name}`;
    sizeBytes += isDirectory ? measureFolderBytes(path) : 512 * (Deno.statSync(path).blocks ?? 0);
  }
  return sizeBytes;
}

/** Returns a sample, or undefined if the process or one of its files has just gone. */
export async function sampleNode(node: TestNode, atMs: number): Promise<NodeSample | undefined> {
  const pid = node.process?.pid;
  if (pid === undefined) return undefined;
  try {
    return {
      node: node.name,
      atMs,
      pid,
      cpuMs: cpuMs(pid),
      residentBytes: residentBytes(pid),
      diskBytes: measureFolderBytes(node.dataDir),
      openFiles: [...Deno.readDirSync(`/proc/${pid}/fd`)].length,
      elections: await fetchMetric(node, "elections_won_total"),
      executed: await fetchMetric(node, "executed_requests_total"),
    };
  } catch (error) {
    if (error instanceof Deno.errors.NotFound || node.process?.pid !== pid) return undefined;
    throw error;
  }
}
