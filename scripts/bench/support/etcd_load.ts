// Loads an etcd leader over gRPC with single-key puts, linearizable gets, or transactions.

import { Buffer } from "node:buffer";
import { type EtcdCluster, grpcBody, grpcTxnBody } from "./etcd.ts";
import { h2load, type LoadResult } from "./h2load.ts";

export interface EtcdLoad {
  /** The gRPC method. `Txn` puts three keys. */
  readonly method: "Put" | "Range" | "Txn";
  readonly connections: number;
  /** Concurrent requests per connection. Default: 1. */
  readonly streams?: number;
  readonly seconds: number;
}

/**
 * Runs the load, writing request bodies to `folder`. Throws if etcd applied fewer writes than it
 * acknowledged.
 */
export async function loadEtcd(
  cluster: EtcdCluster,
  folder: string,
  { method, connections, streams, seconds }: EtcdLoad,
): Promise<LoadResult> {
  const key = "bench";
  const value = "v".repeat(128);
  const bodyFile = `${folder}/${method}.grpc`;
  const keys = ["one", "two", "three"];
  const body = method === "Txn"
    ? grpcTxnBody(keys, value)
    : method === "Put"
    ? grpcBody(key, value)
    : grpcBody(key);
  Deno.writeFileSync(bodyFile, Buffer.from(body, "latin1"));
  const before = await cluster.revision();
  const result = await h2load({
    url: `${await cluster.leader()}/etcdserverpb.KV/${method}`,
    connections,
    streams,
    seconds,
    http1: false,
    bodyFile,
    headers: ["content-type: application/grpc", "te: trailers"],
  });
  const applied = await cluster.revision() - before;
  if (method !== "Range" && applied < result.perSecond * seconds) {
    throw new Error("etcd applied fewer writes than h2load counted as successful");
  }
  return result;
}
