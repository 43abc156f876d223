// Entry point of the gateway process, which serves the key API on top of another store, with one
// port per node. Its arguments are the store's name, a JSON list of `Front`s, and optionally the
// `Routes` to the clients' proxy. It exits when stdin closes.

import { rerouteConnections } from "../links/reroute.ts";
import type { Front } from "./gateways.ts";
import { keyApi, type Store } from "./api_adapter.ts";

/**
 * Store factories by name. They import lazily because each client library needs different
 * permissions.
 */
const STORES: Readonly<Record<string, (target: string) => Promise<Store>>> = {
  "etcd": async (target) => (await import("./external/etcd_store.ts")).etcdStore(target),
  "redis": async (target) => (await import("./external/redis_store.ts")).redisStore(target),
  "redis-sentinel": async (target) =>
    (await import("./external/redis_store.ts")).sentinelStore(JSON.parse(target)),
  "redis-cluster": async (target) =>
    (await import("./external/redis_store.ts")).clusterStore(JSON.parse(target)),
  "postgres": async (target) =>
    (await import("./external/postgres_store.ts")).postgresStore(JSON.parse(target)),
  "postgres-sync": async (target) =>
    (await import("./external/postgres_store.ts")).postgresStore(JSON.parse(target), true),
  "deno-kv": async (target) => (await import("./deno_kv_store.ts")).remoteStore(target),
  "deno-kv-file": async (file) => {
    const { KvStore } = await import("./deno_kv_store.ts");
    return new KvStore(await Deno.openKv(file));
  },
};

export function serve(listen: string, handler: (request: Request) => Promise<Response>): void {
  const [hostname, port] = listen.split(":") as [string, string];
  Deno.serve({ hostname, port: Number(port), onListen: () => {} }, handler);
}

/** Exits the process when stdin closes. */
export async function endWithInput(): Promise<never> {
  const buffer = new Uint8Array(64);
  while (await Deno.stdin.read(buffer) !== null);
  Deno.exit(0);
}

if (import.meta.main) {
  const [kind, list, routes] = Deno.args as [string, string, string?];
  if (routes !== undefined) rerouteConnections(JSON.parse(routes));
  for (const { listen, target } of JSON.parse(list) as Front[]) {
    serve(listen, keyApi(await STORES[kind]!(target)));
  }
  await endWithInput();
}
