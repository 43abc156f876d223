// Leaks: every gauge of an idle node returns to 0 (invariant: gauges-return-to-idle). The gauges
// are those that the node registers, the accounts of its memory ledger, and its temporary files.
//
// Background work takes some resources now and then, so the gauges need not be 0 at the same time.

import { readGauges } from "../../../src/base/gauges.ts";
import type { SimNode, SimProcess } from "../world/sim_node.ts";

/** The accounts that keep memory for later requests. */
const CACHE_ACCOUNTS: readonly string[] = ["log", "histories", "scripts"];
const TEMPORARY_FILE = /\.(tmp|part)$/;

/** The gauges of what a node keeps for a client that has left, until a long timer ends. */
export const LINGERING_GAUGES: readonly string[] = [
  ...["bytes of backups", "clones for snapshot streams"],
  ...["long polls of peers", "waiting watches", "remote feeds", "requests to peers"],
];

/** The gauges of the work that a node retries for as long as a group or a peer cannot do it. */
export const RETRYING_GAUGES: readonly string[] = [
  ...["routed requests", "requests that await a leader", "probes of a leader's index"],
  ...["requests to peers", "requests of peers", "transactions in recovery"],
];

/** The gauges of the snapshots that a leader sends again and again to a node with a faulty disk. */
export const SNAPSHOT_GAUGES: readonly string[] = [
  ...["outgoing snapshots", "permits to send snapshots", "clones for snapshot streams"],
  "open snapshot files",
];

/** Returns the gauges of a running node. */
function readNodeGauges({ disk, process }: SimNode): Map<string, number> {
  const readings = readGauges(process!.clock);
  for (const [account, sizeBytes] of Object.entries(process!.running!.node.ledger.read())) {
    if (!CACHE_ACCOUNTS.includes(account)) readings.set(`bytes of ${account}`, sizeBytes);
  }
  for (const [path] of disk.measureFiles()) {
    if (TEMPORARY_FILE.test(path)) readings.set(`the temporary file ${path}`, 1);
  }
  const open = [...disk.openHandles].filter(({ path }) => path.startsWith("snapshots/"));
  readings.set("open snapshot files", open.length);
  // A watch may linger only for a peer, which does not say that its client has left.
  const ownCount = (readings.get("waiting watches") ?? 0) -
    (readings.get("long polls of peers") ?? 0);
  readings.set("waiting watches of local clients", Math.max(0, ownCount));
  return readings;
}

/** Describes one of the gauges `names` that is not 0 on a running node now. */
export function findHeld(nodes: readonly SimNode[], names: readonly string[]): string | undefined {
  for (const node of nodes.filter(({ process }) => process?.running !== undefined)) {
    const readings = readNodeGauges(node);
    const name = names.find((name) => readings.get(name));
    if (name !== undefined) return `${node.name}: ${name} = ${readings.get(name)}`;
  }
  return undefined;
}

export class LeakCheck {
  /** The gauges of each process that no sample has found at 0. */
  readonly #suspects = new Map<SimProcess, string[]>();

  /** Samples `nodes`, and describes the gauges that have yet to return to 0. */
  find(nodes: readonly SimNode[], ignored: readonly string[]): string | undefined {
    const leaks = nodes.flatMap((node) => {
      const earlier = this.#suspects.get(node.process!);
      if (earlier?.length === 0) return [];
      const readings = readNodeGauges(node);
      const names = (earlier ?? [...readings.keys()]).filter((name) =>
        (readings.get(name) ?? 0) !== 0 && !ignored.includes(name)
      );
      this.#suspects.set(node.process!, names);
      return names.map((name) => `${node.name}: ${name} = ${readings.get(name)}`);
    });
    return leaks.length === 0 ? undefined : leaks.join(", ");
  }
}
