// The faults of tiered storage: slow reads, changed budgets, damaged value files, and crashes at a
// chosen disk call of a checkpoint.

import { FILE_SPAN_BYTES } from "../../../../src/store/mod.ts";
import { entrySize } from "../../../../src/values/format.ts";
import type { Scheduler } from "../../world/clock.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import type { Target } from "../../faults/faults.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { type DataReplica, listReplacedValues, valuePath } from "./inspection.ts";

export type TieringFault =
  | {
    readonly kind: "slow-reads";
    readonly node: Target;
    readonly delayMs: number;
    readonly durationMs: number;
  }
  /** Restarts a node with another budget, or with none. */
  | {
    readonly kind: "change-budget";
    readonly node: Target;
    readonly budgetBytes: number | null;
    readonly downMs: number;
  }
  /**
   * Compacts and starts a checkpoint of each replica. With `call`, the node then crashes instead of
   * making that disk call, counted from 1.
   */
  | {
    readonly kind: "checkpoint";
    readonly node: Target;
    readonly call?: number;
    /** Whether to count from the deletion of a value file, which recovery must no longer need. */
    readonly afterDeletion?: boolean;
    readonly power: boolean;
    readonly downMs: number;
  }
  /**
   * Flips a bit of a cold value, truncates its file there, or removes the file in a restart.
   * `deleted` restarts the node with a flipped bit in every old value that its log has read.
   */
  | {
    readonly kind: "damage-values";
    readonly node: number;
    readonly how: "flip" | "truncate" | "remove" | "deleted";
    /** Relative position (0 to 1) of each damaged value among the node's cold values. */
    readonly places: readonly number[];
    /** The only keys that may be damaged. The default is all keys. */
    readonly keys?: readonly string[];
  };

type Of<Kind> = Extract<TieringFault, { readonly kind: Kind }>;

/** Downtime of a node while a file is removed. */
const REMOVAL_MS = 20;
/** Time after which a crash is cancelled if the checkpoint has made fewer calls. */
const ARMED_MS = 500;

export function injectTieringFault(scheduler: Scheduler, node: SimNode, fault: TieringFault): void {
  const restart = (downMs: number) => void scheduler.schedule(downMs, () => node.start());
  switch (fault.kind) {
    case "slow-reads":
      node.valueReadDelayMs = fault.delayMs;
      return void scheduler.schedule(fault.durationMs, () => node.valueReadDelayMs = 0);
    case "change-budget": {
      const { budgetBytes } = fault;
      node.crash();
      node.reconfigure({ tiering: budgetBytes === null ? undefined : { budgetBytes } });
      return restart(fault.downMs);
    }
    case "checkpoint":
      return checkpoint(scheduler, node, fault);
    case "damage-values":
      return damageValues(node, fault, restart);
  }
}

function listDataReplicas(node: SimNode): DataReplica[] {
  return replicasOf([node]).filter((hosted) => hosted.kind === "data");
}

function checkpoint(scheduler: Scheduler, node: SimNode, fault: Of<"checkpoint">): void {
  const { call, afterDeletion, power, downMs } = fault;
  const untilMs = scheduler.nowMs + ARMED_MS;
  let calls = 0;
  let isInstalled = false;
  let hasDeleted = false;
  const countCall: SimNode["onDiskCall"] = ({ kind, path }) => {
    isInstalled ||= kind === "sync-directory" && path.startsWith("snapshots");
    const hadDeleted = hasDeleted;
    hasDeleted ||= kind === "remove" && path.startsWith("values");
    // Until the file is installed, the calls on the WAL belong to requests.
    if (afterDeletion ? !hadDeleted : path.startsWith("wal") && !isInstalled) return;
    if (++calls !== call || scheduler.nowMs > untilMs || node.isHealed) return;
    if (power) node.powerCut(false);
    else node.crash();
    scheduler.schedule(downMs, () => node.start());
  };
  node.process?.incarnation.run(() => {
    for (const { tier } of listDataReplicas(node)) {
      // Compaction moves values that no log entry can restore.
      tier.values.compact(true).then(() => {
        if (call !== undefined) node.onDiskCall = countCall;
        tier.replica?.wantCheckpoint();
      });
    }
  });
}

function damageValues(
  node: SimNode,
  { how, places, keys }: Of<"damage-values">,
  restart: (downMs: number) => void,
): void {
  const { disk } = node;
  const written = listDataReplicas(node).flatMap((hosted) =>
    (how === "deleted" ? listReplacedValues(hosted) : [...hosted.machine.store.cold!.values("")])
      .filter((value) => keys?.includes(value.key) ?? true)
      .filter((value) => !hosted.tier.values.source.isBuffered(value))
      .map((value) => ({ value, path: valuePath(hosted, value) }))
  );
  if (written.length === 0) return;
  if (how === "remove" || how === "deleted") {
    node.crash();
    restart(REMOVAL_MS);
  }
  const positions = how === "deleted"
    ? written.map((_, i) => i + 0.5)
    : places.map((place) => place * written.length);
  for (const position of positions) {
    const { value, path } = written[Math.floor(position)];
    if (!disk.exists(path)) continue;
    const file = disk.open(path);
    const content = new Uint8Array(file.sizeSync());
    file.readSync(content, 0);
    const offset = value.address % FILE_SPAN_BYTES + Math.floor(position % 1 * entrySize(value));
    if (offset >= content.length) continue;
    node.undamagedFiles.getOrInsert(path, []).push(content);
    node.note(`${how} ${path}@${offset}, which holds ${value.key}`);
    if (how === "flip" || how === "deleted") disk.rot(path, offset, 1 << offset % 8);
    else if (how === "truncate") file.truncateSync(offset);
    else disk.remove(path);
  }
}
