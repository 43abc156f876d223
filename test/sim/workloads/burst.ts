// The interface of the workloads that run in bursts. Between bursts, partitions go idle. Each
// workload owns its keys, and names them in every request, so that a fault excuses an error only if
// it can affect their partitions.

import type { PartitionId } from "../../../src/base/ids.ts";
import { TestClient } from "../../redis/client.ts";
import type { Environment } from "./api/environment.ts";
import { classifyFailure } from "./api/redis/failures.ts";
import type { ClusterChecks } from "../checks/cluster_checks.ts";
import type { HttpClient } from "./http_client.ts";
import { Violation } from "../checks/invariants/violation.ts";
import type { Outages } from "../faults/outages.ts";
import type { SimNode } from "../world/sim_node.ts";

/** Time after which a Redis client gives up its connection. A node responds much earlier. */
const REDIS_TIMEOUT_MS = 12_000;
const DIAL_TIMEOUT_MS = 500;

export type Command = readonly (string | number)[];

export interface BurstHost {
  readonly env: Environment<SimNode>;
  /** Client that reports its errors by itself. */
  readonly http: HttpClient;
  readonly checks: ClusterChecks;
  readonly outages: Outages;
  readonly partitions: readonly PartitionId[];
  /** Largest difference between two wall clocks in the run. */
  readonly clockSkewMs: number;
  /** The error that most wall clocks have now, and that the clients share. */
  readonly clockOffsetMs: number;
  /** Returns a running node, if there is one. */
  pickNode(): SimNode | undefined;
}

/** The node through which a burst is sent, and the partition that it uses most. */
export interface Aim {
  readonly node: SimNode;
  readonly partition: PartitionId;
  /** Whether no further fault will come, so that a long burst would show nothing more. */
  readonly isLate?: boolean;
}

export interface BurstWorkload {
  /** Sends one burst, and checks its results. Several bursts may run at once. */
  burst(aim: Aim): Promise<void>;
  /** Closes clients, and deletes data that a disk may have no room for, after the last burst. */
  release?(): Promise<void>;
  /** Checks the final state of the partitions that have survived. */
  conclude?(): Promise<void>;
}

/** Picks a node, preferably one without a replica of the partition, where a command takes most steps. */
export function pickOutsider({ checks, pickNode }: BurstHost, { node, partition }: Aim): SimNode {
  const hosts = checks.truth.listVoterSets(partition).flat().map(({ node }) => node);
  return [pickNode(), pickNode(), pickNode()].find((one) => one && !hosts.includes(one)) ?? node;
}

/** Deletes the keys with `prefix` after their hash tag, in each partition that has survived. */
export async function deletePrefix(host: BurstHost, prefix: string): Promise<void> {
  const { checks: { prober, truth }, partitions, pickNode } = host;
  const surviving = partitions.filter((partition) => truth.hasMajority(partition, () => true));
  await Promise.all(surviving.map(async (partition) => {
    const [node, path] = [pickNode(), `/keys?prefix=${prober.findTag(partition)}${prefix}`];
    if (node !== undefined) await prober.insist(node, { method: "DELETE", path });
  }));
}

export function requireThat(invariant: string, holds: boolean, describe: () => string): void {
  if (!holds) throw new Violation(invariant, describe());
}

/** A reply, or an error whose outcome is `failure`. */
export interface Result {
  readonly reply: unknown;
  readonly failure: "none" | "unknown" | undefined;
  readonly sentMs: number;
  readonly repliedMs: number;
}

/** A Redis connection that sends each command at once, and reports each error that needs a reason. */
export class RedisConnection implements Disposable {
  readonly #env: Environment<SimNode>;
  readonly #node: SimNode;
  readonly #client: TestClient;
  /** Time since which the connection may have been broken. */
  #repliedMs: number;

  private constructor(env: Environment<SimNode>, node: SimNode, client: TestClient, atMs: number) {
    this.#env = env;
    this.#node = node;
    this.#client = client;
    this.#repliedMs = atMs;
  }

  /**
   * Returns undefined if the node has no Redis port, or cannot be reached. The client reads no
   * reply until `reading` has resolved.
   */
  static async open(
    env: Environment<SimNode>,
    node: SimNode,
    database = 0,
    reading?: Promise<void>,
  ) {
    const dialledMs = performance.now();
    const socket = await env.network.dial(env.locate(node).redis, DIAL_TIMEOUT_MS).catch(() => {});
    if (socket === undefined) return undefined;
    if (reading !== undefined) {
      const read = socket.read.bind(socket);
      socket.read = (into) => reading.then(() => read(into));
    }
    const connection = new RedisConnection(env, node, new TestClient(socket), dialledMs);
    if (database === 0 || !(await connection.send(["SELECT", database], [])).failure) {
      return connection;
    }
    connection[Symbol.dispose]();
  }

  /** @param keys keys of all partitions that the command needs, or undefined if it needs all */
  async send(command: Command, keys: readonly string[] | undefined): Promise<Result> {
    const [env, node, sentMs] = [this.#env, this.#node, performance.now()];
    const timer = setTimeout(() => this[Symbol.dispose](), REDIS_TIMEOUT_MS);
    const lost = this.#client.closed.then(() => [new Error("connection closed")]);
    const [reply] = await Promise.race([this.#client.pipeline([command]), lost]);
    clearTimeout(timer);
    const [failure, repliedMs] = [classifyFailure(reply), performance.now()];
    env.note(
      `to ${node.name}`,
      `${command.slice(0, 4).join(" ").slice(0, 80)} -> ${`${reply}`.slice(0, 200)}`,
    );
    const isBroken = `${reply}`.includes("connection closed");
    // A transaction is discarded for the error of one of its commands.
    if (failure !== undefined && !`${reply}`.includes("EXECABORT")) {
      const elapsedMs = repliedMs - (isBroken ? Math.min(sentMs, this.#repliedMs) : sentMs);
      env.onError(`${(reply as Error).message} (${command[0]})`, { node, keys, elapsedMs });
    }
    if (!isBroken) this.#repliedMs = repliedMs;
    return { reply, failure, sentMs, repliedMs };
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}
