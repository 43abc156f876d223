// The load generators of the benchmark runner, one per protocol. Equal workload names mean equal
// work: uniformly random keys, 128-byte values, durable writes and linearizable reads.

import { Cluster as RedisCluster } from "ioredis";
import { connect } from "../../../src/client/mod.ts";
import { grpcBody, grpcTxnBody } from "../support/etcd.ts";
import { GrpcConnection } from "../support/grpc_connection.ts";
import { HttpConnection, type HttpRequest } from "../support/http_connection.ts";

export const KEY_COUNT = 20_000;
export const TEXT = "v".repeat(128);
/** The share of `txn-if` transactions whose comparison is false. */
const FALSE_SHARE = 0.05;
const encoder = new TextEncoder();
const VALUE = encoder.encode(TEXT);

/** One request. It resolves to whether the request succeeded. */
export type Operation = () => Promise<boolean>;

/** The workloads that a client can send, by name. */
export type Client = Readonly<Record<string, Operation>>;

const pick = (count: number): number => Math.floor(Math.random() * count);
const randomKey = (): string => `k${pick(KEY_COUNT)}`;
const succeeds = (call: Promise<unknown>): Promise<boolean> => call.then(() => true, () => false);

function pickThreeKeys(): string[] {
  // etcd rejects a transaction that names a key twice.
  const keys = new Set<string>();
  while (keys.size < 3) keys.add(randomKey());
  return [...keys];
}

/** Returns the workloads that mix gets and puts. */
function createMixes(get: Operation, put: Operation): Client {
  const mix = (getShare: number) => () => Math.random() < getShare ? get() : put();
  return { put, get, "50/50": mix(0.5), "95/5": mix(0.95) };
}

/**
 * Returns the workloads that put three keys atomically. `txn-if` first compares the revision of
 * each key with 0, and `send` gets one operator per comparison.
 */
function createTransactions(
  send: (keys: readonly string[], operators: readonly ("=" | ">")[]) => Promise<boolean>,
): Client {
  return {
    "txn": () => send(pickThreeKeys(), []),
    "txn-if": () => send(pickThreeKeys(), [">", ">", Math.random() < FALSE_SHARE ? "=" : ">"]),
  };
}

function createTxnDocument(keys: readonly string[], operators: readonly ("=" | ">")[]) {
  const then = keys.map((key) => ({ op: "put" as const, key, value: TEXT }));
  if (operators.length === 0) return { then };
  return { if: operators.map((op, i) => ({ key: keys[i], op, revision: 0 })), then };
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
export function connectByHttp(hosts: readonly string[]): Client {
  const lend = createPool(hosts, HttpConnection.open);
  const send = (method: HttpRequest["method"], path: string, body?: Uint8Array) =>
    lend(async (connection, host) => await connection.send({ host, method, path, body }) < 300);
  const post = (path: string, body: unknown) =>
    send("POST", path, encoder.encode(JSON.stringify(body)));
  return {
    ...createMixes(
      () => send("GET", `/key/${randomKey()}`),
      () => send("PUT", `/key/${randomKey()}`, VALUE),
    ),
    ...createTransactions((keys, operators) => post("/txn", createTxnDocument(keys, operators))),
  };
}

/** Connects to Pontoon with one instance of the SDK. */
export async function connectBySdk(
  hosts: readonly string[],
  stack: AsyncDisposableStack,
): Promise<Client> {
  const kv = await connect(hosts.map((host) => `http://${host}`));
  stack.defer(() => kv.close());
  return {
    ...createMixes(() => succeeds(kv.get(randomKey())), () => succeeds(kv.set(randomKey(), TEXT))),
    ...createTransactions((keys, operators) =>
      succeeds(kv.txn(createTxnDocument(keys, operators)))
    ),
  };
}

/** Connects to a cluster-mode Redis port with ioredis, which sends each key to its leader. */
export function connectByRedisCluster(port: number, stack: AsyncDisposableStack): Client {
  const redis = new RedisCluster([{ host: "127.0.0.1", port }], { enableAutoPipelining: true });
  stack.defer(() => redis.disconnect());
  return createMixes(
    () => succeeds(redis.get(randomKey())),
    () => succeeds(redis.set(randomKey(), TEXT)),
  );
}

/**
 * Connects to etcd over gRPC: with one connection per node, as etcd's own clients do, or with one
 * connection per request in flight.
 */
export async function connectToEtcd(
  hosts: readonly string[],
  connections: "multiplexed" | "separate",
): Promise<Client> {
  let lend = createPool(hosts, GrpcConnection.open);
  if (connections === "multiplexed") {
    const shared = await Promise.all(hosts.map(GrpcConnection.open));
    lend = (use) => {
      const node = pick(hosts.length);
      return use(shared[node], hosts[node]);
    };
  }
  const call = (method: string, body: string) =>
    lend((connection) => connection.call(`/etcdserverpb.KV/${method}`, body));
  return {
    ...createMixes(
      () => call("Range", grpcBody(randomKey())),
      () => call("Put", grpcBody(randomKey(), TEXT)),
    ),
    ...createTransactions((keys, operators) => call("Txn", grpcTxnBody(keys, TEXT, operators))),
  };
}
