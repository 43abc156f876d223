// Simulated cluster whose data is entirely cold, on disks that take 50 ms per read. Clients reach
// it through HTTP, the SDK and Redis.

import { assert, assertEquals } from "@std/assert";
import { connect, type Kv } from "../../../src/client/mod.ts";
import { encodeEnvelope, FILE_SPAN_BYTES } from "../../../src/store/mod.ts";
import type { ValueStats } from "../../../src/values/mod.ts";
import { banAmbient } from "../world/ambient.ts";
import { simulatedFetch, simulatedGlobals } from "../world/runtime.ts";
import { type IdleCluster, withIdleCluster } from "../idle_cluster.ts";
import { SeededRandom } from "../world/random.ts";
import type { SimNode } from "../world/sim_node.ts";
import { pathsOn, valueStats } from "./tiered_partition.ts";

export const READ_DELAY_MS = 50;
const WAIT_MS = 60_000;

export class ColdCluster {
  readonly cluster: IdleCluster;
  readonly nodes: SimNode[];
  readonly #fetch: typeof fetch;
  kv!: Kv;

  constructor(cluster: IdleCluster, send: typeof fetch) {
    this.cluster = cluster;
    this.nodes = cluster.nodes;
    this.#fetch = send;
  }

  /** Advances simulated time until `action` has settled. */
  async run<T>(action: () => T | Promise<T>): Promise<T> {
    let outcome: PromiseSettledResult<T> | undefined;
    void Promise.allSettled([action()]).then(([settled]) => outcome = settled);
    await this.cluster.scheduler.runUntil("a result", WAIT_MS, () => outcome !== undefined);
    if (outcome!.status === "rejected") throw outcome!.reason;
    return outcome!.value;
  }

  /** Sends a request to one node. The caller must advance time. */
  async send(node: SimNode, path: string, init?: RequestInit) {
    const response = await this.#fetch(`http://${node.name}:80${path}`, init);
    const bytes = await response.bytes();
    const text = new TextDecoder().decode(bytes);
    return { status: response.status, bytes, text, json: () => JSON.parse(text) };
  }

  /** Returns the first non-empty frame or block of a stream, and then disconnects. */
  async readFirstChunk(node: SimNode, path: string, init: RequestInit): Promise<Uint8Array> {
    const response = await this.#fetch(`http://${node.name}:80${path}`, init);
    assertEquals(response.status, 200);
    for await (const chunk of response.body!) if (chunk.length > 4) return chunk;
    throw new Error(`the response to ${path} is empty`);
  }

  http(node: SimNode, path: string, init?: RequestInit) {
    return this.run(() => this.send(node, path, init));
  }

  post(node: SimNode, path: string, body: unknown) {
    const headers = { "content-type": "application/json" };
    return this.http(node, path, { method: "POST", headers, body: JSON.stringify(body) });
  }

  hosted(node: SimNode, partition: number) {
    return node.process?.running?.node.hosting.data(partition);
  }

  get partitions(): readonly number[] {
    return this.nodes[0].api.dataPartitions();
  }

  leaderOf(partition: number): SimNode {
    return this.cluster.findLeader(partition)!;
  }

  replicasOf(partition: number): SimNode[] {
    return this.nodes.filter((node) => this.hosted(node, partition) !== undefined);
  }

  total(counter: keyof ValueStats): number {
    return this.nodes.reduce(
      (sum, node) => sum + Number(node.process ? valueStats(node)[counter] : 0),
      0,
    );
  }

  /** Empties the watch history, whose records cannot be evicted, and waits for eviction. */
  async cool(): Promise<void> {
    const command = { kind: "trimHistory", sizeBytes: 0, limit: 10_000 } as const;
    for (const partition of this.partitions) {
      const leader = this.leaderOf(partition);
      const { clock, incarnation } = leader.process!;
      const { data } = this.hosted(leader, partition)!;
      const envelope = encodeEnvelope({ timeMs: 0, command });
      incarnation.run(() => data.writes.write(envelope, clock.monotonicMs() + 1000, () => {}));
    }
    await this.cluster.run(300);
  }

  /** Runs `body` on cold data, and returns how many values it fetched. */
  async countReads(body: () => Promise<unknown>): Promise<number> {
    await this.cool();
    const before = this.total("coldReads");
    await body();
    assertEquals(this.total("blockingReads"), 0, "blocking reads");
    return this.total("coldReads") - before;
  }

  /** Asserts that `action` returns `expected` from cold values. */
  async expectCold(what: string, action: () => Promise<unknown>, expected: unknown): Promise<void> {
    const count = await this.countReads(async () => assertEquals(await action(), expected, what));
    assert(count > 0, `${what} read no cold value`);
  }

  /** Flips a bit of a key's value on every replica. */
  damage(key: string): void {
    const partition = this.kv.partitionOf(key);
    for (const node of this.replicasOf(partition)) {
      const { machine, replicaId } = this.hosted(node, partition)!;
      const { address } = machine.store.cold!.locate(key)!;
      const path = pathsOn(node, `values/${partition}-${replicaId}/`).find((one) =>
        parseInt(one.split("/")[2]) === Math.floor(address / FILE_SPAN_BYTES)
      )!;
      node.flipBit(path, address % FILE_SPAN_BYTES + 30);
    }
  }

  terms(): number[] {
    return this.cluster.replicas().map(({ replica }) => replica.term);
  }
}

/**
 * Runs `body` on four nodes, so that each partition has a node without a replica. Asserts that no
 * read blocked or kept memory, and that no election took place unless `mayElect` is set.
 */
export function withColdCluster(
  body: (cold: ColdCluster) => Promise<void>,
  { mayElect = false } = {},
): Promise<void> {
  const budgetBytesOf = { n0: 1, n1: 1, n2: 1, n3: 1 };
  return withIdleCluster(
    { nodes: 4, partitions: 8, redis: true, budgetBytesOf, checksInvariants: true },
    async (cluster) => {
      const { scheduler, nodes } = cluster;
      // Leadership balancing raises terms too.
      const isBalanced = () => Object.values(cluster.leaderCounts()).every((count) => count === 2);
      await cluster.until("leadership is balanced", WAIT_MS, isBalanced);
      await cluster.settle();
      const random = new SeededRandom(1);
      const schedule = (delayMs: number, callback: () => void) =>
        scheduler.schedule(delayMs, callback);
      const restore = banAmbient(simulatedGlobals(scheduler, schedule, random));
      try {
        const send = simulatedFetch(schedule, random, nodes, () => 0);
        const cold = new ColdCluster(cluster, send);
        const urls = nodes.map(({ name }) => `http://${name}:80`);
        cold.kv = await cold.run(() => connect(urls, { fetch: send }));
        for (const node of nodes) node.valueReadDelayMs = READ_DELAY_MS;
        const terms = cold.terms();
        await body(cold);
        await cold.run(() => cold.kv.close());
        await cluster.run(500);
        assertEquals([cold.total("blockingReads"), cold.total("fetchedBytes")], [0, 0]);
        if (!mayElect) assertEquals(cold.terms(), terms, "an election took place");
      } finally {
        restore();
      }
    },
  );
}
