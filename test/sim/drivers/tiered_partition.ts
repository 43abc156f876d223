// Driver for scripted tests of tiering. It writes to partition 1 of a simulated cluster, remembers
// what was acknowledged, and compares the replicas with that.

import { assert, assertEquals, fail } from "@std/assert";
import { type Command, encodeEnvelope, FILE_SPAN_BYTES } from "../../../src/store/mod.ts";
import type { IdleCluster } from "../idle_cluster.ts";
import type { SimNode } from "../world/sim_node.ts";

export const PARTITION = 1;
const WAIT_MS = 10_000;

export function keyAt(number: number): string {
  return `key${String(number).padStart(5, "0")}`;
}

export function hostedOn(node: SimNode) {
  return node.process?.running?.node.hosting.data(PARTITION);
}

export function valueStats(node: SimNode) {
  return node.process!.running!.node.hosting.tiering.valueStore.stats();
}

export function pathsOn(node: SimNode, prefix: string): string[] {
  return [...node.files().keys()].filter((path) => path.startsWith(prefix)).sort();
}

/** Flips a bit of a key's cold value. Flipping it again repairs it. */
export function flipValue(node: SimNode, number: number): void {
  const { machine, replicaId } = hostedOn(node)!;
  const { address } = machine.store.cold!.locate(keyAt(number))!;
  const path = pathsOn(node, `values/${PARTITION}-${replicaId}/`).find((one) =>
    parseInt(one.split("/")[2]) === Math.floor(address / FILE_SPAN_BYTES)
  )!;
  node.flipBit(path, address % FILE_SPAN_BYTES + 100);
}

export class TieredPartition {
  readonly cluster: IdleCluster;
  /** Acknowledged value of each key. */
  readonly model = new Map<string, string>();
  #writes = 0;

  constructor(cluster: IdleCluster) {
    this.cluster = cluster;
  }

  get leader(): SimNode | undefined {
    return this.cluster.nodes.find((node) => {
      const replica = hostedOn(node)?.replica;
      return replica?.isLeader && replica.serving;
    });
  }

  /** Runs `action` in the node's process, and advances time until its result has settled. */
  async on<T>(node: SimNode, action: () => T | Promise<T>): Promise<T> {
    let outcome: PromiseSettledResult<T> | undefined;
    node.process!.incarnation.run(async () => [outcome] = await Promise.allSettled([action()]));
    await this.cluster.scheduler.runUntil("a result", WAIT_MS, () => outcome !== undefined);
    const settled = outcome!;
    if (settled.status === "rejected") fail(`${node.name}: ${settled.reason}`);
    return settled.value;
  }

  /** Proposes a command on `node`, and resolves with whether it was acknowledged. */
  submit(node: SimNode, command: Command): Promise<boolean> {
    const deadlineMs = node.process!.clock.monotonicMs() + WAIT_MS / 2;
    return new Promise((resolve) => {
      const envelope = encodeEnvelope({ timeMs: 0, command });
      hostedOn(node)!.data.writes.write(envelope, deadlineMs, ({ ok }) => resolve(ok));
    });
  }

  /** Works like `submit`, but skips the checks that precede a proposal. */
  propose(node: SimNode, command: Command): Promise<boolean> {
    const deadlineMs = node.process!.clock.monotonicMs() + WAIT_MS / 2;
    return new Promise((resolve) => {
      const envelope = encodeEnvelope({ timeMs: 0, command });
      const settle = ({ kind }) => resolve(kind === "applied");
      hostedOn(node)!.replica.propose(envelope, deadlineMs, settle, false);
    });
  }

  async write(commands: readonly Command[]): Promise<void> {
    await this.cluster.until("a leader", WAIT_MS, () => this.leader !== undefined);
    const leader = this.leader!;
    const all = () => Promise.all(commands.map((command) => this.submit(leader, command)));
    assert((await this.on(leader, all)).every(Boolean), "a write was not acknowledged");
  }

  /** Returns a put of a new value of 1 KiB, which the model then expects. */
  newPut(number: number): Command {
    const text = `${number}/${++this.#writes} `.padEnd(1024, String(this.#writes % 10));
    this.model.set(keyAt(number), text);
    const value = new TextEncoder().encode(text);
    return { kind: "put", key: keyAt(number), value, contentType: "text/plain" };
  }

  /** Writes keys, and then empties the history, whose records cannot be evicted. */
  async fill(numbers: readonly number[]): Promise<void> {
    await this.write(numbers.map((number) => this.newPut(number)));
    await this.write([{ kind: "trimHistory", sizeBytes: 0, limit: 10_000 }]);
    await this.cluster.run(200);
  }

  async delete(numbers: readonly number[]): Promise<void> {
    for (const number of numbers) this.model.delete(keyAt(number));
    await this.write(numbers.map((number) => ({ kind: "delete", key: keyAt(number) })));
    await this.fill([]);
  }

  /** Returns a command whose apply reads the key's value. */
  touch(number: number): Command {
    return { kind: "touch", key: keyAt(number), ttlMs: 86_400_000 };
  }

  async checkpoint(node: SimNode): Promise<void> {
    await this.cluster.until(
      "no snapshot",
      WAIT_MS,
      () => !hostedOn(node)!.replica.isWritingSnapshot,
    );
    await this.on(node, () => hostedOn(node)!.replica.wantCheckpoint());
    await this.cluster.run(300);
  }

  /** Starts the node if it is down, and waits until it has applied everything that is committed. */
  async catchUp(node: SimNode): Promise<void> {
    this.cluster.scheduler.schedule(0, () => node.start());
    await this.cluster.until(`${node.name} has caught up`, 3 * WAIT_MS, () => {
      const replica = hostedOn(node)?.replica;
      const leader = this.leader && hostedOn(this.leader)!.replica;
      return replica?.serving === true && replica.appliedIndex === leader?.core.lastIndex;
    });
  }

  /** Asserts that the nodes hold the model's values and have equal state hashes. */
  async assertWhole(nodes: readonly SimNode[] = this.cluster.nodes): Promise<void> {
    const hashes = new Set<string>();
    for (const node of nodes) await this.catchUp(node);
    for (const node of nodes) {
      const { api, hosting } = node.process!.running!.node;
      const wanted = { partition: PARTITION, applied: 0 };
      const options = { forward: "never", timeoutMs: WAIT_MS } as const;
      const response = await this.on(node, () => api.stateHashes(wanted, options));
      assert(response.ok, `${node.name}: ${JSON.stringify(response)}`);
      hashes.add(response.partitions[0].hash);
      const { store } = hostedOn(node)!.machine;
      const read = () => [...this.model.keys()].map((key) => store.get(key)?.value);
      const found = await this.on(node, () => hosting.tiering.valueStore.read(read));
      assertEquals(found, [...this.model.values()], node.name);
      assertEquals(store.size, this.model.size, node.name);
      assertEquals(valueStats(node).blockingReads, 0, `blocking reads on ${node.name}`);
    }
    assertEquals(hashes.size, 1, "the state hashes differ");
  }
}
