// Generic `System` whose nodes are processes. It starts, signals and supervises them and
// tracks membership. A `SystemKind` supplies the system-specific commands and status queries.

import { markOnset } from "../base/fault_onset.ts";
import { pick } from "../base/random.ts";
import { findDirectConnection } from "../check/bypass.ts";
import { ProxyLinks } from "../../scripts/support/link_proxy/proxy_links.ts";
import type {
  Ability,
  FaultEffect,
  FaultOutline,
  Feature,
  Links,
  Machines,
  Membership,
  NodeExit,
  PartitionStatus,
  Random,
  System,
  SystemNode,
  TtlBehaviour,
} from "../types.ts";
import { run } from "../../scripts/support/run.ts";
import { until } from "../../scripts/support/wait.ts";
import { downloadPackages } from "./deno_command.ts";
import { type Command, type NodeControl, NodeProcess } from "./node_process.ts";
import { ManagedNode } from "./managed_node.ts";
import { CLIENT, type Layout, type NodeLocation } from "./network_layout.ts";
import { createSnapshots, isOverridden, type SnapshotSupport } from "./snapshots.ts";

/** The system-specific parts of a `Cluster`. */
export interface SystemKind {
  readonly name: string;
  readonly features: readonly Feature[];
  readonly abilities: readonly Ability[];
  readonly leases?: TtlBehaviour;
  /** HTTP path that returns 2xx when a node is ready. */
  readonly readyPath: string;
  /** If true, any response from `readyPath` means ready, whatever its status. Default: false. */
  readonly anyResponse?: boolean;
  /**
   * Returns the command that starts a node. `joining` is true unless the node is an initial member.
   * `isRestart` is true if the node has run before.
   */
  command(place: NodeLocation, layout: Layout, joining: boolean, isRestart?: boolean): Command;
  /** Creates the controller of a node's process. Default: {@linkcode NodeProcess}. */
  process?(place: NodeLocation, onOwnEnd: (code: number) => void): NodeControl;
  /** Gateway process between the clients and the nodes. It is not subject to faults. */
  readonly companion?: Command;
  /** Queries a node for the term and leader of its partitions. */
  status(place: NodeLocation, layout: Layout): Promise<readonly PartitionStatus[] | undefined>;
  /**
   * Startup check, called once per ready node before the workload. Rejects if the node is unfit.
   */
  examine?(place: NodeLocation, layout: Layout): Promise<void>;
  /**
   * Reads a node's wall clock. Default: `wallMs` in the `readyPath` response, or its `Date` header.
   */
  clock?(place: NodeLocation): Promise<number>;
  /** @param run runs a program where the nodes run, and returns its output */
  versions(run: (command: Command) => Promise<string>): Promise<Record<string, string>>;
  readonly hosts?: System["hosts"];
  /** Releases resources after all nodes have been stopped. */
  close?(): Promise<void>;
  /** The faults that the system declares for itself. */
  readonly faults?: {
    readonly outlines: readonly FaultOutline[];
    /** @param folder the path by which the runner reaches the node's files */
    perform(
      fault: string,
      step: FaultOutline["steps"][number],
      place: NodeLocation,
      folder: string,
    ): Promise<unknown>;
  };
  readonly snapshots?: SnapshotSupport | undefined;
  /** Transfers leadership from `leader` to `successor`. `Membership` has a separate mechanism. */
  readonly transfer?:
    | ((leader: NodeLocation, successor: NodeLocation) => Promise<unknown>)
    | undefined;
  /** Factories for the optional capabilities. */
  readonly machines?: (cluster: Cluster) => Machines;
  readonly membership?: (cluster: Cluster) => Membership;
}

export interface ClusterOptions {
  readonly kind: SystemKind;
  readonly layout: Layout;
  /** Number of initial members. The remaining places in `layout` are spares. */
  readonly nodes: number;
  /** Number of places at the end of `layout` that are read replicas instead of spares. */
  readonly readReplicas?: number;
  readonly seed: number;
  /** True if the nodes get the flags of `SystemKind.snapshots`, unless `settings` override them. */
  readonly snapshotsOften?: boolean | undefined;
  readonly settings?: Readonly<Record<string, string>> | undefined;
  /** Links between the nodes to use instead of the proxy. The cluster closes them when it stops. */
  readonly links?: Links;
  /** Wraps a node's command, for example to run it in a network namespace. */
  readonly wrap?: (command: Command, place: NodeLocation) => Command;
}

const START_TIMEOUT_MS = 40_000;
const PROBE_TIMEOUT_MS = 1000;
const TRANSFER_TIMEOUT_MS = 3000;
const REASON_CHARACTERS_MAX = 300;
/** Delay before a node that exited unexpectedly is restarted, as a supervisor would. */
const RESTART_DELAY_MS = 500;
/** Number of exits during one readiness wait after which the node is considered crash-looping. */
const CRASH_LOOP_EXITS = 6;

/** A node of a `Cluster`. */
export class ClusterNode extends ManagedNode {
  /** True if the node was due for an automatic restart while paused. `resume` then restarts it. */
  owedRestart = false;
  /** True if the node is not an initial member and must join through an existing member. */
  joining: boolean;
  /** True if the node has been stopped permanently, so that it is not a spare. */
  isRetired = false;

  constructor(place: NodeLocation, joining: boolean, process: NodeControl) {
    super(place, process);
    this.joining = joining;
  }
}

/** Returns whether `url` responds with 2xx. */
export async function respondsOk(url: string): Promise<boolean> {
  return (await probe(url))?.ok === true;
}

interface ProbeResponse extends Pick<Response, "ok" | "status"> {
  /** The start of an error's body, on one line. */
  readonly reason: string;
}

/** Returns the response of `url`, or undefined if there is none. */
async function probe(url: string): Promise<ProbeResponse | undefined> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
    const { ok, status } = response;
    const text = ok ? await response.body?.cancel() : await response.text().catch(() => "");
    const reason = (text ?? "").replaceAll(/[\s\p{Cc}]+/gu, " ").trim();
    return { ok, status, reason: reason.slice(0, REASON_CHARACTERS_MAX) };
  } catch {
    return undefined;
  }
}

export class Cluster implements System {
  readonly name: string;
  readonly features: ReadonlySet<Feature>;
  readonly abilities: ReadonlySet<Ability>;
  readonly leases: TtlBehaviour | undefined;
  readonly machines: Machines | undefined;
  readonly membership: Membership | undefined;
  readonly hosts: System["hosts"];
  readonly snapshots: System["snapshots"];
  readonly layout: Layout;
  readonly ends: NodeExit[] = [];
  readonly readReplicas: readonly ClusterNode[];
  readonly #options: ClusterOptions;
  readonly #everyone: readonly ClusterNode[];
  #members: ClusterNode[];
  #proxy: Links | undefined;
  #companion: NodeProcess | undefined;
  /** True after `stop`. An interrupted run abandons its tasks, which must then start nothing. */
  /** The nodes that have been started at least once. */
  readonly #started = new Set<SystemNode>();
  #isStopped = false;

  constructor(options: ClusterOptions) {
    const { kind, layout, nodes } = options;
    this.#options = options;
    this.name = kind.name;
    this.leases = kind.leases;
    this.hosts = kind.hosts;
    this.layout = layout;
    this.features = new Set(kind.features);
    const linked: Ability[] = this.#proxiesPeers
      ? ["links", "slow-links"]
      : options.links === undefined
      ? []
      : ["links", "packet-loss"];
    if (layout.clientRoutes !== undefined) linked.push("client-links");
    if (layout.sites !== undefined) linked.push("sites");
    if (kind.transfer !== undefined) linked.push("transfers");
    if (kind.snapshots !== undefined) {
      const { flags } = kind.snapshots;
      const isLowered = options.snapshotsOften && !isOverridden(flags, options.settings);
      const locate = (node: SystemNode) => this.own(node).place;
      this.snapshots = createSnapshots(kind.snapshots, isLowered ? flags : [], locate);
      linked.push("snapshots");
    }
    if (layout.links.some(({ framed }) => framed)) linked.push("frames");
    if (kind.abilities.includes("processes")) linked.push("pauses");
    this.abilities = new Set([...kind.abilities, ...linked, "overload"]);
    this.#everyone = layout.locations.map((place, i): ClusterNode => {
      const onOwnEnd = (code: number) => this.#onUnexpectedExit(this.#everyone[i]!, code);
      const process = kind.process?.(place, onOwnEnd) ?? new NodeProcess(place.logFile, onOwnEnd);
      return new ClusterNode(place, i >= nodes, process);
    });
    this.#members = this.#everyone.slice(0, nodes);
    this.readReplicas = this.#everyone.slice(layout.locations.length - (options.readReplicas ?? 0));
    this.machines = kind.machines?.(this);
    this.membership = kind.membership?.(this);
  }

  get nodes(): readonly ClusterNode[] {
    return this.#members;
  }

  /** Nodes that are not members. */
  get spares(): readonly ClusterNode[] {
    return this.#everyone.filter((node) =>
      !node.isRetired && !this.#members.includes(node) && !this.readReplicas.includes(node)
    );
  }

  get #proxiesPeers(): boolean {
    const { links, clientRoutes } = this.layout;
    return links.some(({ from }) => from !== CLIENT || clientRoutes === undefined);
  }

  get links(): Links | undefined {
    return this.#proxiesPeers ? this.#proxy : this.#options.links;
  }

  get clientLinks(): Links | undefined {
    return this.clientRoutes && this.#proxy;
  }

  get clientRoutes(): System["clientRoutes"] {
    return this.layout.clientRoutes;
  }

  get sites(): System["sites"] {
    return this.layout.sites;
  }

  async start(): Promise<void> {
    const { kind, layout, seed, wrap } = this.#options;
    // A node in a network namespace cannot reach the package registry.
    if (wrap !== undefined) {
      await downloadPackages(kind.command(layout.locations[0]!, layout, false));
    }
    if (layout.links.length > 0) this.#proxy = await ProxyLinks.start(layout.links, seed);
    if (this.#isStopped) return await this.#proxy?.close();
    for (const node of [...this.#members, ...this.readReplicas]) await this.restart(node);
    await this.#startGateway();
    await this.ready(START_TIMEOUT_MS).catch((cause) => {
      const reason = this.#companion?.lastWords ?? "";
      throw reason === "" ? cause : new Error(`${cause.message}; the gateway logged ${reason}`);
    });
    for (const { place } of this.#members) await this.#options.kind.examine?.(place, layout);
  }

  async #startGateway(): Promise<void> {
    const { companion } = this.#options.kind;
    if (companion === undefined) return;
    const { logFile } = this.#members[0]!;
    this.#companion = new NodeProcess(
      `${logFile.slice(0, logFile.lastIndexOf("/"))}/companion.log`,
    );
    this.#companion.start(companion);
    // If readiness probes go through the gateway anyway, `ready` waits for it.
    const urls = this.#members.filter(({ http, directHttp }) => http !== directHttp)
      .map(({ http }) => `http://${http}/health/ready`);
    await until("the gateway is ready", START_TIMEOUT_MS, async () => {
      return this.#isStopped || (await Promise.all(urls.map(respondsOk))).every(Boolean);
    });
  }

  restart(given: SystemNode): Promise<void> {
    if (this.#isStopped) return Promise.resolve();
    const node = this.own(given);
    const { kind, layout, wrap } = this.#options;
    const plain = kind.command(node.place, layout, node.joining, this.#started.has(node));
    this.#started.add(node);
    const command = { ...plain, args: [...plain.args, ...this.snapshots?.flags ?? []] };
    node.process.start(wrap === undefined ? command : wrap(command, node.place));
    node.down = false;
    node.owedRestart = false;
    return Promise.resolve();
  }

  async kill(given: SystemNode): Promise<void> {
    const node = this.own(given);
    node.down = true;
    node.owedRestart = false;
    markOnset();
    await node.process.kill();
  }

  async terminate(given: SystemNode, timeoutMs: number): Promise<number> {
    const node = this.own(given);
    node.down = true;
    markOnset();
    return await node.process.terminate(timeoutMs);
  }

  async pause(given: SystemNode): Promise<void> {
    const node = this.own(given);
    node.down = true;
    markOnset();
    await node.process.pause();
  }

  resume(given: SystemNode): void {
    const node = this.own(given);
    node.process.resume();
    node.down = false;
    if (node.owedRestart) this.restart(node);
  }

  async ready(timeoutMs: number): Promise<void> {
    const { readyPath, anyResponse = false } = this.#options.kind;
    const before = this.ends.length;
    const wait = async (node: ClusterNode) => {
      const url = `http://${node.directHttp}${readyPath}`;
      let last: ProbeResponse | undefined;
      const serves = async () => {
        if (this.#isStopped) throw new Error("the system was stopped");
        const ends = this.ends.slice(before).filter((end) => end.node === node.name);
        if (ends.length >= CRASH_LOOP_EXITS) {
          const { code, reason } = ends.at(-1)!;
          throw new Error(
            `${node.name} exits on every start: ${reason || "no output"} (exit code ${code})`,
          );
        }
        last = await probe(url);
        return last !== undefined && (anyResponse || last.ok);
      };
      try {
        await until(`${node.name} serves (${node.logFile})`, timeoutMs, serves);
      } catch (cause) {
        if (last === undefined || !(cause instanceof Error)) throw cause;
        throw new Error(`${cause.message}: ${url} returned ${last.status} ${last.reason}`.trim());
      }
    };
    await Promise.all([...this.#members, ...this.readReplicas].map(wait));
  }

  async status(given: SystemNode): Promise<readonly PartitionStatus[] | undefined> {
    const node = this.own(given);
    if (!node.running || node.down) return undefined;
    try {
      return await this.#options.kind.status(node.place, this.layout);
    } catch {
      return undefined;
    }
  }

  async leader(): Promise<SystemNode | undefined> {
    const said = await Promise.all(this.#members.map((node) => this.status(node)));
    const firsts = said.flatMap((status) => status?.slice(0, 1) ?? [])
      .filter(({ leader }) => leader !== undefined)
      .sort((a, b) => b.term - a.term);
    return this.#members.find(({ name }) => name === firsts[0]?.leader);
  }

  async transferLeadership(random: Random): Promise<FaultEffect> {
    if (this.membership !== undefined) return await this.membership.transfer(random);
    const leader = await this.leader();
    const others = this.#members.filter((node) => node !== leader && node.running && !node.down);
    if (leader === undefined || others.length === 0) {
      return { bit: false, detail: "there is no leader or no successor" };
    }
    const successor = pick(random, others);
    const what = `leadership from ${leader.name} to ${successor.name}`;
    try {
      await this.#options.kind.transfer!(this.own(leader).place, successor.place);
      await until(what, TRANSFER_TIMEOUT_MS, async () => await this.leader() === successor);
      return { bit: true, detail: what };
    } catch (cause) {
      return { bit: false, detail: `${what}, failed: ${(cause as Error).message}` };
    }
  }

  findBypass(): Promise<string | undefined> {
    return findDirectConnection(
      new Map(this.#members.map(({ name, process }) => [name, process.pids?.() ?? []])),
      this.layout.links,
    );
  }

  get declaredFaults(): readonly FaultOutline[] {
    return this.#options.kind.faults?.outlines ?? [];
  }

  performFaultStep(
    fault: string,
    step: FaultOutline["steps"][number],
    given: SystemNode,
  ): Promise<unknown> {
    const node = this.own(given);
    const folder = this.machines?.locateFiles?.(node) ?? node.dataDir;
    markOnset();
    return this.#options.kind.faults!.perform(fault, step, node.place, folder);
  }

  versions(): Promise<Readonly<Record<string, string>>> {
    return this.#options.kind.versions(({ program, args }) => run(program, args));
  }

  async retire(given: SystemNode): Promise<void> {
    await this.kill(given);
    this.own(given).isRetired = true;
    this.dismiss(this.own(given));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    const ends = await Promise.allSettled(this.#everyone.map((node) => this.kill(node)));
    for (const { process } of this.#everyone) process.close?.();
    await this.#options.kind.close?.();
    await this.#companion?.kill();
    await Promise.all([this.#proxy?.close(), this.#options.links?.close()]);
    for (const end of ends) if (end.status === "rejected") throw end.reason;
  }

  #onUnexpectedExit(node: ClusterNode, code: number): void {
    this.ends.push({
      node: node.name,
      atMs: performance.now(),
      code,
      reason: node.process.lastWords,
    });
    setTimeout(() => {
      if (node.down) node.owedRestart = true;
      else this.restart(node);
    }, RESTART_DELAY_MS);
  }

  // The following methods are for `Machines` and `Membership` implementations.

  own(node: SystemNode): ClusterNode {
    const own = this.#everyone.find(({ name }) => name === node.name);
    if (own === undefined) throw new Error(`Cannot find node ${node.name} in ${this.name}`);
    return own;
  }

  /** Records that a spare has joined the cluster. */
  admit(node: ClusterNode): void {
    node.joining = true;
    this.#members.push(node);
  }

  /** Records that a member has left the cluster. */
  dismiss(node: ClusterNode): void {
    this.#members = this.#members.filter((one) => one !== node);
  }
}
