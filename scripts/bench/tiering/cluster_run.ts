// `bench tiering --cluster`: under steady verified writes, two followers join one tiered partition,
// every node restarts in turn, and a bit flips in a value file of the leader. Finally all replicas
// must have the same state hash.

import { Buffer } from "node:buffer";
import {
  clusterView,
  isReady,
  peakResidentBytes,
  TestCluster,
  type TestNode,
} from "../../support/cluster.ts";
import { sleep, until } from "../../support/wait.ts";
import { benchDir } from "../support/etcd.ts";
import { fetchMetrics } from "../support/metrics.ts";
import type { Dataset } from "./dataset.ts";
import { printTroubles } from "./measured_node.ts";
import { RedisLane } from "./redis_lane.ts";
import { SteadyWriter } from "./steady_writer.ts";
import { DEPTH, Workload } from "./workload.ts";

const MiB = 2 ** 20;
const STEP_MS_MAX = 1_800_000;
/** Downtime of a node. With 1 KiB values it misses more entries than a leader keeps in memory. */
const DOWN_MS = 12_000;
/** The key whose value is damaged. The writer never overwrites it. */
const DAMAGED_KEY = 0;

async function fetchPartition({ http }: TestNode) {
  return (await clusterView(http))?.partitions.find(({ partition }) => partition === 1);
}

/** Flips one bit of each copy of `value` in the node's value files, and returns their number. */
function flipBits(node: TestNode, value: Buffer): number {
  let count = 0;
  for (const folder of Deno.readDirSync(`${node.dataDir}/values`)) {
    for (const { name } of Deno.readDirSync(`${node.dataDir}/values/${folder.name}`)) {
      const path = `${node.dataDir}/values/${folder.name}/${name}`;
      try {
        const start = Buffer.from(Deno.readFileSync(path).buffer).indexOf(value);
        if (start < 0) continue;
        using file = Deno.openSync(path, { write: true });
        file.seekSync(start + value.length - 1, Deno.SeekMode.Start);
        file.writeSync(Uint8Array.of(value.at(-1)! ^ 1));
        count++;
      } catch (error) {
        // The node deletes dead files at any time.
        if (!(error instanceof Deno.errors.NotFound)) throw error;
      }
    }
  }
  return count;
}

class ClusterRun implements AsyncDisposable {
  readonly rows: Record<string, unknown>[] = [];
  readonly #data: Dataset;
  readonly #dir = Deno.makeTempDirSync({ prefix: "pontoon-tiering-", dir: benchDir() });
  readonly #cluster: TestCluster;
  readonly #writer: SteadyWriter;

  constructor(data: Dataset, flags: readonly string[]) {
    this.#data = data;
    this.#cluster = TestCluster.start({ nodes: 1, redis: true, dir: this.#dir, flags });
    this.#writer = new SteadyWriter(data);
  }

  async run(): Promise<void> {
    const { nodes } = this.#cluster;
    await this.#cluster.ready();
    // One node loads the data, which costs a third of the CPU time of three.
    await this.#step("load n1", () => this.#load(nodes[0]));
    await this.#writer.connect(nodes[0].redis.plain);
    for (const name of ["n2", "n3"]) await this.#step(`${name} joins`, () => this.#join(name));
    for (const node of nodes) await this.#step(`restart ${node.name}`, () => this.#restart(node));
    await this.#step("flip a bit", () => this.#damage());
    await this.#writer.stop();
    await this.#step("verify", () => this.#verify());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster[Symbol.asyncDispose]();
    await this.#writer[Symbol.asyncDispose]();
    for (const node of this.#cluster.nodes) printTroubles(node);
    Deno.removeSync(this.#dir, { recursive: true });
  }

  /** Runs one step, which resolves with its outcome, and records its row. */
  async #step(step: string, work: () => Promise<string>): Promise<void> {
    const [startMs, snapshotsBefore] = [performance.now(), this.#countSnapshots()];
    const outcome = await this.#writer.during(work());
    const { writes, rejections, slowestStepMs } = this.#writer.takeTally();
    const { nodes } = this.#cluster;
    const metrics = await Promise.all(nodes.map((node) => fetchMetrics(node)));
    const peaks = nodes.map(({ process }) => peakResidentBytes(process!.pid));
    const row = {
      step,
      seconds: ((performance.now() - startMs) / 1000).toFixed(1),
      "full snapshots": this.#countSnapshots() - snapshotsBefore,
      writes,
      retried: rejections,
      "slowest ms": Math.round(slowestStepMs),
      "blocking reads": metrics.reduce((sum, one) => sum + one.cold_blocking_reads_total, 0),
      "peak MiB": Math.round(Math.max(...peaks) / MiB),
      outcome,
    };
    console.error(`${step}: ${row.seconds} s, ${outcome}`);
    this.rows.push(row);
  }

  /** Counts the partition's snapshot transfers in the nodes' logs, which outlast restarts. */
  #countSnapshots(): number {
    return this.#cluster.nodes.flatMap(({ logFile }) => Deno.readTextFileSync(logFile).split("\n"))
      .filter((line) => /"event":"snapshot\.(sent|not_delivered)".*"partition":1\b/.test(line))
      .length;
  }

  async #load(node: TestNode): Promise<string> {
    const data = this.#data;
    await new Workload(data, () => RedisLane.open(node.redis.plain, data)).load(0, data.count);
    const { cold_keys } = await fetchMetrics(node);
    if (cold_keys === 0) throw new Error("The data fits in memory: pass a smaller --memory-max");
    return `${cold_keys} of ${data.count} keys are cold`;
  }

  async #join(name: string): Promise<string> {
    const node = this.#cluster.join(name, this.#cluster.nodes[0]);
    await this.#catchUp(node);
    return `votes, with ${(await fetchMetrics(node)).cold_keys} cold keys`;
  }

  /** Waits until all nodes vote, and `node` has applied what was committed at that time. */
  async #catchUp(node: TestNode): Promise<void> {
    const { commitIndex } = await until("all nodes vote", STEP_MS_MAX, async () => {
      const view = await fetchPartition(await this.#cluster.leader());
      const voters = view?.replicas.filter(({ role }) => role === "voter");
      return voters?.length === this.#cluster.nodes.length && view;
    });
    await until(`${node.name} has caught up`, STEP_MS_MAX, async () => {
      const view = await fetchPartition(node);
      return view?.health === "ok" && view.appliedIndex >= commitIndex && await isReady(node.http);
    });
  }

  async #restart(node: TestNode): Promise<string> {
    const { nodes } = this.#cluster;
    const other = nodes.find((one) => one !== node)!;
    await this.#writer.connect(other.redis.plain);
    const snapshotsBefore = this.#countSnapshots();
    this.#cluster.signal(node, "SIGTERM");
    await node.process!.status;
    await this.#cluster.kill(node);
    await sleep(DOWN_MS);
    this.#cluster.spawn(node, node === nodes[0] ? [] : ["--join", nodes[0].peer]);
    await this.#catchUp(node);
    if (this.#countSnapshots() > snapshotsBefore) {
      throw new Error(`${node.name} needed a full snapshot after its restart`);
    }
    return `down for ${DOWN_MS / 1000} s, caught up from the log`;
  }

  async #damage(): Promise<string> {
    const leader = await this.#cluster.leader();
    const value = Buffer.alloc(this.#data.valueBytes);
    this.#data.writeValue(DAMAGED_KEY, value, 0);
    if (flipBits(leader, value) === 0) {
      throw new Error(
        `No value file of ${leader.name} has the value to damage: pass a larger SIZE`,
      );
    }
    using lane = await RedisLane.open(leader.redis.plain, this.#data);
    const metrics = await until("the damaged file is replaced", STEP_MS_MAX, async () => {
      await lane.get([DAMAGED_KEY]);
      const metrics = await fetchMetrics(leader);
      return metrics.value_repairs_total > 0 && metrics.value_files_damaged === 0 && metrics;
    });
    return `never served; ${metrics.value_repairs_total} repaired on ${leader.name} from a peer`;
  }

  /** Reads every overwritten key, and compares the replicas' state hashes. */
  async #verify(): Promise<string> {
    const leader = await this.#cluster.leader();
    using lane = await RedisLane.open(leader.redis.plain, this.#data);
    const numbers = [DAMAGED_KEY, ...this.#writer.written];
    for (let i = 0; i < numbers.length; i += DEPTH) await lane.get(numbers.slice(i, i + DEPTH));
    const hashes = await until("all replicas are hashed at one index", STEP_MS_MAX, async () => {
      const applied = (await fetchPartition(leader))?.commitIndex ?? 0;
      const hashes = await Promise.all(this.#cluster.nodes.map(async ({ http }) => {
        const response = await fetch(`http://${http}/cluster/hash?partition=1&applied=${applied}`);
        if (!response.ok) throw new Error(`Cannot hash a replica: ${await response.text()}`);
        return (await response.json()).partitions[0] as { applied: number; hash: string };
      }));
      return hashes.every((one) => one.applied === hashes[0].applied) && hashes;
    });
    if (hashes.some(({ hash }) => hash !== hashes[0].hash)) {
      throw new Error(`The replicas differ: ${JSON.stringify(hashes)}`);
    }
    return `${numbers.length} keys read back; equal state hashes`;
  }
}

/** Runs all steps on nodes with the given flags, and returns one row per step. */
export async function measureCluster(
  data: Dataset,
  flags: readonly string[],
): Promise<Record<string, unknown>[]> {
  await using run = new ClusterRun(data, flags);
  await run.run();
  return run.rows;
}
