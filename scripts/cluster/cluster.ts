// Manages the node processes of a local cluster: starts them, polls their status and stops them. It
// prints nothing.

import { sleep } from "../support/wait.ts";
import { requestLocal } from "./local_http.ts";
import { type ClusterShape, NodeProcess } from "./node_process.ts";
import type { NodeSpec } from "./options.ts";
import { type Observation, observe, reportsReady } from "./poll_status.ts";
import { readProcesses } from "./process_table.ts";
import type { NodeState, NodeStatus } from "./status.ts";

/** Time after which a stopping node is killed. A node's own limit for a graceful stop is 5 s. */
const STOP_TIMEOUT_MS = 8000;
/** Time after which a previously responsive node is considered hung and is killed. */
const HUNG_AFTER_MS = 10_000;
/** Interval between readiness probes while the cluster starts. */
const PROBE_INTERVAL_MS = 20;

export class Cluster {
  #nodes: readonly NodeProcess[];
  readonly #partitions: number;
  readonly #nodeOptions: readonly string[];
  readonly #onEnd: (node: NodeProcess) => void;
  /** Names of nodes that have responded since they started. The others count as still starting. */
  readonly #answered = new Set<string>();
  /** Time at which each unresponsive node first failed to respond. */
  readonly #silentSinceMs = new Map<NodeProcess, number>();
  readonly #barrierMs: number;

  /** Starts every node. Calls `onEnd` whenever a node exits, for any reason. */
  constructor(
    shape: ClusterShape,
    onEnd: (node: NodeProcess) => void,
    barrierMs = HUNG_AFTER_MS,
  ) {
    this.#barrierMs = barrierMs;
    this.#partitions = shape.partitions;
    this.#nodeOptions = shape.nodeOptions ?? [];
    this.#onEnd = onEnd;
    this.#nodes = shape.nodes.map((spec) => this.#start(spec, shape));
  }

  #start(spec: NodeSpec, shape: ClusterShape): NodeProcess {
    const node = new NodeProcess(spec, shape);
    node.status.then(() => this.#onEnd(node));
    return node;
  }

  get specs(): NodeSpec[] {
    return this.#nodes.map(({ spec }) => spec);
  }

  /** Returns whether the process is a current member. A removed node may still be shutting down. */
  has(node: NodeProcess): boolean {
    return this.#nodes.includes(node);
  }

  /** Starts an additional node. */
  add(spec: NodeSpec): void {
    this.#nodes = [...this.#nodes, this.#start(spec, this.#shape([...this.specs, spec]))];
  }

  /** Restarts a node that has exited. */
  restart(node: NodeProcess): void {
    this.#answered.delete(node.spec.name); // Startup may be slow.
    const again = this.#start(node.spec, this.#shape(this.specs));
    this.#nodes = this.#nodes.map((other) => other === node ? again : other);
  }

  #shape(nodes: readonly NodeSpec[]): ClusterShape {
    return { nodes, partitions: this.#partitions, nodeOptions: this.#nodeOptions };
  }

  /** Removes a node and stops it gracefully. Returns false if there is no such node. */
  async remove(name: string): Promise<boolean> {
    const node = this.#nodes.find(({ spec }) => spec.name === name);
    if (node === undefined) return false;
    this.#nodes = this.#nodes.filter((other) => other !== node);
    await this.#end([node]);
    return true;
  }

  get allEnded(): boolean {
    return this.#nodes.every((node) => node.exit !== undefined);
  }

  /**
   * Waits until every node has reported that it is ready, or for about `timeoutMs`. It probes one
   * node at a time, to leave the CPU to the starting nodes.
   */
  async awaitReady(timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    const waiting = this.specs;
    while (waiting.length > 0 && performance.now() < deadlineMs) {
      await sleep(PROBE_INTERVAL_MS);
      while (waiting.length > 0 && await reportsReady(waiting[0].http)) waiting.shift();
    }
  }

  /** Polls every node's status and kills hung nodes. Takes at most about one second. */
  async status(): Promise<NodeStatus[]> {
    const nodes = this.#nodes;
    const observations = await Promise.all(nodes.map(({ spec }) => observe(spec.http)));
    const silent = nodes.filter((node, index) =>
      observations[index].health === "silent" && node.exit === undefined &&
      this.#answered.has(node.spec.name)
    );
    const table = silent.length > 0 ? await readProcesses(silent.map(({ pid }) => pid)) : undefined;
    return nodes.map((node, index) => ({
      name: node.spec.name,
      pid: node.pid || undefined,
      state: this.#state(node, observations[index], table?.get(node.pid)?.paused ?? false),
      view: observations[index].view,
      partitions: observations[index].partitions,
    }));
  }

  /**
   * Stops all nodes gracefully, killing them after `STOP_TIMEOUT_MS`. Resolves when all have
   * exited.
   */
  async stop(): Promise<void> {
    await this.#end(this.#nodes);
  }

  async #end(nodes: readonly NodeProcess[]): Promise<void> {
    for (const node of nodes) node.stop();
    const timer = setTimeout(() => nodes.forEach((node) => node.abort()), STOP_TIMEOUT_MS);
    await Promise.all(nodes.map((node) => node.status));
    clearTimeout(timer);
  }

  /** Kills all nodes immediately. Acknowledged writes are already on disk. */
  kill(): void {
    for (const node of this.#nodes) node.abort();
  }

  #state(node: NodeProcess, { health }: Observation, isPaused: boolean): NodeState {
    // A node that was restarted manually responds even though our child process has exited.
    if (health !== "silent") {
      this.#answered.add(node.spec.name);
      this.#silentSinceMs.delete(node);
      return health;
    }
    // A user pauses a node on purpose, for example to see how the cluster copes.
    if (node.exit !== undefined || isPaused) {
      this.#silentSinceMs.delete(node);
      return node.exit === undefined ? "paused" : "ended";
    }
    if (!this.#answered.has(node.spec.name)) return "starting";
    const nowMs = performance.now();
    if (!this.#silentSinceMs.has(node)) this.#probePatiently(node);
    const sinceMs = this.#silentSinceMs.get(node) ?? nowMs;
    this.#silentSinceMs.set(node, sinceMs);
    if (nowMs - sinceMs >= this.#barrierMs) node.abort("it stopped responding");
    return "unresponsive";
  }

  /** A busy node may miss the timeout of every poll, but it is not hung if it responds at all. */
  #probePatiently(node: NodeProcess): void {
    requestLocal(node.spec.http, "/health/live", { timeoutMs: this.#barrierMs })
      .then(() => this.#silentSinceMs.delete(node), () => {});
  }
}
