// Pontoon as a system under test. It is treated as a black box, through its command line and
// `GET /cluster`.

import { dirname } from "node:path";
import { NODE_V8_FLAGS } from "../../scripts/support/node_flags.ts";
import { nodeScript } from "../../scripts/support/node_script.ts";
import { readNodeLogs, snapshotsSent } from "../check/node_logs.ts";
import { writeFiller } from "../loads/background_load.ts";
import type { PartitionStatus } from "../types.ts";
import type { SystemKind } from "./cluster.ts";
import { denoCommand, ROOT } from "./deno_command.ts";
import { FaultyMachines } from "./faulty_machines.ts";
import { type Layout, type NodeLocation, split } from "./network_layout.ts";
import { clusterView } from "./pontoon_api.ts";
import { PontoonMembership } from "./pontoon_members.ts";
import { CAPABILITIES } from "./capabilities.ts";
import { FILLER_KEY, type SnapshotSupport } from "./snapshots.ts";

/** Options for the Pontoon nodes. */
export interface PontoonOptions {
  /** If true, nodes run `chaos/faulty/node.ts`, which supports clock and disk faults. */
  readonly faulty: boolean;
  /** Checkout to run, with a trailing slash. Default: this repository. */
  readonly root?: string;
  /** Additional flags for every node. */
  readonly flags?: readonly string[];
  /** Names of the nodes that join as read replicas. */
  readonly readReplicas?: readonly string[];
}

const PERMISSIONS = ["--allow-read", "--allow-write", "--allow-net", "--allow-sys=osUptime,statfs"];

const SNAPSHOTS: SnapshotSupport = {
  // The lowest threshold that a node accepts.
  flags: ["--snapshot-log-bytes=8192"],
  // These exceed the 16 MiB of entries that a leader keeps in memory.
  writes: 72,
  write: ({ http }) => writeFiller({ http }, FILLER_KEY),
  // Only the sender logs a snapshot.
  countReceived: ({ logFile }) => Promise.resolve(snapshotsSent(readNodeLogs(dirname(logFile)))),
};

async function status({ http }: NodeLocation): Promise<readonly PartitionStatus[]> {
  const { members, partitions } = await clusterView(http);
  const nameOf = new Map(members.map(({ nodeId, name }) => [nodeId, name]));
  // Sort the meta group last, because the first entry must be a data partition.
  return partitions.toSorted((a, b) => (a.partition || Infinity) - (b.partition || Infinity))
    .map(({ partition, term, leaderNodeId }) => ({
      partition: String(partition),
      term,
      leader: leaderNodeId === undefined ? undefined : nameOf.get(leaderNodeId),
    }));
}

function nodeArgs(
  { name, dataDir, http, peer, clientHttp }: NodeLocation,
  layout: Layout,
  first: readonly string[],
  joining: boolean,
): string[] {
  const others = layout.locations.filter((place) => place.name !== name);
  const overrides = others.filter((other) => layout.dialAddress(name, other.name) !== other.peer)
    .map((other) => `${other.peer}=${layout.dialAddress(name, other.name)}`);
  const founders = layout.locations.filter((place) => first.includes(place.name));
  return [
    ...["--name", name, "--data", dataDir, "--http", http, "--peer", peer, "--lifeline", "stdin"],
    ...["--advertise-http", clientHttp],
    // Other addresses are on the runner's own network, or on the test network of `--hosts`.
    ...(http.startsWith("127.") ? [] : ["--insecure"]),
    ...(overrides.length > 0 ? ["--dial-override", overrides.join(",")] : []),
    ...(joining
      ? ["--join", others.map((other) => other.peer).join(",")]
      : ["--initial", founders.map((place) => `${place.name}=${place.peer}`).join(",")]),
  ];
}

/** The additional ports of a node whose Redis frontend is open. */
export const REDIS_PORTS: readonly string[] = ["redis", "cluster"];

function listRedisFlags({ http, ports: { redis, cluster } = {} }: NodeLocation): string[] {
  if (redis === undefined) return [];
  const { host } = split(http);
  return ["--redis", `${host}:${redis}`, "--redis-cluster", `${host}:${cluster}`];
}

/** Puts the read replica of a site into a zone of that name, as `deno task cluster` does. */
function listZoneFlags({ name }: NodeLocation, { sites = [] }: Layout): string[] {
  return sites.filter(({ replica }) => replica === name).flatMap((site) => ["--zone", site.name]);
}

/** Names each Redis port `sentinel` too, because it also serves Sentinel's clients. */
export function withSentinelPorts(layout: Layout): Layout {
  const locations = layout.locations.map((place) => {
    const sentinel = place.ports?.redis;
    return sentinel === undefined ? place : { ...place, ports: { ...place.ports, sentinel } };
  });
  return { ...layout, locations };
}

/** Returns the `SystemKind` for Pontoon. `first` names the initial members. */
export function pontoon(options: PontoonOptions, first: readonly string[]): SystemKind {
  const { root = ROOT, faulty, flags = [] } = options;
  const path = faulty ? "chaos/faulty/node.ts" : "src/main.ts";
  const script = root === ROOT ? nodeScript(path) : `${root}${path}`;
  return {
    name: "pontoon",
    features: CAPABILITIES.pontoon.features,
    abilities: [
      ...["processes", "graceful-stop", "files", "membership", "moves", "transfers"] as const,
      ...(faulty ? ["clocks", "space", "disks", "power"] as const : []),
    ],
    readyPath: "/health/ready",
    command: (place, layout, joining) =>
      denoCommand(
        [NODE_V8_FLAGS, ...PERMISSIONS],
        script,
        [
          ...nodeArgs(place, layout, first, joining),
          ...listRedisFlags(place),
          ...options.readReplicas?.includes(place.name) ? ["--role", "read-replica"] : [],
          ...listZoneFlags(place, layout),
          ...flags,
        ],
        root,
      ),
    status,
    snapshots: SNAPSHOTS,
    versions: () => Promise.resolve({ deno: Deno.version.deno, v8: Deno.version.v8 }),
    ...(faulty ? { machines: (cluster) => new FaultyMachines(cluster) } : {}),
    membership: (cluster) => new PontoonMembership(cluster),
  };
}
