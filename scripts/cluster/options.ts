// Parses the flags of `deno task cluster` into node names, addresses and directories. It performs
// no I/O.

import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { READ_REPLICAS_MAX } from "../../src/base/limits.ts";
import { findCachePrefixDoubt } from "../../src/base/slips.ts";
import { NODE_FLAGS } from "../../src/flags.ts";
import { parseHosts, parseOrigins } from "../../src/http/access/allowed_names.ts";
import { parseSites, type Site } from "../support/sites.ts";
import { forwardFlag } from "./forwarded_flags.ts";

export const HOST = "127.0.0.1";
const NODES_DEFAULT = 3;
export const NODES_MAX = 16;
const PARTITIONS_MAX = 1024;
const PORT_MAX = 65_535;
/**
 * Offset of the peer ports from the HTTP ports. It is subtracted if adding it would exceed
 * `PORT_MAX`.
 */
const PEER_PORT_DISTANCE = 1000;
/** Offsets of the Redis ports and the Redis cluster-mode ports, applied in the same way. */
const REDIS_PORT_DISTANCE = 2000;
const REDIS_CLUSTER_PORT_DISTANCE = 3000;

export const HELP =
  `deno task cluster: run a durable local Pontoon cluster with one process per node

Usage: deno task cluster [options]

  --nodes N       number of nodes, named n1, n2, …; may grow on restart  [3]
  --read-replicas N  further nodes that copy all data and never vote     [0]
  --site NAME=MS[,RATE]  a further read replica in the zone NAME, at a simulated round trip of
                  MS milliseconds, up to 800, from the voters. RATE, such as 5mbit or 500kbit,
                  limits each direction of the line that the site's connections share. May
                  be repeated; the round trip between two sites is the sum of theirs. A site
                  stays, with its last figures, until its node is removed
  --client-site NAME  put the SDK and Redis Cluster clients at that site, by advertising
                  delayed addresses for all other nodes. Without it, they reach every node
                  without delay. Other clients are at the site of the address that they use
  --port PORT     HTTP port of n1; later nodes use the following ports   [7001]
  --peer-port PORT           first port for traffic between nodes      [HTTP + ${PEER_PORT_DISTANCE}]
  --redis-port PORT          first Redis port                          [HTTP + ${REDIS_PORT_DISTANCE}]
  --redis-cluster-port PORT  first Redis cluster-mode port             [HTTP + ${REDIS_CLUSTER_PORT_DISTANCE}]
                  The offset is subtracted if a port would exceed ${PORT_MAX}
  --no-redis      disable the Redis ports
  --data DIR      cluster directory; node n1 stores its data in DIR/n1
                  and its log in DIR/n1/node.log                         [.pontoon]
  --partitions N  data partitions of a new cluster, 1 to 1024            [8]
  --cache PREFIX  evict the least recently used keys of PREFIX when memory is short.
                  May be repeated. The rule stays until \`kv cache PREFIX remove\`
  --no-restart    do not restart nodes that crash
  --fresh         delete an earlier cluster's data in DIR. Fails if this command
                  did not create the directory
  --help

The other flags of \`deno task node\`, such as --replicas, --memory-max and --token-file, are
passed to every node, except those for its identity, its addresses and TLS. With --token-file,
set PONTOON_TOKEN to an admin token for --cache, cluster:add and cluster:remove.

Ctrl-C stops the nodes gracefully, and a second Ctrl-C kills them. Data persists across
restarts. Use \`deno task cluster:add\` and \`deno task cluster:remove NAME\` to resize a
running cluster. A node that hangs is restarted, but one that you pause with SIGSTOP is not.
`;

/** A usage or environment error that is reported as a single line without a stack trace. */
export class ClusterError extends Error {
  override readonly name = "ClusterError";
}

/** Addresses and paths of one node. */
export interface NodeSpec {
  readonly name: string;
  /** HTTP address as host:port. */
  readonly http: string;
  /** Peer address as host:port. */
  readonly peer: string;
  /** Redis and Redis cluster-mode addresses, or undefined if Redis is disabled. */
  readonly redis?: { readonly plain: string; readonly cluster: string };
  readonly dataDir: string;
  readonly logPath: string;
  /** Whether the node joins an existing cluster instead of being an initial member. */
  readonly joins?: boolean;
  /** Role of a joining node, if it is not a voter. */
  readonly role?: "read-replica";
  /** The node's site, unless it is with the voters. */
  readonly site?: Site;
  /** The flags that put the node at its place in a cluster with sites. */
  readonly siteFlags?: readonly string[];
}

/** Flags for the shape of a cluster, which existing data can override. */
const SHAPE_FLAGS = ["nodes", "read-replicas", "partitions", "replicas"] as const;
export type ShapeFlag = typeof SHAPE_FLAGS[number];

export interface ClusterOptions {
  readonly nodes: readonly NodeSpec[];
  /** The shape flags on the command line, without defaults. */
  readonly givenShape: ReadonlyMap<ShapeFlag, number>;
  /** Minimum number of read replicas, in addition to `nodes`. Defaults to 0. */
  readonly readReplicas?: number;
  /** The sites on the command line. Each has a read replica, in addition to `readReplicas`. */
  readonly sites?: readonly Site[];
  /** Name of the site of the clients that follow the cluster map. */
  readonly clientSite?: string;
  /** HTTP port of the first node. */
  readonly port: number;
  /** Peer port of the first node. */
  readonly peerPort: number;
  /** Redis and Redis cluster-mode ports of the first node, or undefined if Redis is disabled. */
  readonly redisPorts?: { readonly plain: number; readonly cluster: number };
  /** Number of data partitions for a new cluster. */
  readonly partitions: number;
  /** Absolute path of the cluster directory. */
  readonly dataDir: string;
  readonly fresh: boolean;
  /** Whether crashed nodes are restarted. */
  readonly restart: boolean;
  /** Key prefixes to declare as caches. */
  readonly caches?: readonly string[];
  /** Additional flags for every node. */
  readonly nodeOptions: readonly string[];
  /** The nodes' warnings about those flags, which would otherwise reach only their log files. */
  readonly warnings: readonly string[];
}

function integer(text: string, flag: string, low: number, high: number): number {
  const value = /^\d+$/.test(text) ? Number(text) : NaN;
  if (value >= low && value <= high) return value;
  throw new ClusterError(
    `${flag} takes an integer from ${low} to ${high}: got ${text || "nothing"}`,
  );
}

const TEXT = { type: "string" } as const;
/** The launcher's own flags. They replace the node's flags of the same name. */
const OWN_FLAGS = {
  nodes: TEXT,
  "read-replicas": { ...TEXT, default: "0" },
  site: { ...TEXT, multiple: true },
  "client-site": TEXT,
  port: { ...TEXT, default: "7001" },
  "peer-port": TEXT,
  "redis-port": TEXT,
  "redis-cluster-port": TEXT,
  data: { ...TEXT, default: ".pontoon" },
  partitions: { ...TEXT, default: "8" },
  redis: { type: "boolean", default: true },
  "no-redis": { type: "boolean", default: false },
  "no-restart": { type: "boolean", default: false },
  cache: { ...TEXT, multiple: true },
  fresh: { type: "boolean", default: false },
  help: { type: "boolean", short: "h", default: false },
} as const;

function readFlags(args: string[]) {
  try {
    const { version: _, ...options } = { ...NODE_FLAGS, ...OWN_FLAGS };
    const { values, tokens } = parseArgs({ args, strict: true, tokens: true, options });
    const given = tokens.filter((token) => token.kind === "option");
    const nodeOptions = given.filter(({ name }) => !(name in OWN_FLAGS))
      .flatMap(({ name, value }) => forwardFlag(name, value));
    const shapeFlags = SHAPE_FLAGS.filter((flag) => given.some(({ name }) => name === flag));
    const givenShape = new Map(shapeFlags.map((flag) => [flag, Number(values[flag])]));
    return { values, nodeOptions, givenShape };
  } catch (cause) {
    const message = cause instanceof Error ? cause.message : String(cause);
    throw new ClusterError(`${message.split(/\.\s|\n/)[0]} (--help lists the options)`);
  }
}

function readSites(values: readonly string[] = []): Site[] {
  try {
    return parseSites(values);
  } catch (cause) {
    throw new ClusterError((cause as Error).message);
  }
}

/**
 * Parses the command line.
 *
 * @returns Undefined if the user asked for help.
 * @throws ClusterError if a flag is unknown or out of range.
 */
export function parseOptions(args: string[]): ClusterOptions | undefined {
  const { values, nodeOptions, givenShape } = readFlags(args);
  if (values.help) return undefined;
  const voters = integer(values.nodes ?? String(NODES_DEFAULT), "--nodes", 1, NODES_MAX);
  const readReplicasMax = Math.min(READ_REPLICAS_MAX, NODES_MAX - voters);
  const readReplicas = integer(values["read-replicas"], "--read-replicas", 0, readReplicasMax);
  const sites = readSites(values.site);
  const count = voters + readReplicas + sites.length;
  const firstPort = integer(values.port, "--port", 1, PORT_MAX - count + 1);
  if (values.data === "") throw new ClusterError("--data takes a directory: got nothing");
  const dataDir = resolve(values.data);
  const portOf = (flag: "peer-port" | "redis-port" | "redis-cluster-port", distance: number) => {
    const given = values[flag];
    if (given !== undefined) return integer(given, `--${flag}`, 1, PORT_MAX - count + 1);
    const above = firstPort + distance + count - 1 <= PORT_MAX;
    return firstPort + (above ? distance : -distance);
  };
  const peerPort = portOf("peer-port", PEER_PORT_DISTANCE);
  const redisPorts = values["no-redis"] ? {} : {
    redisPorts: {
      plain: portOf("redis-port", REDIS_PORT_DISTANCE),
      cluster: portOf("redis-cluster-port", REDIS_CLUSTER_PORT_DISTANCE),
    },
  };
  assertApart(count, {
    "--port": firstPort,
    "--peer-port": peerPort,
    "--redis-port": redisPorts.redisPorts?.plain,
    "--redis-cluster-port": redisPorts.redisPorts?.cluster,
  });
  const partitions = integer(values.partitions, "--partitions", 1, PARTITIONS_MAX);
  const place = { port: firstPort, peerPort, ...redisPorts, dataDir };
  const nodes = Array.from({ length: voters }, (_, index) => nodeSpec(index + 1, place));
  const restart = !values["no-restart"];
  const shape = {
    nodes,
    givenShape,
    partitions,
    ...readReplicas > 0 && { readReplicas },
    ...sites.length > 0 && { sites },
    ...values["client-site"] !== undefined && { clientSite: values["client-site"] },
  };
  for (const prefix of values.cache ?? []) {
    const doubt = findCachePrefixDoubt(prefix);
    if (doubt === undefined) continue;
    throw new ClusterError(
      `Cannot use --cache ${JSON.stringify(prefix)}: ${doubt}. To evict such keys, start without ` +
        "it and run kv cache PREFIX allkeys-lru",
    );
  }
  const caches = values.cache && { caches: values.cache };
  const warnings = [
    ...parseHosts(values["allow-host"] ?? []).warnings,
    ...parseOrigins(values["cors-origin"] ?? []).warnings,
  ];
  return { ...place, ...shape, ...caches, fresh: values.fresh, restart, nodeOptions, warnings };
}

/** Throws ClusterError if two port ranges overlap. */
function assertApart(count: number, firsts: Readonly<Record<string, number | undefined>>): void {
  const given = Object.entries(firsts).filter((one): one is [string, number] =>
    one[1] !== undefined
  );
  for (const [flag, first] of given) {
    const other = given.find(([name, port]) => name !== flag && Math.abs(port - first) < count);
    if (other === undefined) continue;
    throw new ClusterError(
      `${flag} ${first} and ${other[0]} ${other[1]} are too close for ${count} nodes each`,
    );
  }
}

/** Returns the addresses and paths of node `number`, counting from 1. */
export function nodeSpec(
  number: number,
  place: Pick<ClusterOptions, "port" | "peerPort" | "redisPorts" | "dataDir">,
): NodeSpec {
  const { port, peerPort, redisPorts, dataDir } = place;
  const name = `n${number}`;
  const addressFrom = (firstPort: number) => `${HOST}:${firstPort + number - 1}`;
  return {
    name,
    http: addressFrom(port),
    peer: addressFrom(peerPort),
    ...(redisPorts === undefined ? {} : {
      redis: { plain: addressFrom(redisPorts.plain), cluster: addressFrom(redisPorts.cluster) },
    }),
    dataDir: join(dataDir, name),
    logPath: join(dataDir, name, "node.log"),
  };
}

/** Returns the value for a node's `--initial` flag. */
export function initialList(nodes: readonly NodeSpec[]): string {
  return nodes.map(({ name, peer }) => `${name}=${peer}`).join(",");
}
