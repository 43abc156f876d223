// Bounds: after a quiet period, a node's WAL, files and memory accounts are bounded by its live data,
// however much has been written before.

import type { PartitionId } from "../../../src/base/ids.ts";
import {
  DISK_RECOVERY_BYTES_MIN,
  HEAP_WASTE_BYTES_MIN,
  LOG_SIZE_BYTES_MAX,
  WAL_RETAINED_BYTES_MAX,
  WAL_SEGMENT_SIZE_BYTES,
} from "../../../src/base/limits.ts";
import { listStores, replicasOf } from "../world/cluster_state.ts";
import type { SimNode } from "../world/sim_node.ts";

/** Segments beyond the WAL's limit: the one that is being written, and the one that crosses it. */
const SPARE_SEGMENTS = 2;
/** Complete snapshots that a replica may keep: the newest, and one that is being replaced or sent. */
const SNAPSHOTS_MAX = 2;
/** Memory of an empty store's pages and tables. */
const STORE_OVERHEAD_BYTES = 1024 * 1024;

function sum(numbers: Iterable<number>): number {
  return [...numbers].reduce((total, number) => total + number, 0);
}

/** Returns the size of the snapshots that replicas could not load. Their stores are empty. */
function measureUnloadedBytes(node: SimNode): number {
  const waiting = [...replicasOf([node])].filter(({ replica }) => replica.needsSnapshot);
  return sum(waiting.map(({ partition }) => {
    const files = [...node.disk.measureFiles()].filter(([path]) => findGroup(path) === partition);
    return Math.max(0, ...files.map(([, sizeBytes]) => sizeBytes));
  }));
}

/** Returns the group of a snapshot file, or undefined for another file. */
function findGroup(path: string): PartitionId | undefined {
  return path.endsWith(".snap") ? parseInt(path.slice(path.lastIndexOf("/") + 1)) : undefined;
}

/** Returns the size that the WAL of `node` may have. */
export function measureWalBound(node: SimNode): number {
  const dataBytes = sum(listStores([node]).map(({ snapshotBytes }) => snapshotBytes)) +
    measureUnloadedBytes(node);
  return Math.max(LOG_SIZE_BYTES_MAX, dataBytes) + SPARE_SEGMENTS * WAL_SEGMENT_SIZE_BYTES;
}

/** Describes what an idle node holds beyond its bounds. Work may wait for the `lost` groups. */
export function findExcess(node: SimNode, lost: readonly PartitionId[]): string | undefined {
  const excess = findInFiles(node) ?? findInMemory(node) ?? findPending(node, lost);
  return excess && `${node.name}: ${excess}`;
}

function findInFiles(node: SimNode): string | undefined {
  const files = [...node.disk.measureFiles()];
  if (node.disk.freeBytes() < DISK_RECOVERY_BYTES_MIN) {
    return `the files ${files.map((file) => file.join("="))} fill the disk`;
  }
  for (
    const [suffix, boundBytes] of [
      [".wal", measureWalBound(node)],
      [".retained", WAL_RETAINED_BYTES_MAX + WAL_SEGMENT_SIZE_BYTES],
    ] as const
  ) {
    const found = files.filter(([path]) => path.endsWith(suffix));
    if (sum(found.map(([, size]) => size)) <= boundBytes) continue;
    return `the segments ${found.map((file) => file.join("="))} exceed ${boundBytes} bytes`;
  }
  const { hosting } = node.process!.running!.node;
  for (const [partition, paths] of Map.groupBy(files.map(([path]) => path), findGroup)) {
    if (partition === undefined) continue;
    const hosted = hosting.get(partition);
    // A damaged replica writes no snapshots, and keeps those that it found for a recovery.
    if (hosted?.kind === "damaged") continue;
    const countMax = hosted === undefined ? 0 : SNAPSHOTS_MAX;
    if (hosting.isLoaded && paths.length > countMax) return `keeps the snapshots ${paths}`;
  }
  return undefined;
}

/** The garbage that a node frees when it needs the memory does not count. */
function findInMemory(node: SimNode): string | undefined {
  for (const store of listStores([node])) {
    const { sizeBytes, dataBytes } = store;
    const { reclaimableBytes, trimmableBytes } = store.measureGarbage();
    const heldBytes = sizeBytes - reclaimableBytes - trimmableBytes;
    if (heldBytes <= 2 * dataBytes + HEAP_WASTE_BYTES_MIN + STORE_OVERHEAD_BYTES) continue;
    return `a store holds ${heldBytes} bytes of memory for ${dataBytes} bytes of data`;
  }
  return undefined;
}

function findPending(node: SimNode, lost: readonly PartitionId[]): string | undefined {
  for (const hosted of replicasOf([node])) {
    const { partition, replica: { pendingProposals, pendingReads } } = hosted;
    if (lost.includes(partition)) continue;
    if (pendingProposals + pendingReads > 0) {
      return `partition ${partition} has ${pendingProposals} proposals and ${pendingReads} reads`;
    }
    if (hosted.kind !== "data") continue;
    const { transactions } = hosted.data.store;
    const parts = [...transactions.prepared()].map(({ envelope }) => envelope.command);
    const isStuck = parts.length === 0
      ? transactions.locks.size > 0
      : parts.some(({ participants }) => !participants.some((id) => lost.includes(id)));
    if (isStuck) {
      return `partition ${partition} locks ${[...transactions.locks.within("", undefined)]}`;
    }
  }
  return undefined;
}
