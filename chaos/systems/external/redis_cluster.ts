// Redis or Valkey Cluster as a system under test, with one shard per node. Each node runs the
// master of one shard and the replica of the next, so any one node may fail. `redis-cluster-sync`
// uses WAIT to acknowledge a write only after the replica has it.

import { createHash } from "node:crypto";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import type { PartitionStatus } from "../../types.ts";
import { until } from "../../base/sleep.ts";
import { type Layout, split } from "../network_layout.ts";
import type { ExternalSystem } from "./external_system.ts";
import {
  formatDirSetting,
  isLinked,
  readClock,
  redisUnavailableReason,
  redisVersions,
  sendCommand,
  twoServers,
} from "./redis.ts";

const SLOTS = 16_384;
/** Time after which an unreachable master is failed over and an isolated master rejects clients. */
const NODE_TIMEOUT_MS = 1000;
const FORMED_TIMEOUT_MS = 40_000;

/** One Redis server process. */
interface Server {
  /** Name of the node that the server runs on. */
  readonly node: string;
  readonly host: string;
  readonly port: number;
  readonly busPort: number;
  readonly shard: number;
  readonly isMaster: boolean;
}

/** Returns the server's cluster node ID, 40 hexadecimal digits. */
function idOf({ shard, isMaster }: Server): string {
  return createHash("sha1").update(`${shard} ${isMaster}`).digest("hex");
}

/** Returns two servers per node: all masters, followed by all replicas. */
function serversOf({ locations }: Layout): Server[] {
  return [true, false].flatMap((isMaster) =>
    locations.map(({ name, http, peer, ports }, i) => ({
      node: name,
      host: split(http).host,
      port: isMaster ? split(http).port : ports!.replica!,
      busPort: isMaster ? split(peer).port : ports!.replicaBus!,
      shard: isMaster ? i : (i + 1) % locations.length,
      isMaster,
    }))
  );
}

/** Returns the initial `nodes.conf` of `own`, which describes the fully formed cluster. */
function nodesFile(own: Server, servers: readonly Server[]): string {
  const masters = servers.filter(({ isMaster }) => isMaster);
  const bound = (shard: number) => Math.floor(shard * SLOTS / masters.length);
  const lines = servers.map((server) => {
    const { host, port, busPort, shard, isMaster } = server;
    const flags = `${server === own ? "myself," : ""}${isMaster ? "master" : "slave"}`;
    const master = isMaster ? "-" : idOf(masters[shard]!);
    const slots = isMaster ? ` ${bound(shard)}-${bound(shard + 1) - 1}` : "";
    const at = `${host}:${port}@${busPort}`;
    return `${idOf(server)} ${at} ${flags} ${master} 0 0 ${shard + 1} connected${slots}\n`;
  });
  return `${lines.join("")}vars currentEpoch ${masters.length} lastVoteEpoch 0\n`;
}

/**
 * Writes a server's configuration on its first start only, because the server updates the files.
 */
function writeConfiguration(own: Server, servers: readonly Server[], dir: string): string {
  const path = `${dir}/server.conf`;
  if (existsSync(path)) return path;
  mkdirSync(dir, { recursive: true });
  writeFileSync(`${dir}/nodes.conf`, nodesFile(own, servers));
  const lines = [
    ...[
      `port ${own.port}`,
      `cluster-port ${own.busPort}`,
      `bind ${own.host}`,
      formatDirSetting(dir),
    ],
    ...["protected-mode no", "appendonly yes", "repl-diskless-sync-delay 0"],
    ...["cluster-enabled yes", `cluster-node-timeout ${NODE_TIMEOUT_MS}`],
    ...["cluster-config-file nodes.conf", `cluster-announce-ip ${own.host}`],
  ];
  writeFileSync(path, `${lines.join("\n")}\n`);
  return path;
}

/**
 * Parses `CLUSTER NODES` output into the leader of each shard. Shards are named by their first
 * slot.
 */
export function shardsIn(
  text: string,
  nodeAt: (address: string) => string | undefined,
): PartitionStatus[] {
  const masters = text.split("\n").map((line) => line.split(" "))
    .filter(([, , flags = "", , , , , , slots]) => /master/.test(flags) && slots !== undefined)
    .map(([, at, flags, , , , epoch, , slots]) => ({
      slot: parseInt(slots!),
      term: Number(epoch),
      leader: /fail/.test(flags!) ? undefined : nodeAt(at!.replace(/@.*/, "")),
    }))
    .sort((a, b) => a.slot - b.slot);
  return masters.map(({ slot, term, leader }) => ({ partition: `slot ${slot}`, term, leader }));
}

export function redisCluster(isSync: boolean): ExternalSystem {
  return {
    name: `redis-cluster${isSync ? "-sync" : ""}`,
    features: ["kv", "sums", "ttl", "queues"],
    suffers: ["clocks", "space"],
    obstacle: redisUnavailableReason,
    ports: ["replica", "replicaBus"],
    endpoint: ({ http, ports }) => ({
      address: http,
      ports: { redis: split(http).port, cluster: split(http).port, replica: ports!.replica! },
      isHttp: false,
    }),
    nodes(layout) {
      const servers = serversOf(layout);
      const addressOf = ({ host, port }: Server) => `${host}:${port}`;
      const on = (name: string) => servers.filter(({ node }) => node === name);
      const nodeAt = (address: string) =>
        servers.find((server) => addressOf(server) === address)?.node;
      return {
        store: "redis-cluster",
        target: ({ name }) =>
          JSON.stringify({ servers: on(name).map(addressOf), copies: isSync ? 1 : 0 }),
        command({ name, dataDir }) {
          const [first, second] = on(name).map((server, i) =>
            writeConfiguration(server, servers, `${dataDir}/${i}`)
          );
          return twoServers(first!, second!);
        },
        async status({ name }) {
          const text = await sendCommand(addressOf(on(name)[0]!), "CLUSTER", "NODES") as string;
          return shardsIn(text, nodeAt);
        },
        /** Waits for the initial sync, without which a replica cannot take over. */
        examine: ({ name }) =>
          until(`${name}'s servers are replicating`, FORMED_TIMEOUT_MS, async () => {
            const linked = await Promise.all(on(name).map((one) => isLinked(addressOf(one))));
            return linked.every(Boolean);
          }).then(() => {}),
        clock: ({ name }) => readClock(addressOf(on(name)[0]!)),
        versions: redisVersions,
      };
    },
  };
}
