// Clients with one interface for the systems that `bench:peers` compares. Each spreads its requests
// over all nodes.

import { connect } from "../../../src/client/mod.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { type EtcdCluster, grpcBody, grpcTxnBody } from "./etcd.ts";
import { GrpcConnection } from "./grpc_connection.ts";
import { HttpConnection, type HttpRequest } from "./http_connection.ts";

const TEXT = "v".repeat(128);
const encoder = new TextEncoder();
const VALUE = encoder.encode(TEXT);

/** A system under load. Each operation resolves to whether it succeeded. */
export interface Store {
  readonly pids: readonly number[];
  put(key: string): Promise<boolean>;
  get(key: string): Promise<boolean>;
  putAll(keys: readonly string[]): Promise<boolean>;
}

/** Returns a uniformly random integer below `count`. */
export function pick(count: number): number {
  return Math.floor(Math.random() * count);
}

/** Returns a function that lends an idle connection to a random host, and opens one if needed. */
function createPool<Connection>(
  hosts: readonly string[],
  open: (host: string) => Promise<Connection>,
): (use: (connection: Connection, host: string) => Promise<boolean>) => Promise<boolean> {
  const idle = hosts.map((): Connection[] => []);
  return async (use) => {
    const node = pick(hosts.length);
    const connection = idle[node].pop() ?? await open(hosts[node]);
    const succeeded = await use(connection, hosts[node]);
    idle[node].push(connection);
    return succeeded;
  };
}

/** Connects to Pontoon over plain HTTP/1.1, with one connection per request in flight. */
export function connectByHttp({ nodes }: TestCluster): Store {
  const lend = createPool(nodes.map(({ http }) => http), HttpConnection.open);
  const send = (method: HttpRequest["method"], path: string, body?: Uint8Array) =>
    lend(async (connection, host) => await connection.send({ host, method, path, body }) < 300);
  return {
    pids: nodes.map(({ process }) => process!.pid),
    put: (key) => send("PUT", `/key/${key}`, VALUE),
    get: (key) => send("GET", `/key/${key}`),
    putAll(keys) {
      const then = keys.map((key) => ({ op: "put", key, value: TEXT }));
      return send("POST", "/txn", encoder.encode(JSON.stringify({ then })));
    },
  };
}

/** Connects to Pontoon with one instance of the SDK. */
export async function connectBySdk({ nodes }: TestCluster): Promise<Store & Disposable> {
  const kv = await connect(nodes.map(({ http }) => `http://${http}`));
  const succeeds = (call: Promise<unknown>) => call.then(() => true, () => false);
  return {
    pids: nodes.map(({ process }) => process!.pid),
    put: (key) => succeeds(kv.set(key, TEXT)),
    get: (key) => succeeds(kv.get(key)),
    putAll: (keys) =>
      succeeds(keys.reduce((atomic, key) => atomic.set(key, TEXT), kv.atomic()).commit()),
    [Symbol.dispose]: () => void kv.close(),
  };
}

/**
 * Connects to etcd over gRPC: with one connection per node, as etcd's own clients do, or with one
 * connection per request in flight.
 */
export async function connectToEtcd(
  cluster: EtcdCluster,
  connections: "multiplexed" | "separate",
): Promise<Store> {
  const hosts = cluster.clients.map((url) => new URL(url).host);
  let lend = createPool(hosts, GrpcConnection.open);
  if (connections === "multiplexed") {
    const shared = await Promise.all(hosts.map(GrpcConnection.open));
    lend = (use) => {
      const node = pick(hosts.length);
      return use(shared[node], hosts[node]);
    };
  }
  const call = (path: string, body: string) => lend((connection) => connection.call(path, body));
  return {
    pids: [...cluster.pids.values()],
    put: (key) => call("/etcdserverpb.KV/Put", grpcBody(key, TEXT)),
    get: (key) => call("/etcdserverpb.KV/Range", grpcBody(key)),
    putAll: (keys) => call("/etcdserverpb.KV/Txn", grpcTxnBody(keys, TEXT)),
  };
}
