// Tests a job queue built from large collections (a list and a sorted set) while leaders crash.
// Each job must be taken once, the sorted set's two indexes must have the same size, and all
// replicas must converge.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import type { NodeService } from "../../src/node/service.ts";
import { editsFromJson, type Store, type TxnCompare } from "../../src/store/mod.ts";
import { withIdleCluster } from "./idle_cluster.ts";
import type { SimNode } from "./sim_node.ts";

const JOBS = 150;
const LIST = "application/x-redis-list+json";
const ZSET = "application/x-redis-zset+json";
const OPTIONS = { forward: "forward", timeoutMs: 2000 } as const;
/** Encoded edit that removes the first item of list 0. */
const FIRST_OUT = Uint8Array.of(0, 2, 1, 0);

function compare(key: string, revision: number): TxnCompare {
  return { target: "revision", operator: "=", key, revision };
}

async function add(api: NodeService, key: string, contentType: string, items: unknown[]) {
  const { edits } = editsFromJson(contentType, JSON.stringify(items), true)!;
  const response = await api.write(
    {
      kind: "txn",
      compares: [compare(key, 0)],
      then: [{ kind: "edit", key, contentType, isNew: true, edits }],
      else: [],
    },
    undefined,
    OPTIONS,
  );
  return response.ok;
}

/** Atomically moves the first job to the done set. Returns false if the queue is empty. */
async function work(api: NodeService, taken: string[]): Promise<boolean> {
  const queue = await api.readItems({ key: "{q}jobs", itemsMax: 1 }, OPTIONS);
  const done = await api.readItems({ key: "{q}done", itemsMax: 1 }, OPTIONS);
  if (!queue.ok || !done.ok) return true;
  const [job] = JSON.parse(queue.record!.value as string);
  if (job === undefined) return false;
  const { edits } = editsFromJson(ZSET, JSON.stringify([[job, 1]]), false)!;
  const response = await api.write(
    {
      kind: "txn",
      compares: [
        compare("{q}jobs", queue.record!.revision),
        compare("{q}done", done.record!.revision),
      ],
      then: [
        { kind: "edit", key: "{q}jobs", contentType: LIST, isNew: false, edits: FIRST_OUT },
        { kind: "edit", key: "{q}done", contentType: ZSET, isNew: false, edits },
      ],
      else: [],
    },
    undefined,
    OPTIONS,
  );
  if (response.ok && response.applied.result.kind === "txn" && response.applied.result.succeeded) {
    taken.push(job);
  }
  return true;
}

Deno.test("each job in a large list is taken once while leaders crash", async () => {
  const protocol = { oldest: Level.First, newest: Level.LargeCollections };
  const options = { nodes: 3, partitions: 1, protocol };
  await withIdleCluster(options, async (cluster) => {
    const taken: string[] = [];
    let isEmpty = false;
    const begin = (node: SimNode) =>
      node.life!.incarnation.run(async () => {
        const { api } = node.life!.running!.node;
        while (!isEmpty) if (!await work(api, taken)) isEmpty = true;
      });
    const jobs = Array.from({ length: JOBS }, (_, i) => `job ${i} ${"x".repeat(i)}`);
    let isFilled = false;
    const [first] = cluster.nodes;
    first.life!.incarnation.run(async () => {
      const { api } = first.life!.running!.node;
      assert(await add(api, "{q}jobs", LIST, jobs));
      assert(await add(api, "{q}done", ZSET, [["first", 0]]));
      isFilled = true;
    });
    await cluster.until("the queue is filled", 5000, () => isFilled);
    cluster.nodes.forEach(begin);
    const storeOf = (node: SimNode): Store | undefined => {
      const found = cluster.replicas([node]).find(({ kind }) => kind === "data");
      return (found?.replica.machine as unknown as { store: Store } | undefined)?.store;
    };
    for (let deaths = 0; deaths < 2 && !isEmpty; deaths++) {
      await cluster.run(200);
      const leader = cluster.nodes.find((node) =>
        cluster.replicas([node]).some(({ kind, replica }) => kind === "data" && replica.isLeader)
      );
      if (leader === undefined) continue;
      leader.crash();
      await cluster.run(700);
      leader.start();
      const isUp = () => leader.life?.running?.node.api.ready().ready ?? false;
      await cluster.until("the old leader is ready", 20_000, isUp);
      begin(leader);
    }
    await cluster.until("the queue is empty", 120_000, () => isEmpty);
    await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
    assertEquals(new Set(taken).size, taken.length);
    const images = cluster.nodes.map((node) => {
      const store = storeOf(node)!;
      const [members, scores] = store.lists("{q}done")!;
      assertEquals([members?.size, scores?.size], [JOBS + 1, JOBS + 1]);
      assertEquals(store.lists("{q}jobs")?.[0]?.size, 0);
      return store.read("{q}done")!.value as string;
    });
    assertEquals(new Set(images).size, 1);
    const done = JSON.parse(images[0]).map(([job]: [string]) => job);
    assertEquals(done.toSorted(), [...jobs, "first"].sort());
  });
});
