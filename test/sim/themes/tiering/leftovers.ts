// Checks that an idle, healed node has given back everything that tiering takes: clones, fetched
// values, descriptors, write buffers and disk space (invariant: value-file-lifetime).

import { VALUE_COMPACTION_RATIO, VALUE_FILES_OPEN_MAX } from "../../../../src/base/limits.ts";
import { formatFolder, VALUES_FOLDER } from "../../../../src/values/format.ts";
import type { Scheduler } from "../../world/clock.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import { Violation } from "../../checks/invariants/violation.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { type DataReplica, dropViews, listFileUsers } from "./inspection.ts";

/** Time in which snapshot streams expire, and compaction retries a file. */
const SETTLE_MS_MAX = 150_000;
const POLL_MS = 500;
/** Dead files that an idle partition may keep, per byte that a checkpoint would write. */
const KEPT_PER_CHECKPOINT_BYTE = 1 / 8;

/** Advances time until the running nodes have no leftovers, and throws if that takes too long. */
export async function waitForCleanup(
  scheduler: Scheduler,
  nodes: readonly SimNode[],
): Promise<void> {
  nodes.forEach(dropViews);
  for (let waitedMs = 0;; waitedMs += POLL_MS) {
    const leftover = nodes.map(findLeftover).find((one) => one !== undefined);
    if (leftover === undefined) return;
    if (waitedMs >= SETTLE_MS_MAX) throw new Violation("tiering leaks nothing", leftover);
    await scheduler.runFor(POLL_MS);
  }
}

function findLeftover(node: SimNode): string | undefined {
  const { name, disk, process } = node;
  if (process?.running === undefined) return undefined;
  const stats = process.running.node.hosting.tiering.valueStore.stats();
  for (const held of ["fetchedBytes", "bufferedBytes"] as const) {
    if (stats[held] !== 0) return `${name}: ${held} is ${stats[held]}`;
  }
  if (stats.damagedReads > 0 && node.undamagedFiles.size === 0) {
    return `${name} found damage in intact value files`;
  }
  const paths = [...disk.openHandles].map(({ path }) => path);
  const open = paths.filter((path) => path.startsWith(VALUES_FOLDER));
  if (open.length !== stats.openFiles || open.length > VALUE_FILES_OPEN_MAX) {
    return `${name} counts ${stats.openFiles} descriptors, and has ${open}`;
  }
  const deleted = open.find((path) => !disk.exists(path));
  if (deleted !== undefined) return `${name} keeps the deleted file ${deleted} open`;
  // The receiver keeps one idle transfer per group, such as that of a repeated offer, until the next
  // offer arrives.
  const snapshot = paths.filter((path) => path.startsWith("snapshots")).find((path, i, all) =>
    !path.endsWith(".part") || all.findIndex((one) => one.split("-")[0] === path.split("-")[0]) < i
  );
  if (snapshot !== undefined) return `${name} keeps ${snapshot} open`;
  const replicas = replicasOf([node]).filter((hosted) => hosted.kind === "data");
  const folders = replicas.map(({ partition, replicaId }) => formatFolder(partition, replicaId));
  const orphan = disk.list(VALUES_FOLDER).find((one) =>
    !folders.includes(`${VALUES_FOLDER}/${one}`)
  );
  if (orphan !== undefined) return `${name} keeps the values of the deleted replica ${orphan}`;
  for (const hosted of replicas) {
    const leftover = findInReplica(node, hosted);
    if (leftover !== undefined) return `${name}, partition ${hosted.partition}: ${leftover}`;
  }
  return undefined;
}

function findInReplica({ disk }: SimNode, hosted: DataReplica): string | undefined {
  const { values, machine: { store } } = hosted.tier;
  for (const [user, { stack }] of listFileUsers(hosted)) {
    if (user !== store.cold) return `nothing has released ${stack}`;
  }
  const usage = values.usage();
  const folder = formatFolder(hosted.partition, hosted.replicaId);
  const fileBytes = disk.list(folder)
    .reduce((sum, name) => sum + disk.open(`${folder}/${name}`).sizeSync(), 0);
  const boundBytes = VALUE_COMPACTION_RATIO * usage.liveBytes +
    KEPT_PER_CHECKPOINT_BYTE * store.sizeBytes;
  const isTidy = usage.pinnedBytes === 0 && usage.damagedFiles === 0 && fileBytes <= boundBytes;
  return isTidy ? undefined : `${fileBytes} bytes on disk, ${JSON.stringify(usage)}`;
}
