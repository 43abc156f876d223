// Runs a test as one async function against the services of an idle cluster, in virtual time.

import { type IdleCluster, type IdleOptions, withIdleCluster } from "../idle_cluster.ts";

export const OPTIONS = { forward: "forward", timeoutMs: 5000 } as const;

export const put = (key: string, value = "v", more = {}) => ({
  kind: "put",
  key,
  value: new TextEncoder().encode(value),
  contentType: "text/plain",
  expiry: { kind: "none" },
  ...more,
});
export const add = (key: string, amount = 1, more = {}) => ({
  kind: "increment",
  key,
  amount: BigInt(amount),
  contentType: "text/plain",
  ...more,
});
export const txn = (then, compares = []) => ({ kind: "txn", compares, then, else: [] });

function createRig(cluster: IdleCluster) {
  const { scheduler, nodes } = cluster;
  const apis = nodes.map(({ api }) => api);
  return {
    cluster,
    apis,
    sleep: (ms: number) => new Promise((resolve) => scheduler.schedule(ms, resolve)),
    /** Returns a key of the partition that starts with `stem`. */
    key: (stem: string, partition: number) => cluster.findKey(partition, stem),
    /** Returns the index of the node that leads the partition. */
    leaderOf: (partition: number) => apis.findIndex((api) => api.leads(partition)),
    /** Returns the response with the virtual time that it took, as `ms`. */
    async timed(response) {
      const startMs = scheduler.nowMs;
      return { ...await response, ms: scheduler.nowMs - startMs };
    },
    /** Repeats `step` in concurrent loops. `stop` resolves when all have ended. */
    repeat(count: number, step: (loop: number) => Promise<unknown>) {
      const state = { done: 0, isOver: false };
      const loops = Array.from({ length: count }, async (_, loop) => {
        for (; !state.isOver; state.done++) await step(loop);
      });
      return { state, stop: () => (state.isOver = true, Promise.all(loops)) };
    },
  };
}

export function withServices(
  options: Partial<IdleOptions>,
  body: (rig: ReturnType<typeof createRig>) => Promise<void>,
): Promise<void> {
  return withIdleCluster(
    { nodes: 3, partitions: 2, checksInvariants: true, ...options },
    async (cluster) => {
      let isOver = false;
      const running = body(createRig(cluster));
      running.catch(() => {}).then(() => isOver = true);
      await cluster.until("the test has ended", 600_000, () => isOver);
      await running;
    },
  );
}
