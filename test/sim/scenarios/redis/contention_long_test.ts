// Tests the fairness of Redis producers on one queue, in simulated time, and their outcomes under
// faults.

import { assert, assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";
import { enqueue, produce, type Push, push } from "../../drivers/redis_load.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const OPTIONS = { nodes: 3, partitions: 8, redis: true, seed: 1 };
const EVERYWHERE = Array.from({ length: 12 }, (_, i) => i % 3);

function assertFair(pushes: readonly Push[]): void {
  assertEquals(pushes.filter(({ outcome }) => outcome !== "applied"), []);
  const counts = [0, 1, 2].map((n) => pushes.filter(({ node }) => node === n).length);
  assert(Math.min(...counts) * 5 >= pushes.length, `pushes by node: ${counts}`);
}

Deno.test("producers at three nodes each get at least a fifth of the pushes", () =>
  withIdleCluster(OPTIONS, async (cluster) => {
    assertFair(await produce(cluster, EVERYWHERE, 400, push("list")));
    assertFair(await produce(cluster, EVERYWHERE, 1500, enqueue("queue")));
  }));

Deno.test("pipelines at a follower get at least a fifth of the pushes and of the transactions", () =>
  withIdleCluster(OPTIONS, async (cluster) => {
    assertFair(await produce(cluster, [0, 1, 2], 500, push("list"), 16));
    assertFair(await produce(cluster, [0, 1, 2], 1500, enqueue("queue"), 8));
  }));

Deno.test("twelve producers enqueue across partitions at least four times as fast as one", () =>
  withIdleCluster(OPTIONS, async (cluster) => {
    const one = await produce(cluster, [0], 1200, enqueue("q1"));
    const many = await produce(cluster, Array(12).fill(0), 1200, enqueue("q2"));
    assertEquals(many.filter(({ outcome }) => outcome !== "applied"), []);
    assert(many.length >= 4 * one.length, `${one.length} by one, ${many.length} by twelve`);
  }));

for (const [name, build] of Object.entries({ push, enqueue })) {
  Deno.test(`each contended ${name} is applied at most once and in order under network faults`, () =>
    withIdleCluster(OPTIONS, async (cluster) => {
      const { scheduler, network } = cluster;
      const names = cluster.nodes.map((node) => node.name);
      names.forEach((own, i) => {
        const others = names.filter((other) => other !== own);
        scheduler.schedule(150 + 100 * i, () => others.forEach((to) => network.reset(own, to)));
        scheduler.schedule(500 + 1400 * i, () => network.partition([own], others));
        scheduler.schedule(1600 + 1400 * i, () => network.healAll());
      });
      const pushes = await produce(cluster, [0, 1, 2, 0, 1, 2], 4600, build("q"), 2);
      await cluster.run(5000);
      const user = await RedisUser.connect(cluster, cluster.nodes[0]);
      const list = await user.call("LRANGE", "q", 0, -1) as string[];
      const positions = new Map(list.map((id, at) => [id, at]));
      assertEquals(positions.size, list.length, "a push was applied twice");
      assert(pushes.some(({ outcome }) => outcome === "unknown"), "no fault hit a push");
      const last = new Map<number, number>();
      for (const { producer, id, outcome } of pushes) {
        if (outcome !== "unknown") assertEquals(positions.has(id), outcome === "applied", id);
        if (outcome !== "applied") continue;
        assert(positions.get(id)! > (last.get(producer) ?? -1), `${id} overtook an earlier push`);
        last.set(producer, positions.get(id)!);
      }
    }));
}
