// Starts the systems that the benchmark runner compares, and loads the keys that its clients read.

import { TestCluster, type TestClusterOptions } from "../../support/cluster.ts";
import { EtcdCluster, grpcTxnBody } from "../support/etcd.ts";
import { fill } from "../support/fill.ts";
import { GrpcConnection } from "../support/grpc_connection.ts";
import { hasPrograms } from "../support/programs.ts";
import {
  connectByHttp,
  connectByRedisCluster,
  connectBySdk,
  connectToEtcd,
  KEY_COUNT,
  TEXT,
} from "./clients.ts";
import type { System } from "./runner.ts";

const READY_TIMEOUT_MS = 120_000;
/** Puts per transaction that loads etcd. They must fit in one HTTP/2 frame. */
const ETCD_LOAD_KEYS = 100;

export const PONTOON_CLIENTS = ["http", "sdk", "redis-cluster"] as const;
export const ETCD_CLIENTS = ["multiplexed", "separate"] as const;

/** Describes a Pontoon cluster whose clients spread their requests over all nodes. */
export function pontoon(
  name: string,
  options: TestClusterOptions,
  clients: readonly string[] = ["http"],
): System {
  const start: System["start"] = async (stack) => {
    const redis = clients.includes("redis-cluster");
    const cluster = stack.use(TestCluster.start({ redis, ...options }));
    await cluster.ready(READY_TIMEOUT_MS);
    const { nodes } = cluster;
    const hosts = nodes.map(({ http }) => http);
    await fill(hosts[0], KEY_COUNT, (i) => ({ key: `k${i}`, value: TEXT }));
    return {
      pids: nodes.map(({ process }) => process!.pid),
      clients: {
        ...clients.includes("http") && { http: connectByHttp(hosts) },
        ...clients.includes("sdk") && { sdk: await connectBySdk(hosts, stack) },
        ...redis && { "redis-cluster": connectByRedisCluster(nodes[0].redis.cluster, stack) },
      },
    };
  };
  return { name, start };
}

/** Describes a three-node etcd. Returns no system if etcd is missing or no client is selected. */
export function etcd(clients: readonly string[] = ["multiplexed"]): System[] {
  const selected = ETCD_CLIENTS.filter((client) => clients.includes(client));
  if (selected.length === 0) return [];
  if (!hasPrograms("etcd")) {
    console.log("skipped: needs etcd (apt-get install etcd-server): no comparison");
    return [];
  }
  const start: System["start"] = async (stack) => {
    const cluster = stack.use(await EtcdCluster.start(3));
    const hosts = cluster.clients.map((url) => new URL(url).host);
    const loader = await GrpcConnection.open(hosts[0]);
    for (let first = 0; first < KEY_COUNT; first += ETCD_LOAD_KEYS) {
      const keys = Array.from({ length: ETCD_LOAD_KEYS }, (_, i) => `k${first + i}`);
      if (!await loader.call("/etcdserverpb.KV/Txn", grpcTxnBody(keys, TEXT))) {
        throw new Error("Cannot load the keys into etcd");
      }
    }
    loader.close();
    const connected = selected.map(async (name) => [name, await connectToEtcd(hosts, name)]);
    return {
      pids: [...cluster.pids.values()],
      clients: Object.fromEntries(await Promise.all(connected)),
    };
  };
  return [{ name: "etcd", isBaseline: true, isNative: true, start }];
}
