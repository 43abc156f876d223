// A rolling upgrade and a rollback of real nodes under writes, each while the replicas of a
// destroyed machine are being rebuilt. No write may be lost, and replicas must not diverge.

import { assert, assertEquals } from "@std/assert";
import { connect, type Kv, PontoonError } from "../../src/client/mod.ts";
import { clusterView, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";
import { buildRelease, earlierCommit } from "../support/earlier_version.ts";
import { compareStates } from "./state_hashes.ts";

const WAIT_MS_MAX = 90_000;
/** Enough partitions for a repair to outlast three restarts: a node receives two at a time. */
const PARTITIONS = 16;
const WRITERS = 3;
const PAUSE_MS = 200;

const commit = earlierCommit();
if (commit === undefined) console.log("skipped: this clone's history has no earlier version");

/** Writes new keys, and remembers the acknowledged ones. Each key is its own value. */
class Writes {
  readonly acknowledged: string[] = [];
  #count = 0;

  constructor(readonly kv: Kv) {}

  async during(change: () => Promise<void>): Promise<void> {
    let isStopped = false;
    const writers = Array.from({ length: WRITERS }, async () => {
      while (!isStopped) await this.#write();
    });
    await Promise.all([change().finally(() => isStopped = true), ...writers]);
  }

  async #write(): Promise<void> {
    const key = `key-${this.#count++}`;
    try {
      await this.kv.set(key, key);
      this.acknowledged.push(key);
    } catch (error) {
      // A partition that lacks a voter has no majority while another voter restarts.
      if (!(error instanceof PontoonError)) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }

  async waitForMore(): Promise<void> {
    const count = this.acknowledged.length + 2 * WRITERS;
    await until("writes succeed", WAIT_MS_MAX, () => this.acknowledged.length >= count);
  }

  async assertNoneLost(): Promise<void> {
    for (let i = 0; i < this.acknowledged.length; i += 100) {
      const keys = this.acknowledged.slice(i, i + 100);
      assertEquals((await this.kv.getMany(keys)).map(({ value }) => value), keys);
    }
  }
}

/** Counts the groups, including the meta group, in which the node is a voter by its own view. */
async function countVotes({ http }: TestNode): Promise<number> {
  const view = await clusterView(http);
  return view?.partitions.filter(({ replicas }) =>
    replicas.some(({ nodeId, role }) => nodeId === view.nodeId && role === "voter")
  ).length ?? 0;
}

async function hasDataReplica(node: TestNode): Promise<boolean> {
  return await countVotes(node) > 1;
}

async function restart(cluster: TestCluster, node: TestNode, seeds: string[]): Promise<void> {
  cluster.signal(node, "SIGTERM");
  assertEquals((await node.process!.status).code, 0, `${node.name} stops gracefully`);
  cluster.spawn(node, seeds);
  await until(`${node.name} has its replicas`, WAIT_MS_MAX, () => hasDataReplica(node));
}

Deno.test({
  name: "an upgrade and a rollback, each in the middle of a repair, lose nothing",
  ignore: commit === undefined,
  async fn() {
    const dir = buildRelease(commit!);
    await using cluster = TestCluster.start({
      nodes: 3,
      partitions: PARTITIONS,
      checkout: dir,
      flags: ["--dead-after", "3s"],
    });
    await cluster.ready(WAIT_MS_MAX);
    const [n1, n2, n3] = cluster.nodes;
    await using kv = await connect(cluster.nodes.map(({ http }) => http));
    const writes = new Writes(kv);

    /** Destroys `lost`, and moves all nodes to `checkout` while its successor is being filled. */
    const replace = async (
      lost: TestNode,
      survivors: TestNode[],
      successor: TestNode,
      checkout?: string,
    ) => {
      const nodes = [successor, ...survivors];
      const join = ["--join", survivors.map(({ peer }) => peer).join(",")];
      await writes.during(async () => {
        await writes.waitForMore();
        await cluster.kill(lost);
        Deno.removeSync(lost.dataDir, { recursive: true });
        cluster.nodes.push(successor);
        cluster.spawn(successor, join);
        await until("the repair has begun", WAIT_MS_MAX, () => hasDataReplica(successor));
        for (const node of nodes) {
          const votes = await countVotes(successor);
          console.log(`${node.name} restarts while ${successor.name} votes in ${votes} groups`);
          // A loaded machine can delay the later restarts beyond the end of the repair.
          if (node === successor) assert(votes <= PARTITIONS, "the repair is unfinished");
          node.checkout = checkout;
          await restart(cluster, node, node === successor ? join : []);
          await writes.waitForMore();
        }
        await until("the repair has finished", WAIT_MS_MAX, async () => {
          const votes = await Promise.all(nodes.map(countVotes));
          return votes.every((count) => count === PARTITIONS + 1);
        });
      });
      await cluster.ready(WAIT_MS_MAX);
      await writes.assertNoneLost();
      await compareStates(nodes, PARTITIONS, WAIT_MS_MAX);
    };
    /** Returns a new machine at the addresses of `lost`, which runs the same version. */
    const succeed = (lost: TestNode, name: string): TestNode => {
      const dataDir = `${cluster.dir}/${name}`;
      return { ...lost, name, dataDir, logFile: `${dataDir}.log`, process: undefined };
    };

    const n4 = succeed(n3, "n4");
    await replace(n3, [n1, n2], n4, undefined);
    await replace(n4, [n2, n1], succeed(n4, "n5"), dir);
  },
});
