// The client with which the checks send their own requests. It retries, because the checks ask
// whether a request eventually succeeds.

import type { PartitionId } from "../../../src/base/ids.ts";
import type { Topology } from "../../../src/node/topology.ts";
import type { Scheduler } from "../world/clock.ts";
import { type Attempt, type HttpCall, HttpClient } from "../workloads/http_client.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimNode } from "../world/sim_node.ts";

/** Time for which a request is retried by default. */
const PATIENCE_MS = 20_000;
const RETRY_MS = 500;

export class Prober {
  readonly #scheduler: Scheduler;
  readonly #nodes: readonly SimNode[];
  readonly #http: HttpClient;
  readonly #tags = new Map<PartitionId, string>();
  #topology: Topology | undefined;

  constructor(scheduler: Scheduler, random: SeededRandom, nodes: readonly SimNode[]) {
    this.#scheduler = scheduler;
    this.#nodes = nodes;
    this.#http = new HttpClient(scheduler, random);
  }

  /** Returns the partition of `key`. The first call needs a running member. */
  findPartition(key: string): PartitionId {
    this.#topology ??= this.#nodes.map(({ process }) => process?.running?.node.topology)
      .find((topology) => topology?.isKnown)!;
    return this.#topology.partitionOf(key);
  }

  /** Returns a hash tag whose keys belong to `partition`. */
  findTag(partition: PartitionId): string {
    for (let i = 0; !this.#tags.has(partition); i++) {
      this.#tags.getOrInsert(this.findPartition(`{p${i}}`), `{p${i}}`);
    }
    return this.#tags.get(partition)!;
  }

  /** Sends a request until it is decided or the retries time out. Returns the last attempt. */
  async insist(
    node: SimNode,
    call: Omit<HttpCall, "headers">,
    patienceMs = PATIENCE_MS,
  ): Promise<Attempt> {
    const endMs = this.#scheduler.nowMs + patienceMs;
    for (;; await this.#http.pause(RETRY_MS)) {
      const attempt = await this.#http.send(node, { ...call, headers: {} });
      if (attempt.kind === "decided" || this.#scheduler.nowMs >= endMs) return attempt;
    }
  }

  /** Writes a key of `partition`, and describes the failure if that does not succeed. */
  async write(
    node: SimNode,
    partition: PartitionId,
    body: string,
    patienceMs?: number,
  ): Promise<string | undefined> {
    const path = `/key/${this.findTag(partition)}probe`;
    return describeFailure(await this.insist(node, { method: "PUT", path, body }, patienceMs));
  }

  /** Sends one request, and returns its document, or undefined if it fails. */
  // deno-lint-ignore no-explicit-any -- responses are untyped JSON
  async getJson(node: SimNode, path: string): Promise<any> {
    const attempt = await this.#http.send(node, { method: "GET", path, headers: {} });
    return attempt.kind === "decided" ? JSON.parse(attempt.response.body) : undefined;
  }
}

/** Returns the status and body of an attempt, or undefined if it has succeeded. */
export function describeFailure(attempt: Attempt): string | undefined {
  if (attempt.kind !== "decided") return `${attempt.reason} ${attempt.body ?? ""}`;
  const { status, body } = attempt.response;
  return status < 300 ? undefined : `${status} ${body}`;
}
