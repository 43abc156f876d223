// Redis or Valkey with Sentinel as a system under test. Each node runs a server and a sentinel, and
// clients discover the master through their node's sentinel. Replication is asynchronous, but
// `redis-sentinel-sync` uses WAIT to acknowledge a write only after a majority has it.

import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import type { PartitionStatus } from "../../types.ts";
import { until } from "../../base/sleep.ts";
import { type Layout, type NodeLocation, split } from "../network_layout.ts";
import type { ExternalSystem } from "./external_system.ts";
import {
  formatDirSetting,
  isLinked,
  majorityReplicas,
  readClock,
  redisUnavailableReason,
  redisVersions,
  sendCommand,
  twoServers,
} from "./redis.ts";

/** Name of the monitored master. */
const MASTER = "chaos";
const FORMED_TIMEOUT_MS = 40_000;

/**
 * Writes a node's configuration on its first start only, because Redis and Sentinel update the
 * files.
 */
function writeConfigurations(place: NodeLocation, { locations }: Layout): void {
  const { dataDir } = place;
  if (existsSync(`${dataDir}/server.conf`)) return;
  mkdirSync(dataDir, { recursive: true });
  const { host, port } = split(place.http);
  const master = split(locations[0]!.http);
  const lines = (...all: string[]) => `${all.join("\n")}\n`;
  writeFileSync(
    `${dataDir}/server.conf`,
    lines(
      ...[`port ${port}`, `bind ${host}`, "protected-mode no", formatDirSetting(dataDir)],
      ...["appendonly yes", "repl-diskless-sync-delay 0", `replica-announce-ip ${host}`],
      ...place === locations[0] ? [] : [`replicaof ${master.host} ${master.port}`],
    ),
  );
  const majority = Math.floor(locations.length / 2) + 1;
  writeFileSync(
    `${dataDir}/sentinel.conf`,
    lines(
      ...[`port ${split(place.peerListen).port}`, `bind ${host}`, "protected-mode no"],
      ...[formatDirSetting(dataDir), `sentinel announce-ip ${host}`],
      `sentinel monitor ${MASTER} ${master.host} ${master.port} ${majority}`,
      `sentinel down-after-milliseconds ${MASTER} 700`,
      `sentinel failover-timeout ${MASTER} 3000`,
      // List the replicas explicitly, because Sentinel discovers them only every ten seconds.
      ...locations.slice(1).map(({ http }) => split(http)).map((replica) =>
        `sentinel known-replica ${MASTER} ${replica.host} ${replica.port}`
      ),
    ),
  );
}

/** Returns the fields of `SENTINEL MASTER` from a node's sentinel. */
async function masterAt({ peerListen }: NodeLocation): Promise<ReadonlyMap<string, string>> {
  const words = await sendCommand(peerListen, "SENTINEL", "MASTER", MASTER) as string[];
  return new Map(words.flatMap((name, i) => i % 2 === 0 ? [[name, words[i + 1] ?? ""]] : []));
}

async function status(
  place: NodeLocation,
  { locations }: Layout,
): Promise<readonly PartitionStatus[]> {
  const master = await masterAt(place);
  // During a failover, those fields pair the new epoch with the old master's address.
  const announced = await sendCommand(
    place.peerListen,
    "SENTINEL",
    "GET-MASTER-ADDR-BY-NAME",
    MASTER,
  );
  const address = (announced as string[]).join(":");
  const leader = locations.find(({ http }) => http === address)?.name;
  return [{ partition: "1", term: Number(master.get("config-epoch") ?? 0), leader }];
}

export function redisSentinel(isSync: boolean): ExternalSystem {
  return {
    name: `redis-sentinel${isSync ? "-sync" : ""}`,
    features: ["kv", "sums", "ttl", "queues"],
    suffers: ["clocks", "space"],
    obstacle: redisUnavailableReason,
    endpoint: ({ http, peerListen }) => ({
      address: http,
      ports: { redis: split(http).port, sentinel: split(peerListen).port },
      isHttp: false,
    }),
    nodes: ({ locations }) => ({
      store: "redis-sentinel",
      target: ({ peerListen }) =>
        JSON.stringify({
          servers: [peerListen],
          name: MASTER,
          copies: isSync ? majorityReplicas(locations.length) : 0,
        }),
      command: (place, layout) => {
        writeConfigurations(place, layout);
        const { dataDir } = place;
        return twoServers(`${dataDir}/server.conf`, `${dataDir}/sentinel.conf`, "--sentinel");
      },
      status,
      /** Waits for sentinel discovery and the initial sync, which a failover requires. */
      examine: (place) =>
        until(`${place.name} has discovered the other nodes`, FORMED_TIMEOUT_MS, async () => {
          const master = await masterAt(place).catch(() => undefined);
          return Number(master?.get("num-other-sentinels")) >= locations.length - 1 &&
            await isLinked(place.http);
        }).then(() => {}),
      clock: ({ http }) => readClock(http),
      versions: redisVersions,
    }),
  };
}
