// The machines of a soak run: nodes in memory cgroups, optionally on slow disks, behind a balancer.
// Parts that this computer cannot provide are omitted.

import { basename } from "node:path";
import { isReady, TestCluster, type TestNode } from "../../support/cluster.ts";
import { split } from "../../support/ports.ts";
import { sleep, until } from "../../support/wait.ts";
import type { Cgroups } from "../support/cgroups.ts";
import { hasPrograms } from "../support/programs.ts";
import { SlowVolume } from "../support/slow_volumes.ts";
import { Balancer, type Entrance } from "./balancer.ts";

export interface SiteOptions {
  /** An empty folder for the data, the logs and the backup. */
  readonly dir: string;
  /** Without cgroups, the nodes get `--memory-max`. */
  readonly cgroups: Cgroups | undefined;
  /** The memory of each machine. */
  readonly memoryBytes: number;
  readonly diskBytesPerSecond: number | undefined;
  /** Flags of all nodes, in addition to their names and addresses. */
  readonly flags: readonly string[];
  /** The checkout whose nodes run, instead of this one. */
  readonly checkout: string | undefined;
}

const NODES = 3;
/** The number of partitions that a node has by default. */
const PARTITIONS = 8;
/** The share of a machine's memory that a node takes by default. */
const MEMORY_SHARE = 0.7;
/** The operations per second of a slow volume, as on a small rented disk. */
const DISK_IOPS = 3000;
/** Time in which the libraries replace a closed connection. */
const RECONNECT_MS = 3000;
const READY_MS_MAX = 180_000;

export class Site implements AsyncDisposable {
  readonly dir: string;
  readonly #options: SiteOptions;
  readonly #resources = new AsyncDisposableStack();
  readonly #volumes = new Map<string, SlowVolume>();
  /** The processes that the run has stopped on purpose. */
  readonly #stopped = new WeakSet<object>();
  #cluster!: TestCluster;
  #balancer: Balancer | undefined;

  constructor(options: SiteOptions) {
    this.#options = options;
    this.dir = options.dir;
  }

  /** Starts three nodes, and waits until they are ready. */
  async start(): Promise<void> {
    const { dir, memoryBytes, checkout } = this.#options;
    const flags = [...this.#options.flags];
    const wrapper = this.#createWrapper();
    if (wrapper === undefined) {
      flags.push("--memory-max", `${Math.floor(MEMORY_SHARE * memoryBytes)}`);
    }
    this.#resources.defer(async () => {
      for (const volume of this.#volumes.values()) await volume[Symbol.asyncDispose]();
    });
    for (let n = 1; n <= NODES; n++) await this.#mountVolume(`n${n}`);
    this.#cluster = this.#resources.use(TestCluster.start({
      nodes: NODES,
      partitions: PARTITIONS,
      redis: true,
      dir,
      flags,
      ...wrapper && { wrapper },
      ...checkout !== undefined && { checkout },
    }));
    if (hasPrograms("haproxy")) this.#balancer = this.#resources.use(new Balancer(dir));
    await this.#cluster.ready(READY_MS_MAX);
    for (const node of this.nodes) await this.#balancer?.add(node);
  }

  /** Returns the command prefix that puts a node in its cgroup, or undefined without cgroups. */
  #createWrapper(): ((name: string) => string[]) | undefined {
    const { cgroups } = this.#options;
    if (cgroups === undefined) return undefined;
    return (name) => {
      const dir = cgroups.create(`${basename(this.dir)}-${name}`);
      const limit = cgroups.isV2 ? "memory.max" : "memory.limit_in_bytes";
      Deno.writeTextFileSync(`${dir}/${limit}`, String(this.#options.memoryBytes));
      return ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', dir];
    };
  }

  async #mountVolume(name: string): Promise<void> {
    const { diskBytesPerSecond } = this.#options;
    if (diskBytesPerSecond === undefined) return;
    const volume = await SlowVolume.mount(`${this.dir}/${name}`);
    this.#volumes.set(name, volume);
    await volume.limit(diskBytesPerSecond, DISK_IOPS);
  }

  /** All machines that have ever been started, oldest first. */
  get nodes(): readonly TestNode[] {
    return this.#cluster.nodes;
  }

  /** The node that only the rolling restart stops, so that its figures stay comparable. */
  get veteran(): TestNode {
    return this.nodes[NODES - 1];
  }

  get entrance(): Entrance {
    const { http, redis } = this.veteran;
    const { port } = split(http);
    return this.#balancer?.entrance ?? { http: port, http2: port, redis: redis.plain };
  }

  /** Describes each node whose process has ended although the run did not stop it. */
  listCrashes(): string[] {
    return this.nodes.flatMap(({ name, process }) => {
      if (process?.exit === undefined || this.#stopped.has(process)) return [];
      const { code, signal } = process.exit;
      return `${name} ended with ${signal ?? `code ${code}`}: ${
        process.readLastError() ?? "no error"
      }`;
    });
  }

  async stop(node: TestNode, signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    const { process } = node;
    if (process === undefined || process.exit !== undefined) return;
    this.#stopped.add(process);
    process.kill(signal);
    await process.status;
    node.process = undefined;
  }

  /** Starts a stopped node again, and waits until it is ready. */
  async restart(node: TestNode): Promise<void> {
    const isInitial = this.nodes.indexOf(node) < NODES;
    this.#cluster.spawn(node, isInitial ? [] : ["--join", this.veteran.peer]);
    await this.#awaitReady(node);
  }

  /** Starts a machine with a new name and a new address, and waits until it is ready. */
  async add(): Promise<TestNode> {
    const name = `n${this.nodes.length + 1}`;
    await this.#mountVolume(name);
    const node = this.#cluster.join(name, this.veteran);
    await this.#balancer?.add(node);
    await this.#awaitReady(node);
    return node;
  }

  /** Kills a node and erases its disk. */
  async destroy(node: TestNode): Promise<void> {
    await this.stop(node, "SIGKILL");
    await this.#balancer?.remove(node);
    await this.#volumes.get(node.name)?.[Symbol.asyncDispose]();
    this.#volumes.delete(node.name);
    Deno.removeSync(node.dataDir, { recursive: true });
  }

  /** Moves the balancer's long-lived connections from a node to the others. */
  async moveConnections(node: TestNode): Promise<void> {
    await this.#balancer?.evacuate(node, () => sleep(RECONNECT_MS));
  }

  /** Runs `cleanUp` before the nodes stop, also if the run is interrupted. */
  defer(cleanUp: () => void): void {
    this.#resources.defer(cleanUp);
  }

  async #awaitReady({ name, http }: TestNode): Promise<void> {
    await until(`${name} is ready`, READY_MS_MAX, () => isReady(http));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resources.disposeAsync();
  }
}
