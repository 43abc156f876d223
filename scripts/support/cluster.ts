// Starts clusters of real node processes for benchmarks and end-to-end tests. Nodes are controlled
// only through flags, HTTP and signals. Each is killed by process ID, and also exits when its
// standard input closes (`--lifeline`), so that none outlives a crashed test.

import "./direct_to_nodes.ts";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { checkoutFlags } from "./lock_file.ts";
import { LoggedProcess } from "./logged_process.ts";
import { NODE_V8_FLAGS, readNodeV8Flags } from "./node_flags.ts";
import { builtFile, isolateCodeCache, nodeScript } from "./node_script.ts";
import { freePorts } from "./ports.ts";
import { until } from "./wait.ts";
import type { ClusterView } from "../../src/node/service.ts";

/** The permissions of a node process. */
const NODE_PERMISSIONS = [
  "--allow-read",
  "--allow-write",
  "--allow-net",
  "--allow-sys=osUptime,statfs",
];
const ROOT = fileURLToPath(new URL("../..", import.meta.url)).replace(/\/$/, "");
const MAIN = [nodeScript("src/main.ts")];
const LOG_TAIL_LINES = 8;

/** One node of a {@linkcode TestCluster}. */
export interface TestNode {
  readonly name: string;
  readonly http: string;
  readonly peer: string;
  /** The plain and the cluster-mode Redis port. They are open if the `redis` option is set. */
  readonly redis: { readonly plain: number; readonly cluster: number };
  readonly dataDir: string;
  readonly logFile: string;
  process: LoggedProcess | undefined;
  /** The checkout that the node runs at its next start. The default is this checkout. */
  checkout?: string;
}

export interface TestClusterOptions {
  readonly nodes: number;
  /** The parent of the data directories. The default is a new temporary directory. */
  readonly dir?: string;
  /**
   * The number of data partitions. The default is 1, so that a test observes a single Raft group.
   */
  readonly partitions?: number;
  readonly flags?: readonly string[];
  /** Returns additional flags for the node with the given name. */
  readonly nodeFlags?: (name: string) => readonly string[];
  /** Additional environment variables of the nodes. */
  readonly env?: Readonly<Record<string, string>>;
  /**
   * A script to run instead of src/main.ts, followed by arguments that precede the node's flags.
   */
  readonly main?: readonly string[];
  /**
   * Returns a command that runs the named node's command line, for example in a cgroup. Such a node
   * may also ask for the size of its memory, and so has its default memory limit.
   */
  readonly wrapper?: (name: string) => readonly string[];
  /** The checkout that all nodes run initially. The default is this checkout. */
  readonly checkout?: string;
  /** Whether the nodes open their Redis ports. */
  readonly redis?: boolean;
}

/** A cluster of real node processes. Use with `await using`. */
export class TestCluster implements AsyncDisposable {
  readonly nodes: TestNode[];
  readonly dir: string;
  readonly #options: TestClusterOptions;
  readonly #ownsDir: boolean;
  /** The value of `--initial`. */
  readonly #initial: string;

  private constructor(options: TestClusterOptions) {
    this.#options = options;
    this.#ownsDir = options.dir === undefined;
    this.dir = options.dir ?? Deno.makeTempDirSync({ prefix: "pontoon-" });
    const ports = freePorts(4 * options.nodes);
    this.nodes = Array.from(
      { length: options.nodes },
      (_, i) => this.#nodeAt(`n${i + 1}`, ports.slice(4 * i, 4 * i + 4)),
    );
    this.#initial = this.nodes.map(({ name, peer }) => `${name}=${peer}`).join(",");
  }

  /** Starts all nodes, without waiting for them to become ready. */
  static start(options: TestClusterOptions): TestCluster {
    const cluster = new TestCluster(options);
    for (const node of cluster.nodes) cluster.spawn(node);
    return cluster;
  }

  /** Starts or restarts a node's process. */
  spawn(node: TestNode, extra: readonly string[] = []): void {
    const root = node.checkout ?? ROOT;
    const args = ["run", "--quiet", ...checkoutFlags(root), ...NODE_PERMISSIONS];
    args.push(node.checkout === undefined ? NODE_V8_FLAGS : readNodeV8Flags(root));
    const wrapper = this.#options.wrapper?.(node.name) ?? [];
    if (wrapper.length > 0) args.push("--allow-sys=systemMemoryInfo");
    // A checkout given to a benchmark may have no bundle.
    const built = builtFile(`${root}/`, "src/main.ts");
    const main = node.checkout === undefined
      ? this.#options.main ?? MAIN
      : [existsSync(built) ? built : `${root}/src/main.ts`];
    args.push(...main, "--name", node.name, "--data", node.dataDir);
    args.push("--http", node.http, "--peer", node.peer);
    if (!extra.includes("--join")) args.push("--initial", this.#initial);
    args.push("--partitions", String(this.#options.partitions ?? 1));
    if (this.#options.redis) {
      const { plain, cluster } = node.redis;
      args.push("--redis", `127.0.0.1:${plain}`, "--redis-cluster", `127.0.0.1:${cluster}`);
    }
    args.push("--lifeline", "stdin", ...(this.#options.flags ?? []));
    args.push(...(this.#options.nodeFlags?.(node.name) ?? []), ...extra);
    const [program, ...first] = [...wrapper, Deno.execPath()];
    const env = { ...isolateCodeCache(main[0]), ...this.#options.env };
    const command = { program, args: [...first, ...args], env };
    node.process = new LoggedProcess(command, node.logFile);
  }

  /** Starts an additional node that joins the cluster through `seed`. */
  join(name: string, seed: TestNode, flags: readonly string[] = []): TestNode {
    const node = this.#nodeAt(name, freePorts(4));
    this.nodes.push(node);
    this.spawn(node, ["--join", seed.peer, ...flags]);
    return node;
  }

  #nodeAt(name: string, [http, peer, plain, cluster]: readonly number[]): TestNode {
    return {
      name,
      http: `127.0.0.1:${http}`,
      peer: `127.0.0.1:${peer}`,
      redis: { plain, cluster },
      dataDir: `${this.dir}/${name}`,
      logFile: `${this.dir}/${name}.log`,
      process: undefined,
      checkout: this.#options.checkout,
    };
  }

  /** Runs a node on fresh ports until it exits, for tests of startup failures. */
  async runOnce(flags: readonly string[]): Promise<{ code: number; stderr: string }> {
    const [http, peer] = freePorts(2);
    const args = [
      "run",
      "--quiet",
      ...checkoutFlags(),
      NODE_V8_FLAGS,
      ...NODE_PERMISSIONS,
      ...MAIN,
    ];
    args.push("--name", "x", "--http", `127.0.0.1:${http}`);
    if (!flags.includes("--peer")) args.push("--peer", `127.0.0.1:${peer}`);
    const { code, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [...args, "--log-level", "error", ...flags],
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).output();
    return { code, stderr: new TextDecoder().decode(stderr) };
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(node: TestNode): Promise<void> {
    const child = node.process;
    if (child === undefined) return;
    node.process = undefined;
    child.kill("SIGKILL");
    await child.status;
  }

  signal(node: TestNode, signal: Deno.Signal): void {
    node.process?.kill(signal);
  }

  /** Waits until every running node is ready. The timeout allows for a loaded machine. */
  async ready(timeoutMs = 60_000): Promise<void> {
    for (const node of this.nodes) {
      if (node.process === undefined) continue;
      await until(`${node.name} is ready`, timeoutMs, () => isReady(node.http)).catch((error) => {
        // The logs are deleted with the cluster.
        const tails = this.nodes.map(({ logFile }) => readTail(logFile));
        throw new Error([error.message, ...tails].join("\n"));
      });
    }
  }

  /** Waits until a node reports a running leader of `partition`, and returns that leader. */
  leader(partition = 1, timeoutMs = 30_000): Promise<TestNode> {
    return until(`partition ${partition} has a leader`, timeoutMs, async () => {
      for (const node of this.nodes) {
        if (node.process === undefined) continue;
        const view = await clusterView(node.http);
        const leaderId = view?.partitions.find((one) => one.partition === partition)?.leaderNodeId;
        const member = view?.members.find(({ nodeId }) => nodeId === leaderId);
        const leader = this.nodes.find(({ name }) => name === member?.name);
        if (leader?.process !== undefined) return leader;
      }
      return undefined;
    });
  }

  /** Returns the leader of the partition that holds `key`. */
  async leaderOf(key: string): Promise<TestNode> {
    const partition = await until(`the partition of ${key} responds`, 20_000, async () => {
      const node = this.nodes.find(({ process }) => process !== undefined)!;
      const url = `http://${node.http}/key/${key}`;
      const response = await fetch(url, { signal: AbortSignal.timeout(5000) }).catch(() => null);
      await response?.body?.cancel();
      return Number(response?.headers.get("pontoon-partition")) || undefined;
    });
    return this.leader(partition);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.kill(node)));
    if (this.#ownsDir) Deno.removeSync(this.dir, { recursive: true });
  }
}

function readTail(logFile: string): string {
  const lines = existsSync(logFile) ? Deno.readTextFileSync(logFile).trim().split("\n") : [];
  return [`${logFile}:`, ...lines.slice(-LOG_TAIL_LINES)].join("\n");
}

export async function clusterView(http: string): Promise<ClusterView | undefined> {
  try {
    const response = await fetch(`http://${http}/cluster`, { signal: AbortSignal.timeout(1000) });
    return await response.json();
  } catch {
    return undefined;
  }
}

export async function isReady(http: string): Promise<boolean> {
  try {
    const response = await fetch(`http://${http}/health/ready`, {
      signal: AbortSignal.timeout(1000),
    });
    await response.body?.cancel();
    return response.ok;
  } catch {
    return false;
  }
}

/** Returns the CPU time of all threads of a process in ms. Linux only, at 100 ticks per second. */
export function cpuMs(pid: number): number {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** Returns the resident set size of a process in bytes. Without `/proc`, it asks `ps`. */
export function residentBytes(pid: number): number {
  if (Deno.build.os !== "linux") {
    const { stdout } = new Deno.Command("ps", { args: ["-o", "rss=", "-p", `${pid}`] })
      .outputSync();
    return parseInt(new TextDecoder().decode(stdout)) * 1024;
  }
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1] ?? NaN) * 1024;
}

/** Returns the peak resident set size of a process in bytes. Linux only. */
export function peakResidentBytes(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1] ?? NaN) * 1024;
}
