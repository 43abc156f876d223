// Makes a Raft system take snapshots within a short run. At their default thresholds, Pontoon and
// etcd would first need minutes of writes, so a run would never reach that code.

import { sleep } from "../base/sleep.ts";
import { tryRequest } from "../loads/load_requests.ts";
import type { Snapshots, SystemNode } from "../types.ts";
import type { NodeLocation } from "./network_layout.ts";

/** A system's declaration of how it takes snapshots. */
export interface SnapshotSupport {
  /** Flags that lower the threshold. */
  readonly flags: readonly string[];
  /** Number of writes after which, with those flags, a follower that has missed them needs one. */
  readonly writes: number;
  /** Makes one such write, and returns whether it was acknowledged. Default: a small `PUT`. */
  write?(place: NodeLocation): Promise<boolean>;
  /** Returns a count that grows when the node receives a snapshot. May reject while it starts. */
  countReceived?(place: NodeLocation): Promise<number>;
}

/** A key that no workload uses. With a single key, one partition gets all the writes. */
export const FILLER_KEY = "filler-log";
/** A system with thousands of writes to make needs to batch their syncs. */
const WRITES_PER_WRITER = 100;
const RETRY_PAUSE_MS = 100;
const FILL_TIMEOUT_MS = 40_000;

/** Returns whether `--set` gives a value to one of `flags`. */
export function isOverridden(
  flags: readonly string[],
  settings: Readonly<Record<string, string>> = {},
): boolean {
  return flags.some((flag) => (/^-+([\w.-]+)/.exec(flag)?.[1] ?? "") in settings);
}

/** @param flags the flags that the nodes get, which may be none */
export function createSnapshots(
  { writes, write, countReceived }: SnapshotSupport,
  flags: readonly string[],
  locate: (node: SystemNode) => NodeLocation,
): Snapshots {
  const put = async (node: SystemNode) => {
    const init = { method: "PUT", body: "1", headers: { "Content-Type": "application/json" } };
    return ((await tryRequest(node, `/key/${FILLER_KEY}`, init))?.status ?? Infinity) < 300;
  };
  return {
    flags,
    async fillLog(node, stopped) {
      const deadlineMs = performance.now() + FILL_TIMEOUT_MS;
      let count = 0;
      await Promise.all(Array.from({ length: Math.ceil(writes / WRITES_PER_WRITER) }, async () => {
        while (count < writes && performance.now() < deadlineMs && !stopped()) {
          if (await (write?.(locate(node)).catch(() => false) ?? put(node))) count++;
          else await sleep(RETRY_PAUSE_MS);
        }
      }));
      return { bit: count >= writes, detail: `it missed ${count} writes` };
    },
    countReceived: countReceived && ((node) => countReceived(locate(node))),
  };
}
