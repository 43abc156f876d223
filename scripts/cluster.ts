// `deno task cluster`: runs a durable local cluster until Ctrl-C. It locks the data directory,
// checks the ports, starts the sites' proxies and the nodes, prints their addresses, restarts nodes
// that crash, and stops them on exit.

import "../src/require_deno.ts";
import { shellQuote } from "../src/base/shell_quote.ts";
import { bypassProxy } from "../src/bypass_proxy.ts";
import { formatAnnouncement, requiresTokens, shortPath } from "./cluster/announcement.ts";
import { Cluster } from "./cluster/cluster.ts";
import { serveControl } from "./cluster/control_server.ts";
import { claimDataDir, type DataDirClaim } from "./cluster/data_dir.ts";
import { authorize } from "./cluster/local_http.ts";
import { nodeFlags, type NodeProcess } from "./cluster/node_process.ts";
import {
  ClusterError,
  type ClusterOptions,
  HELP,
  NODES_MAX,
  type NodeSpec,
  nodeSpec,
  parseOptions,
} from "./cluster/options.ts";
import { describeOverriddenFlags } from "./cluster/overridden_flags.ts";
import { assertPortsFree, withFreeRedisPorts } from "./cluster/ports.ts";
import { listNodes, type Roster, withNodes, withoutNode } from "./cluster/roster.ts";
import { type SiteNetwork, startSiteNetwork } from "./cluster/site_network.ts";
import { isReady, statusLine } from "./cluster/status.ts";
import { listenForStop } from "./cluster/shutdown_signals.ts";
import { sleep } from "./support/wait.ts";

const STATUS_INTERVAL_MS = 500;
const EXIT_FAILED = 1;
/** Delay before a crashed node is restarted. */
const RESTART_DELAY_MS = 1000;
/**
 * Maximum number of restarts per node within {@linkcode RESTARTS_WITHIN_MS}. After that, it stays
 * down.
 */
const RESTARTS_MAX = 5;
const RESTARTS_WITHIN_MS = 60_000;

/**
 * Prints a line. Ignores write errors, so that a closed terminal or pipe does not stop the cluster.
 */
function print(text: string): void {
  const bytes = new TextEncoder().encode(`${text}\n`);
  try {
    for (let written = 0; written < bytes.length;) {
      written += Deno.stdout.writeSync(bytes.subarray(written));
    }
  } catch {
    // Standard output is closed.
  }
}

/** Supervises one cluster from start to stop. */
class Run {
  readonly #options: ClusterOptions;
  readonly #cluster: Cluster;
  readonly #stopRequested = Promise.withResolvers<void>();
  #ready = false;
  #statusLine = "";
  #stopping: Promise<void> | undefined;
  readonly #claim: DataDirClaim;
  readonly #network: SiteNetwork | undefined;
  readonly #stopControl: () => Promise<void>;
  #roster: Roster;
  #failure: string | undefined;
  /** Recent restart times by node name. */
  readonly #restarts = new Map<string, number[]>();
  #restartsPending = 0;

  constructor(options: ClusterOptions, claim: DataDirClaim, network: SiteNetwork | undefined) {
    this.#options = options;
    this.#claim = claim;
    this.#network = network;
    this.#roster = claim.roster;
    listenForStop((cause) => this.#stop(cause), () => this.#force());
    const { nodes } = options;
    const count = nodes.length === 1 ? "one node" : `${nodes.length} nodes`;
    print(`starting ${count}, data in ${options.dataDir}`);
    this.#cluster = new Cluster(options, (node) => this.#nodeEnded(node));
    this.#stopControl = serveControl(options.dataDir, {
      nodes: () => this.#cluster.specs,
      add: () => this.#add(),
      remove: (name) => this.#remove(name),
    });
  }

  /**
   * Adds a node. The roster is saved first, so that a later run includes the node even after a
   * crash.
   */
  #add(): NodeSpec {
    if (this.#roster.numbers.length >= NODES_MAX) {
      throw new ClusterError(`Cannot add a node: a local cluster has at most ${NODES_MAX} nodes`);
    }
    if (this.#stopping !== undefined) throw new ClusterError("the cluster is stopping");
    const roster = withNodes(this.#roster, 1);
    const wanted = listNodes(roster, this.#options).slice(-1);
    assertPortsFree(wanted);
    const [possible] = withFreeRedisPorts(wanted, print);
    const spec = this.#network?.place(possible) ?? possible;
    this.#note(roster);
    this.#cluster.add(spec);
    print(`${spec.name} added: http://${spec.http}`);
    return spec;
  }

  async #remove(name: string): Promise<boolean> {
    const { numbers } = this.#roster;
    const number = numbers.find((number) => nodeSpec(number, this.#options).name === name);
    if (number === undefined) return false;
    this.#note(withoutNode(this.#roster, number));
    print(`${name} removed`);
    return await this.#cluster.remove(name);
  }

  #note(roster: Roster): void {
    this.#claim.note(roster);
    this.#roster = roster;
  }

  /**
   * Reports status until the cluster has stopped.
   *
   * @throws ClusterError if the cluster stopped because of a failure.
   */
  async untilStopped(): Promise<void> {
    while (this.#stopping === undefined) {
      const status = await this.#unlessStopping(this.#cluster.status());
      if (status === undefined) break;
      const line = statusLine(status);
      if (line !== this.#statusLine) print(this.#statusLine = line);
      if (!this.#ready && isReady(status, requiresTokens(this.#options))) {
        this.#ready = true;
        if (this.#claim.existing) {
          describeOverriddenFlags(this.#options, this.#claim.roster, status[0].view).forEach(print);
        }
        await this.#unlessStopping(this.#declareCaches());
        if (this.#stopping !== undefined) break;
        print(formatAnnouncement(this.#options));
      }
      const running = status.some((node) => node.state !== "ended");
      if (!running && this.#restartsPending === 0 && this.#cluster.allEnded) {
        this.#fail("all nodes have exited");
      }
      await this.#unlessStopping(
        this.#ready ? sleep(STATUS_INTERVAL_MS) : this.#cluster.awaitReady(STATUS_INTERVAL_MS),
      );
    }
    await this.#stopping;
    if (this.#failure !== undefined) throw new ClusterError(this.#failure);
    print("stopped");
  }

  /** Sets the rules of `--cache`, and stops the cluster if that fails. */
  async #declareCaches(): Promise<void> {
    const { caches = [], nodes } = this.#options;
    for (const prefix of caches) {
      const body = JSON.stringify({ prefix, policy: "allkeys-lru" });
      const headers = { "content-type": "application/json", ...authorize() };
      try {
        const url = `http://${nodes[0].http}/cluster/caches`;
        const response = await fetch(url, { method: "POST", headers, body });
        const { detail } = await response.json();
        if (!response.ok) throw new Error(detail);
      } catch (cause) {
        return this.#fail(
          `Cannot declare the cache ${shellQuote(prefix)}: ${(cause as Error).message}`,
        );
      }
    }
  }

  /** Resolves with the result of `work`, or with undefined as soon as a stop is requested. */
  #unlessStopping<T>(work: Promise<T>): Promise<T | undefined> {
    return Promise.race([work, this.#stopRequested.promise.then(() => undefined)]);
  }

  #nodeEnded(node: NodeProcess): void {
    if (this.#stopping !== undefined || !this.#cluster.has(node)) return;
    const { name, logPath } = node.spec;
    const log = `log ${shortPath(logPath)}`;
    if (!this.#ready) return this.#fail(`${name} could not start: ${node.reason()} (${log})`);
    if (this.#mayRestart(name)) {
      print(`${name} died: ${node.reason()} (${log}); restarting it`);
      this.#restartsPending++;
      setTimeout(() => {
        this.#restartsPending--;
        if (this.#stopping === undefined && this.#cluster.has(node)) this.#cluster.restart(node);
      }, RESTART_DELAY_MS);
      return;
    }
    const shape = { ...this.#options, nodes: this.#cluster.specs };
    const flags = nodeFlags(node.spec, shape).map(shellQuote).join(" ");
    print(
      `${name} died: ${node.reason()} (${log})\n` +
        `  to restart it: deno task node ${flags}`,
    );
  }

  #mayRestart(name: string): boolean {
    const nowMs = performance.now();
    const recent = (this.#restarts.get(name) ?? []).filter((atMs) =>
      nowMs - atMs < RESTARTS_WITHIN_MS
    );
    if (!this.#options.restart || recent.length >= RESTARTS_MAX) return false;
    this.#restarts.set(name, [...recent, nowMs]);
    return true;
  }

  #fail(message: string): void {
    this.#failure ??= message;
    this.#beginStop();
  }

  #stop(cause: string): void {
    const first = this.#stopping === undefined;
    this.#beginStop();
    if (first) print(`stopping: ${cause}`);
  }

  #beginStop(): void {
    this.#stopping ??= this.#stopControl().then(() => this.#cluster.stop());
    this.#stopRequested.resolve();
  }

  #force(): void {
    print("killing the nodes");
    this.#cluster.kill();
  }
}

async function main(): Promise<void> {
  const options = parseOptions(Deno.args);
  if (options === undefined) return console.log(HELP);
  for (const warning of options.warnings) print(`warning: ${warning}`);
  const claim = claimDataDir(options);
  const nodes = listNodes(claim.roster, options);
  assertPortsFree(nodes);
  claim.note(claim.roster);
  const network = await startSiteNetwork(claim.roster, options);
  const placed = withFreeRedisPorts(nodes, print).map((node) => network?.place(node) ?? node);
  await new Run({ ...options, nodes: placed }, claim, network).untilStopped();
  claim.release();
}

bypassProxy();
try {
  await main();
  Deno.exit(0);
} catch (cause) {
  if (!(cause instanceof ClusterError)) throw cause;
  console.error(`pontoon: ${cause.message}`);
  Deno.exit(EXIT_FAILED);
}
