// Detects nodes that communicate around the link proxy, which makes link faults meaningless. Nodes
// that advertise their own addresses to each other do so. Either of two proofs suffices:
//
// - A node holds a TCP connection to a port on which another node listens, or to the proxy of a link
//   that is not its own (Linux only). Sampling finds lasting connections, whatever the workload.
// - A value crossed a partition while it was in place. This also finds short connections, UDP and
//   shared files, but needs a workload that writes unique values to single keys.

import type { Json } from "../../checker/mod.ts";
import type { ProxiedLink } from "../../scripts/support/link_proxy/messages.ts";
import type { CoverageCheck } from "./coverage_checks.ts";
import type { RecordedCall } from "../workloads/types.ts";

/** A period in which directed links, written as `FROM>TO`, were certainly cut. */
export interface CutPeriod {
  readonly links: readonly string[];
  readonly fromMs: number;
  readonly toMs: number;
}

/** The `st` column of a listening socket in `/proc/net/tcp`. */
const LISTENING = "0A";

async function listSocketInodes(pid: number): Promise<string[]> {
  const inodes: string[] = [];
  try {
    for await (const { name } of Deno.readDir(`/proc/${pid}/fd`)) {
      const target = await Deno.readLink(`/proc/${pid}/fd/${name}`).catch(() => "");
      if (target.startsWith("socket:[")) inodes.push(target.slice("socket:[".length, -1));
    }
  } catch {
    // The process has just exited, or there is no `/proc`.
  }
  return inodes;
}

/** Describes a TCP connection between two nodes that avoids their link, if there is one now. */
export async function findDirectConnection(
  pidsByNode: ReadonlyMap<string, readonly number[]>,
  links: readonly ProxiedLink[],
): Promise<string | undefined> {
  const owners = new Map<string, string>();
  for (const [node, pids] of pidsByNode) {
    for (const pid of pids) {
      for (const inode of await listSocketInodes(pid)) owners.set(inode, node);
    }
  }
  const tables = await Promise.all(
    ["tcp", "tcp6"].map((name) => Deno.readTextFile(`/proc/net/${name}`).catch(() => "")),
  );
  const parsePort = (address = "") => parseInt(address.slice(address.indexOf(":") + 1), 16);
  const listeners = new Map<number, string>();
  const connections: { node: string; local: number; remote: number }[] = [];
  // Skip the many sockets in TIME_WAIT (06), which have no owner.
  for (const [line] of tables.join("").matchAll(/^ *\d+: \S+ \S+ 0[1A] .*$/gm)) {
    const [, local, remote, state, , , , , , inode] = line.trim().split(/\s+/);
    const node = owners.get(inode!);
    if (node === undefined) continue;
    if (state === LISTENING) listeners.set(parsePort(local), node);
    else connections.push({ node, local: parsePort(local), remote: parsePort(remote) });
  }
  for (const { node, local, remote } of connections) {
    if (listeners.get(local) === node) continue;
    if ((listeners.get(remote) ?? node) !== node) {
      return `${node} connected directly to port ${remote} of ${listeners.get(remote)}`;
    }
    const link = links.find(({ listen, dialler }) => !dialler && listen.endsWith(`:${remote}`));
    if (link !== undefined && link.from !== node && link.to !== node) {
      const owner = pidsByNode.has(link.from) ? link.from : "the clients";
      return `${node} connected to ${link.to} through the proxy of ${owner}`;
    }
  }
  return undefined;
}

/** Returns the nodes that `start` can exchange data with. One open direction carries responses. */
function findReachable(start: string, nodes: readonly string[], cut: CutPeriod): Set<string> {
  const reached = new Set([start]);
  for (const from of reached) {
    for (const to of nodes) {
      if (!cut.links.includes(`${from}>${to}`) || !cut.links.includes(`${to}>${from}`)) {
        reached.add(to);
      }
    }
  }
  return reached;
}

/** Describes a value that was written on one side of a partition and read on the other, if any. */
export function findCrossing(
  calls: readonly RecordedCall[],
  nodes: readonly string[],
  cuts: readonly CutPeriod[],
): string | undefined {
  const fieldsOf = ({ input }: RecordedCall) => input as { f?: string; key?: Json; value?: Json };
  const writes = Map.groupBy(
    calls.filter((call) => ["put", "cas"].includes(fieldsOf(call).f ?? "")),
    (call) => JSON.stringify([fieldsOf(call).key, fieldsOf(call).value]),
  );
  // A call with several attempts may have reached several nodes.
  for (const read of calls) {
    const { f, key } = fieldsOf(read);
    if (f !== "get" || read.outcome?.type !== "ok" || read.attempts !== 1) continue;
    const { value } = (read.outcome.output ?? {}) as { value?: Json };
    const [write, ...others] = writes.get(JSON.stringify([key, value])) ?? [];
    if (write?.attempts !== 1 || others.length > 0 || write.node === read.node) continue;
    const cut = cuts.find(({ fromMs, toMs }) => fromMs < write.atMs && read.doneMs! < toMs);
    if (cut === undefined || findReachable(write.node, nodes, cut).has(read.node)) continue;
    return `${read.node} returned a value that ${write.node} received while they were partitioned`;
  }
  return undefined;
}

export const BYPASS_CHECK = "all traffic between nodes passed through the link proxy";

/** Returns the failed coverage check for a proof that the proxy was bypassed. */
export function bypassCheck(proof: string): CoverageCheck {
  return {
    name: BYPASS_CHECK,
    passed: false,
    detail: `${proof}, so link faults were bypassed. Make the nodes dial only the peer addresses ` +
      "that the runner gives them, or listen on {host} and use --net netns (Linux, as root)",
  };
}
