// Probes of the nodes' service: a node that served a write and a read must do so again after the last
// heal. The requests use dedicated keys and are not part of the history.

import { sleep } from "../base/sleep.ts";
import type { SystemNode } from "../types.ts";
import { kvRequest } from "../workloads/kv_calls.ts";
import { CLIENT_TIMEOUT_MS, SERVER_TIMEOUT_MS, Session } from "../workloads/session.ts";
import type { Violation } from "../workloads/types.ts";

const PAUSE_MS = 100;

/** A node's last failed probe. */
export interface Refusal {
  readonly node: string;
  readonly operation: "write" | "read";
  readonly error: string;
}

/**
 * Sends a write and a read to every node until `enough` nodes have served both, or `timeoutMs` has
 * passed. Returns the last failure of each remaining node.
 */
export async function probeService(
  nodes: readonly SystemNode[],
  enough: number,
  timeoutMs: number,
  interrupted: () => boolean,
): Promise<Refusal[]> {
  const deadlineMs = performance.now() + timeoutMs;
  let served = 0;
  const stopped = () => served >= enough || performance.now() > deadlineMs || interrupted();
  const probe = async (node: SystemNode): Promise<Refusal[]> => {
    let key = `recovery-${node.name}`;
    const session = new Session({
      pick: () => node,
      serverTimeoutMs: SERVER_TIMEOUT_MS,
      clientTimeoutMs: CLIENT_TIMEOUT_MS,
      id: key,
      stopped,
    });
    for (const operation of ["write", "read"] as const) {
      for (let attempt = 0;; attempt++, await sleep(PAUSE_MS)) {
        // A node may serve only its shard. All nodes retry with the same keys, so one is the owner.
        if (operation === "write" && attempt > 0) key = `recovery-${attempt}`;
        const response = await session.attempt(
          kvRequest(operation === "write" ? { f: "put", key, value: 1 } : { f: "get", key }),
        );
        if (response.kind === "decided") break;
        if (stopped()) return [{ node: node.name, operation, error: response.error }];
      }
    }
    served++;
    return [];
  };
  return (await Promise.all(nodes.map(probe))).flat();
}

/**
 * Returns the nodes that serve side by side, or none if only one does. It takes two rounds, because
 * the primary may change during the first.
 */
export async function probeSideBySide(nodes: readonly SystemNode[]): Promise<string[]> {
  let serving = nodes;
  for (let round = 0; round < 2; round++) {
    const refusals = await probeService(serving, Infinity, 0, () => true);
    serving = serving.filter(({ name }) => !refusals.some(({ node }) => node === name));
    if (serving.length < 2) return [];
  }
  return serving.map(({ name }) => name);
}

/** Describes the nodes that did not serve within `timeoutMs` of the last heal. */
export function describeRefusals(refusals: readonly Refusal[], timeoutMs: number): Violation[] {
  return refusals.map(({ node, operation, error }) => ({
    anomaly: "no recovery",
    message: `${node} served no ${operation} (${error}), although there had been no fault for ` +
      `${Math.round(timeoutMs / 1000)} s`,
    calls: [],
  }));
}

const PORT_CLASH = /address (?:is )?(?:already )?in use|EADDRINUSE|AddrInUse/i;
/** Length of the end of a log that holds a node's last start. */
const LOG_TAIL_BYTES = 4096;

/** Explains a node that cannot listen. The cause is external, so it is not a violation. */
export function findPortClash(nodes: readonly SystemNode[]): string | undefined {
  for (const { name, logFile } of nodes) {
    const tail = new TextDecoder().decode(Deno.readFileSync(logFile).subarray(-LOG_TAIL_BYTES));
    const line = tail.split("\n").findLast((one) => PORT_CLASH.test(one));
    if (line === undefined) continue;
    return `${name} cannot restart, because another process uses one of its ports ` +
      `(${line.trim().slice(0, 200)}). Use --jobs 1, or take every port from the runner`;
  }
  return undefined;
}
