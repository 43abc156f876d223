// Samples each node's resources and counters through `/metrics`, `/proc` and its data directory.

import { cpuMs, residentBytes, type TestNode } from "../../support/cluster.ts";
import { fetchMetrics, type Metrics } from "../support/metrics.ts";

export interface NodeSample {
  readonly node: string;
  readonly atMs: number;
  /** The process, whose counters start at zero. */
  readonly pid: number;
  readonly cpuMs: number;
  /** The CPU time of this process, which generates the load. */
  readonly loadCpuMs: number;
  readonly residentBytes: number;
  /** The size of the data in the node's replicas, or NaN if it did not respond. */
  readonly dataBytes: number;
  readonly diskBytes: number;
  readonly openFiles: number;
  /** The elections that the process has won, or NaN if it did not respond. */
  readonly elections: number;
  /** The requests that the process has executed for its partitions, or NaN. */
  readonly executed: number;
}

/** Returns a node's metrics, or none if it does not respond. */
export function tryFetchMetrics(node: TestNode): Promise<Partial<Metrics>> {
  return fetchMetrics(node, AbortSignal.timeout(2000)).catch(() => ({}));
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
    const resources = {
      node: node.name,
      atMs,
      pid,
      cpuMs: cpuMs(pid),
      loadCpuMs: cpuMs(Deno.pid),
      residentBytes: residentBytes(pid),
      diskBytes: measureFolderBytes(node.dataDir),
      openFiles: [...Deno.readDirSync(`/proc/${pid}/fd`)].length,
    };
    const metrics = await tryFetchMetrics(node);
    return {
      ...resources,
      dataBytes: metrics.partition_data_bytes ?? NaN,
      elections: metrics.elections_won_total ?? NaN,
      executed: metrics.executed_requests_total ?? NaN,
    };
  } catch (error) {
    if (error instanceof Deno.errors.NotFound || node.process?.pid !== pid) return undefined;
    throw error;
  }
}
