// Starts local etcd clusters with default settings for comparison, and encodes gRPC requests for
// them.

import { freePorts } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { Background } from "./programs.ts";

export class EtcdCluster implements AsyncDisposable {
  readonly clients: string[] = [];
  readonly #children: Background[] = [];
  readonly #dir = Deno.makeTempDirSync({ prefix: "pontoon-etcd-", dir: benchDir() });

  /** Starts a cluster. `dataDir` returns a member's directory, which is temporary by default. */
  static async start(
    nodes: number,
    flags: readonly string[] = [],
    dataDir?: (member: number) => string,
  ): Promise<EtcdCluster> {
    const cluster = new EtcdCluster();
    const ports = freePorts(2 * nodes);
    const peers = Array.from({ length: nodes }, (_, i) => `http://127.0.0.1:${ports[2 * i + 1]}`);
    const initial = peers.map((peer, i) => `e${i}=${peer}`).join(",");
    for (let i = 0; i < nodes; i++) {
      const client = `http://127.0.0.1:${ports[2 * i]}`;
      cluster.clients.push(client);
      cluster.#children.push(
        new Background("etcd", [
          ...["--name", `e${i}`, "--data-dir", dataDir?.(i) ?? `${cluster.#dir}/e${i}`],
          ...["--listen-client-urls", client, "--advertise-client-urls", client],
          ...["--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i]],
          ...["--initial-cluster", initial, "--initial-cluster-state", "new"],
          ...["--logger", "zap", "--log-level", "error"],
          ...flags,
        ]),
      );
    }
    await until("etcd has a leader", 20_000, () => cluster.leader().catch(() => undefined));
    return cluster;
  }

  /** Process IDs by node name. */
  get pids(): Map<string, number> {
    return new Map(this.#children.map(({ pid }, i) => [`e${i}`, pid]));
  }

  /** Returns the leader's client URL, or undefined if there is no leader. */
  async leader(): Promise<string | undefined> {
    for (const client of this.clients) {
      const status = await this.#post(client, "/v3/maintenance/status", {});
      const header = status.header as { member_id: string } | undefined;
      if (header !== undefined && header.member_id === status.leader) return client;
    }
    return undefined;
  }

  /** Returns the store revision, which increases by one per write. */
  async revision(): Promise<number> {
    const response = await this.#post(this.clients[0], "/v3/kv/range", { key: "AA==" });
    return Number((response.header as { revision: string }).revision);
  }

  async #post(client: string, path: string, body: unknown): Promise<Record<string, unknown>> {
    const response = await fetch(client + path, { method: "POST", body: JSON.stringify(body) });
    return await response.json();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#children) await child[Symbol.asyncDispose]();
    Deno.removeSync(this.#dir, { recursive: true });
  }
}

/** Returns `PONTOON_BENCH_DIR`, or undefined to use the system's temporary directory. */
export function benchDir(): string | undefined {
  return Deno.env.get("PONTOON_BENCH_DIR");
}

/**
 * Encodes a gRPC request whose protobuf message has the given bytes fields, numbered from 1. The
 * fields and the result have one character per byte.
 */
export function grpcBody(...fields: readonly string[]): string {
  return framed(fields.reduce((message, field, i) => message + lengthDelimited(i + 1, field), ""));
}

/**
 * Encodes a gRPC transaction that puts `value` to each of `keys`. With `operators`, it first compares
 * each key's revision with 0.
 */
export function grpcTxnBody(
  keys: readonly string[],
  value: string,
  operators: readonly ("=" | ">")[] = [],
): string {
  // The fields of `Compare`: result (1) is EQUAL or GREATER, target (2) is MOD, mod_revision (6) is 0.
  const compare = (operator: string, i: number) =>
    `\x08${operator === "=" ? "\x00" : "\x01"}\x10\x02${lengthDelimited(3, keys[i])}\x30\x00`;
  const put = (key: string) => lengthDelimited(1, key) + lengthDelimited(2, value);
  return framed(
    operators.map((operator, i) => lengthDelimited(1, compare(operator, i))).join("") +
      keys.map((key) => lengthDelimited(2, lengthDelimited(2, put(key)))).join(""),
  );
}

/** Encodes a length-delimited protobuf field. */
function lengthDelimited(field: number, content: string): string {
  let head = String.fromCharCode((field << 3) | 2);
  let { length } = content;
  for (; length > 0x7f; length >>>= 7) head += String.fromCharCode((length & 0x7f) | 0x80);
  return head + String.fromCharCode(length) + content;
}

function framed(message: string): string {
  const { length } = message;
  return String.fromCharCode(
    0,
    length >>> 24,
    length >> 16 & 255,
    length >> 8 & 255,
    length & 255,
  ) +
    message;
}
