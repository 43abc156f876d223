// Scans the logs of Pontoon nodes after a run for sent snapshots, unexplained corruption and
// invariant failures. The logs of other systems produce no matches.

import type { Fault } from "../types.ts";
import type { Violation } from "../workloads/types.ts";

/** Log contents by node name, including spare and removed nodes. */
export type NodeLogs = ReadonlyMap<string, string>;

/** Logged by a node after it has sent a snapshot. */
const SNAPSHOT_SENT = '"event":"snapshot.sent"';
/**
 * Logged by a node whose WAL is corrupt or ends before its durable mark, or that lost file data.
 */
const DAMAGED =
  /"event":"(wal\.damaged|snapshot\.damaged|snapshot\.refetching|values\.file_damaged|values\.file_missing)"/;

/** Reads all `*.log` files in `folder`. Returns an empty map if the folder does not exist. */
export function readNodeLogs(folder: string): NodeLogs {
  const logs = new Map<string, string>();
  try {
    for (const { name } of Deno.readDirSync(folder)) {
      if (!name.endsWith(".log")) continue;
      logs.set(name.slice(0, -".log".length), Deno.readTextFileSync(`${folder}/${name}`));
    }
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
  }
  return logs;
}

export function snapshotsSent(logs: NodeLogs): number {
  let count = 0;
  for (const log of logs.values()) count += log.split(SNAPSHOT_SENT).length - 1;
  return count;
}

/** Returns whether `nemesis` may corrupt durable data. */
export function damagesFiles(nemesis: string): boolean {
  return nemesis === "all" || /^damage\b/.test(nemesis);
}

function parseDamageReason(line: string): string {
  try {
    const { damage, path, error } = JSON.parse(line);
    return damage?.reason ?? path ?? error ?? "no reason given";
  } catch {
    return "the log line is truncated";
  }
}

/**
 * Reports corruption on nodes whose files no nemesis corrupted. Kills and power loss may affect
 * only unsynced writes, so losing acknowledged data is a durability violation even if the other
 * replicas hide it from clients.
 */
export function unexplainedDamage(logs: NodeLogs, faults: readonly Fault[]): Violation[] {
  const touched = new Set(
    faults.filter(({ kind }) => damagesFiles(kind)).flatMap(({ targets }) => targets),
  );
  const violations: Violation[] = [];
  for (const [node, log] of [...logs].sort(([a], [b]) => a < b ? -1 : 1)) {
    if (touched.has(node)) continue;
    for (const line of log.split("\n").filter((line) => DAMAGED.test(line))) {
      violations.push({
        anomaly: "lost write",
        message: `${node} lost acknowledged data although no fault corrupted its files: ${
          parseDamageReason(line)
        }`,
        calls: [],
      });
    }
  }
  return violations;
}

/** Matches a failed assertion in a node's log. */
const BROKEN_INVARIANT = /InvariantError: ([^\n"\\]+)/g;

/**
 * Reports failed assertions. Each is a bug under any fault, even if the node exited before a client
 * could observe it.
 */
export function brokenInvariants(logs: NodeLogs): Violation[] {
  return [...logs].sort(([a], [b]) => a < b ? -1 : 1).flatMap(([node, log]) => {
    const found = [...log.matchAll(BROKEN_INVARIANT)].map(([, words]) => words!);
    if (found.length === 0) return [];
    const more = found.length > 1 ? ` (first of ${found.length} occurrences)` : "";
    return [{
      anomaly: "broken invariant",
      message: `${node} violated an invariant: ${found[0]}${more}`,
      calls: [],
    }];
  });
}
