// Implements `Membership` for Pontoon through its cluster administration API.

import { unsyncedDirectory } from "../faulty/undo_journal.ts";
import { pick } from "../base/random.ts";
import type { FaultEffect, Membership, Random, SystemNode } from "../types.ts";
import { until } from "../../scripts/support/wait.ts";
import { type Cluster, type ClusterNode, respondsOk } from "./cluster.ts";
import { type ClusterView, clusterView, postAdminRequest } from "./pontoon_api.ts";

/** Replication factor, if the cluster has enough nodes. */
const REPLICATION = 3;
/** Time in which an accepted transfer or move must show in a member's view. */
const EFFECT_TIMEOUT_MS = 3000;

async function viewOrNothing(http: string): Promise<ClusterView | undefined> {
  try {
    return await clusterView(http);
  } catch {
    return undefined;
  }
}

function isSettled({ moves = [], partitions }: ClusterView, nodes: number): boolean {
  return moves.length === 0 && partitions.every(({ partition, health, replicas }) => {
    const voters = replicas.filter(({ role }) => role === "voter").length;
    if (health !== "ok") return false;
    // The meta group has learners on all nodes that are not its voters.
    if (partition === 0) return voters >= Math.min(REPLICATION, nodes);
    const others = replicas.filter(({ role }) => role !== "voter" && role !== "read-replica");
    return others.length === 0 && voters === Math.min(REPLICATION, nodes);
  });
}

/** Returns whether every partition keeps a majority if one more of the `living` nodes fails. */
export function toleratesFailure(view: ClusterView, living: readonly SystemNode[]): boolean {
  // A joint configuration also needs a majority of its old voters, which the view omits.
  if (view.moves?.length) return false;
  const ids = living.map((node) => nodeIdOf(view, node));
  return view.partitions.every(({ health, replicas }) => {
    const voters = replicas.filter(({ role }) => role === "voter");
    const alive = voters.filter(({ nodeId }) => ids.includes(nodeId)).length;
    return health === "ok" && 2 * (alive - 1) > voters.length;
  });
}

function nodeIdOf(view: ClusterView | undefined, { name }: SystemNode): string | undefined {
  return view?.members.find((member) => member.name === name)?.nodeId;
}

export class PontoonMembership implements Membership {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  get spares(): readonly SystemNode[] {
    return this.#cluster.spares;
  }

  async join(given: SystemNode, timeoutMs: number): Promise<void> {
    const node = this.#cluster.own(given);
    node.joining = true;
    await this.#cluster.restart(node);
    await until(`${node.name} has joined`, timeoutMs, async () => {
      const view = await this.#anyView([node]);
      return view?.members.some(({ name }) => name === node.name) === true &&
        await respondsOk(`http://${node.directHttp}/health/ready`);
    });
    this.#cluster.admit(node);
  }

  async leave(given: SystemNode, timeoutMs: number): Promise<void> {
    const node = this.#cluster.own(given);
    await until(`the removal of ${node.name} is accepted`, timeoutMs, async () => {
      const view = await this.#anyView([node]);
      if (view !== undefined && !view.members.some(({ name }) => name === node.name)) return true;
      return await this.#postToAnyNode(
        "/cluster/members",
        { action: "remove", node: node.name },
        node,
      );
    });
    await until(`${node.name} has left`, timeoutMs, async () => {
      const view = await this.#anyView([node]);
      return view !== undefined && !view.members.some(({ name }) => name === node.name);
    });
    this.#cluster.dismiss(node);
    await this.#empty(node);
  }

  async #empty(node: ClusterNode): Promise<void> {
    await this.#cluster.kill(node);
    for (const path of [node.dataDir, unsyncedDirectory(node.dataDir)]) {
      await Deno.remove(path, { recursive: true }).catch(() => {});
    }
  }

  async replace(given: SystemNode, timeoutMs: number): Promise<void> {
    const node = this.#cluster.own(given);
    const says = (what: string) => respondsOk(`http://${node.directHttp}/health/${what}`);
    await until(`${node.name} may be stopped`, timeoutMs, () => says("stoppable"));
    await this.#empty(node);
    await this.#cluster.restart(node);
    await until(`${node.name} has recovered its data`, timeoutMs, () => says("ready"));
  }

  async succeed(member: SystemNode, spare: SystemNode, timeoutMs: number): Promise<void> {
    await this.#cluster.retire(member);
    await this.#empty(this.#cluster.own(member));
    await this.join(spare, timeoutMs);
    const what = `the cluster tolerates a failure again, after the loss of ${member.name}`;
    await until(what, timeoutMs, async () => {
      const { nodes } = this.#cluster;
      const views = await Promise.all(nodes.map(({ directHttp }) => viewOrNothing(directHttp)));
      return views.every((view) => view !== undefined && toleratesFailure(view, nodes));
    });
  }

  async settled(timeoutMs: number): Promise<void> {
    await until("every partition has all its replicas", timeoutMs, async () => {
      const { nodes } = this.#cluster;
      const views = await Promise.all(nodes.map(({ directHttp }) => viewOrNothing(directHttp)));
      return views.every((view) => view !== undefined && isSettled(view, nodes.length));
    });
  }

  async drain(given: SystemNode, timeoutMs: number): Promise<void> {
    const node = this.#cluster.own(given);
    const change = (action: string) =>
      until(`the ${action} of ${node.name} is accepted`, timeoutMs, () => {
        return this.#postToAnyNode("/cluster/members", { action, node: node.name });
      });
    await change("drain");
    await until(`${node.name} is drained`, timeoutMs, async () => {
      const view = await this.#anyView([node]);
      return view?.members.find(({ name }) => name === node.name)?.state === "drained";
    });
    await change("activate");
  }

  async readLeaderPlacement(): Promise<string | undefined> {
    return (await this.#anyView([]))?.leaderPlacement?.placement;
  }

  async switchLeaderPlacement(): Promise<void> {
    const before = await this.readLeaderPlacement();
    const placement = before === "gathered" ? "spread" : "gathered";
    await this.#postToAnyNode("/cluster/leaders", { placement });
  }

  async transfer(random: Random): Promise<FaultEffect> {
    const view = await this.#anyView([]);
    const partition = view && pick(random, view.partitions);
    const to = this.#cluster.nodes.filter((node) => {
      const nodeId = nodeIdOf(view, node);
      return nodeId !== undefined && nodeId !== partition?.leaderNodeId &&
        partition?.replicas.some((one) => one.nodeId === nodeId && one.role === "voter");
    });
    if (partition === undefined || to.length === 0) {
      return { bit: false, detail: "no other voter is available" };
    }
    const target = pick(random, to);
    return await this.#changePartition(
      `leadership of partition ${partition.partition} to ${target.name}`,
      "/cluster/transfer",
      { partition: partition.partition, to: target.name },
      (now) => now.partition === partition.partition && now.leaderNodeId === nodeIdOf(view, target),
    );
  }

  async move(random: Random): Promise<FaultEffect> {
    const view = await this.#anyView([]);
    const partitions = view?.partitions.filter(({ partition }) => partition !== 0) ?? [];
    if (partitions.length === 0) return { bit: false, detail: "there is no partition to move" };
    const { partition, replicas } = pick(random, partitions);
    const has = (node: ClusterNode) =>
      replicas.some(({ nodeId }) => nodeId === nodeIdOf(view, node));
    const from = this.#cluster.nodes.filter(has);
    const to = this.#cluster.nodes.filter((node) => !has(node));
    if (from.length === 0 || to.length === 0) {
      return { bit: false, detail: "every node has a replica" };
    }
    const [source, target] = [pick(random, from), pick(random, to)];
    return await this.#changePartition(
      `replica of partition ${partition} from ${source.name} to ${target.name}`,
      `/cluster/partitions/${partition}/move`,
      { from: source.name, to: target.name },
      (now) =>
        now.partition === partition &&
        now.replicas.some(({ nodeId }) => nodeId === nodeIdOf(view, target)),
    );
  }

  /** Requests a change, and waits until `showsChange` holds for a partition. */
  async #changePartition(
    what: string,
    path: string,
    body: unknown,
    showsChange: (partition: ClusterView["partitions"][number]) => boolean,
  ): Promise<FaultEffect> {
    if (!await this.#postToAnyNode(path, body)) return { bit: false, detail: `${what}, rejected` };
    return await until(what, EFFECT_TIMEOUT_MS, async () => {
      return (await this.#anyView([]))?.partitions.some(showsChange);
    }).then(
      () => ({ bit: true, detail: what }),
      () => ({ bit: false, detail: `${what}, not seen` }),
    );
  }

  /** Returns the cluster view of any running member that is not in `except`. */
  async #anyView(except: readonly ClusterNode[]): Promise<ClusterView | undefined> {
    for (const node of this.#cluster.nodes) {
      if (node.down || !node.running || except.includes(node)) continue;
      try {
        return await clusterView(node.directHttp);
      } catch {
        // The node is stopping or starting, so try the next one.
      }
    }
    return undefined;
  }

  async #postToAnyNode(path: string, body: unknown, except?: ClusterNode): Promise<boolean> {
    for (const node of this.#cluster.nodes) {
      if (node.down || !node.running || node === except) continue;
      try {
        if (await postAdminRequest(node.directHttp, path, body)) return true;
      } catch {
        // Try the next node.
      }
    }
    return false;
  }
}
