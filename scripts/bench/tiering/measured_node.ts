// One node process under `bench tiering`, with its metrics and the kernel's counters for it.

import {
  cpuMs,
  isReady,
  peakResidentBytes,
  TestCluster,
  type TestNode,
} from "../../support/cluster.ts";
import { until } from "../../support/wait.ts";
import { benchDir } from "../support/etcd.ts";
import { fetchMetrics, type Metrics } from "../support/metrics.ts";
import type { Dataset } from "./dataset.ts";
import { RedisLane } from "./redis_lane.ts";
import { Workload } from "./workload.ts";

const START_MS_MAX = 600_000;

/** The cost of one phase, per operation. */
export interface Cost {
  readonly cpuUs: number;
  readonly wallUs: number;
  /** Bytes that the process caused to be written to storage. */
  readonly writtenBytes: number;
}

function readWrittenBytes(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(Deno.readTextFileSync(`/proc/${pid}/io`))![1]);
}

/** Runs a phase of `count` operations, and returns what each cost the process. */
export async function measureCost(
  pid: number,
  count: number,
  phase: () => Promise<void>,
): Promise<Cost> {
  const [startCpuMs, startMs, startBytes] = [cpuMs(pid), performance.now(), readWrittenBytes(pid)];
  await phase();
  return {
    cpuUs: 1000 * (cpuMs(pid) - startCpuMs) / count,
    wallUs: 1000 * (performance.now() - startMs) / count,
    writtenBytes: (readWrittenBytes(pid) - startBytes) / count,
  };
}

/** Prints a node's first warnings and errors. */
export function printTroubles({ logFile }: TestNode): void {
  const lines = Deno.readTextFileSync(logFile).split("\n");
  const troubles = lines.filter((line) =>
    line !== "" && !/"level":"info"|slow|"event":"(peer|member)\./.test(line)
  );
  for (const line of troubles.slice(0, 10)) console.error(line);
}

export class MeasuredNode implements AsyncDisposable {
  readonly workload: Workload;
  readonly #dir = Deno.makeTempDirSync({ prefix: "pontoon-tiering-", dir: benchDir() });
  readonly #cluster: TestCluster;

  /** Starts a node with the default number of partitions. Call `ready` next. */
  constructor(data: Dataset, flags: readonly string[]) {
    const options = { nodes: 1, partitions: 8, redis: true, dir: this.#dir };
    this.#cluster = TestCluster.start({ ...options, flags });
    const { plain } = this.#cluster.nodes[0].redis;
    this.workload = new Workload(data, () => RedisLane.open(plain, data));
  }

  get pid(): number {
    return this.#cluster.nodes[0].process!.pid;
  }

  /** Peak resident memory of the current process. */
  get peakBytes(): number {
    return peakResidentBytes(this.pid);
  }

  async ready(): Promise<void> {
    await until("the node is ready", START_MS_MAX, () => isReady(this.#cluster.nodes[0].http));
  }

  /** Kills the node with SIGKILL, restarts it, and returns its CPU time until it is ready. */
  async crashAndRestart(): Promise<number> {
    const [node] = this.#cluster.nodes;
    await this.#cluster.kill(node);
    this.#cluster.spawn(node);
    await this.ready();
    return cpuMs(this.pid);
  }

  fetchMetrics(): Promise<Metrics> {
    return fetchMetrics(this.#cluster.nodes[0]);
  }

  /** Stops the node, prints its first warnings and errors, and deletes its data. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster[Symbol.asyncDispose]();
    printTroubles(this.#cluster.nodes[0]);
    Deno.removeSync(this.#dir, { recursive: true });
  }
}
