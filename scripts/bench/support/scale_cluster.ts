// Helpers for `bench:scale`: three-node clusters with balanced leaders, keys grouped by leader, and
// closed-loop load.

import { hashSlot } from "../../../src/base/slot.ts";
import { until } from "../../support/wait.ts";
import type { ClusterView } from "../../../src/node/service.ts";
import { clusterView, cpuMs, TestCluster, type TestNode } from "../../support/cluster.ts";
import { wrk } from "./wrk.ts";

export const VALUE = "v".repeat(128);
const KEYS_PER_PARTITION = 4;
/** Duration of the warm-up before each measurement. V8 optimizes for the most recent workload. */
const WARM_UP_SECONDS = 2;

/** Starts three nodes and waits until leadership is balanced. */
export async function startEven(partitions: number): Promise<TestCluster> {
  // The growth benchmark reads info-level messages from the logs.
  const cluster = TestCluster.start({ nodes: 3, partitions, flags: ["--log-level", "info"] });
  await cluster.ready(60_000);
  await until("leaders are balanced", 60_000, async () => {
    const counts = await leaderCounts(cluster.nodes[0]);
    return Math.max(...counts) - Math.min(...counts) <= (partitions < 3 ? 1 : 2);
  });
  return cluster;
}

export function viewOf(node: TestNode): Promise<ClusterView> {
  return until(`${node.name} responds`, 10_000, () => clusterView(node.http));
}

async function leaderCounts(node: TestNode): Promise<number[]> {
  const view = await viewOf(node);
  return view.members.map(({ nodeId }) =>
    view.routing.filter(({ leader }) => leader === nodeId).length
  );
}

/** Returns `KEYS_PER_PARTITION` keys of each partition, grouped by the name of its leader. */
export async function keysByLeader(node: TestNode): Promise<Map<string, string[]>> {
  const view = await viewOf(node);
  const names = new Map(view.members.map(({ nodeId, name }) => [nodeId, name]));
  const wanted = new Map(view.routing.map(({ partition }) => [partition, KEYS_PER_PARTITION]));
  const keys = new Map<string, string[]>();
  for (let i = 0; [...wanted.values()].some((count) => count > 0); i++) {
    const key = `k${i}`;
    const slot = hashSlot(key);
    const { partition, leader } = view.routing.find(({ slots }) =>
      slots.some(([from, to]) => from <= slot && slot < to)
    )!;
    const left = wanted.get(partition)!;
    if (left === 0) continue;
    wanted.set(partition, left - 1);
    const name = names.get(leader!)!;
    keys.set(name, [...keys.get(name) ?? [], key]);
  }
  return keys;
}

/** The node to which requests for a key are sent. */
export type Target = "leader" | "any";

let seed = 0;

export interface Throughput {
  /** Requests per second across all nodes. */
  readonly perSecond: number;
  /**
   * CPU time of the busiest node in microseconds per cluster-wide request. It would limit the rate
   * if each node had a dedicated core.
   */
  readonly busiestUs: number;
}

/** Measures throughput under closed-loop load. Throws if any request fails. */
export async function throughput(
  cluster: TestCluster,
  keys: ReadonlyMap<string, readonly string[]>,
  load: {
    readonly target: Target;
    readonly put: boolean;
    readonly connections: number;
    readonly seconds: number;
  },
): Promise<Throughput> {
  const { target, put, connections } = load;
  const all = [...keys.values()].flat();
  const loaded = cluster.nodes.filter(({ name }) => target === "any" || keys.has(name));
  const run = (seconds: number) =>
    Promise.all(loaded.map((node) =>
      wrk({
        host: node.http,
        paths: (target === "any" ? all : keys.get(node.name)!).map((key) => `/key/${key}`),
        method: put ? "PUT" : "GET",
        bodies: put ? [VALUE] : [],
        connections: Math.floor(connections / loaded.length),
        seconds,
        seed: ++seed,
      })
    ));
  await run(WARM_UP_SECONDS);
  const pids = cluster.nodes.map((node) => node.process!.pid);
  const before = pids.map(cpuMs);
  const results = await run(load.seconds);
  const busiestMs = Math.max(...pids.map((pid, i) => cpuMs(pid) - before[i]));
  const failed = results.reduce((sum, one) => sum + one.failed, 0);
  if (failed > 0) throw new Error(`${failed} requests failed`);
  const perSecond = results.reduce((sum, one) => sum + one.perSecond, 0);
  return { perSecond, busiestUs: busiestMs * 1000 / (perSecond * load.seconds) };
}
