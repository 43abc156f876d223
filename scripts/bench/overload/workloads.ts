// The clients of the overload benchmark. Each has the bounds that its real counterpart has by
// default: the SDK's `maxInFlight`, a pool of HTTP connections, or a Redis client's buffer.

import { pathToFileURL } from "node:url";
import { Redis } from "ioredis";
import type { PontoonError } from "../../../src/client/mod.ts";
import { pick, TEXT } from "../runner/clients.ts";
import { grpcBody } from "../support/etcd.ts";
import { GrpcConnection } from "../support/grpc_connection.ts";
import { createPool, HttpConnection } from "../support/http_connection.ts";

export const WORKLOADS = ["put", "txn", "http", "redis", "etcd"] as const;

const KEY_COUNT = 60_000;
const CLIENTS = 6;
const HTTP_CONNECTIONS = 3000;
/** Commands that one Redis connection has outstanding, beyond which its program waits. */
const REDIS_OUTSTANDING_MAX = 2000;

/** `none` means that the request had no effect. */
export type Outcome = "ok" | "none" | "unknown";

export interface Workload {
  /** Sends a write. Never rejects. */
  send(): Promise<Outcome>;
}

export interface Target {
  readonly hosts: readonly string[];
  readonly redisPorts: readonly number[];
  readonly timeoutMs: number;
  /** The checkout whose SDK is used. Default: this one. */
  readonly sdk: string | undefined;
}

let serial = 0;
const nextKey = (): string => `k${serial++ % KEY_COUNT}`;

/** Lets successive requests use one client for a while, as the requests of one program do. */
const takeTurn = <T>(clients: readonly T[]): T => clients[(serial >> 4) % clients.length];

async function connectSdk(
  isTxn: boolean,
  { hosts, timeoutMs, sdk }: Target,
  stack: AsyncDisposableStack,
): Promise<Workload> {
  const { connect }: typeof import("../../../src/client/mod.ts") = await import(
    sdk === undefined
      ? "../../../src/client/mod.ts"
      : pathToFileURL(`${sdk}/src/client/mod.ts`).href
  );
  const urls = hosts.map((host) => `http://${host}`);
  const clients = await Promise.all(
    Array.from({ length: CLIENTS }, () => connect(urls, { timeoutMs })),
  );
  for (const kv of clients) stack.defer(() => kv.close());
  return {
    send() {
      const kv = takeTurn(clients);
      const call = isTxn
        ? kv.atomic().set(nextKey(), TEXT).set(nextKey(), TEXT).set(nextKey(), TEXT).commit()
        : kv.set(nextKey(), TEXT);
      return call.then(() => "ok", (error: PontoonError) => error.outcome);
    },
  };
}

function connectHttp({ hosts, timeoutMs }: Target): Workload {
  const lend = createPool(hosts, HttpConnection.open);
  const [body, headers] = [new TextEncoder().encode(TEXT), `pontoon-timeout-ms: ${timeoutMs}\r\n`];
  let inFlight = 0;
  return {
    async send() {
      if (inFlight === HTTP_CONNECTIONS) return "none";
      inFlight++;
      let status = 0;
      await lend(async (connection, host) => {
        status = await connection.send({
          host,
          method: "PUT",
          path: `/key/${nextKey()}`,
          body,
          headers,
        });
        return true;
      });
      inFlight--;
      return status === 503 ? "none" : status >= 200 && status < 300 ? "ok" : "unknown";
    },
  };
}

/** An error reply counts as `unknown`, and a command that was never sent as `none`. */
function connectRedis({ redisPorts }: Target, stack: AsyncDisposableStack): Workload {
  const clients = Array.from({ length: CLIENTS }, (_, i) => {
    const redis = new Redis(redisPorts[i % redisPorts.length], "127.0.0.1");
    stack.defer(() => redis.disconnect());
    return { redis, outstanding: 0 };
  });
  return {
    async send() {
      const client = takeTurn(clients);
      const key = nextKey();
      if (client.outstanding === REDIS_OUTSTANDING_MAX) return "none";
      client.outstanding++;
      const isOk = await client.redis.set(key, TEXT).then(() => true, () => false);
      client.outstanding--;
      return isOk ? "ok" : "unknown";
    },
  };
}

/** Puts over one gRPC connection per node, without retries. A late response counts as a timeout. */
async function connectEtcd(
  { hosts, timeoutMs }: Target,
  stack: AsyncDisposableStack,
): Promise<Workload> {
  const connections = await Promise.all(hosts.map(GrpcConnection.open));
  for (const connection of connections) stack.defer(() => connection.close());
  return {
    async send() {
      const deadlineMs = performance.now() + timeoutMs;
      const connection = connections[pick(connections.length)];
      const isOk = await connection.call(
        "/etcdserverpb.KV/Put",
        grpcBody(nextKey(), TEXT),
        timeoutMs,
      );
      return isOk && performance.now() <= deadlineMs ? "ok" : "unknown";
    },
  };
}

export function connectWorkload(
  kind: string,
  target: Target,
  stack: AsyncDisposableStack,
): Promise<Workload> | Workload {
  if (kind === "http") return connectHttp(target);
  if (kind === "redis") return connectRedis(target, stack);
  return kind === "etcd" ? connectEtcd(target, stack) : connectSdk(kind === "txn", target, stack);
}
