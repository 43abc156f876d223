// An edge proxy of `--edge`: a real process, its line to the nodes, and the link by which a workload
// reaches it. The runner's own requests do not use that link, so its counters show whether the
// workload did.

import { dirname } from "node:path";
import { EdgeProcess } from "../../scripts/support/edge_process.ts";
import { ProxyLinks } from "../../scripts/support/link_proxy/proxy_links.ts";
import type { Link, LinkEffect, Site, SystemNode } from "../types.ts";
import { takePorts } from "./ports.ts";

const LOST_RESPONSES: LinkEffect = { kind: "blackhole", direction: "backward" };

export class EdgeProxy {
  readonly site: Site;
  /** HOST:PORT for the runner's own requests. */
  readonly address: string;
  /** HOST:PORT for a workload. */
  readonly workloadAddress: string;
  readonly #root: string;
  readonly #workloadLink: Link;
  readonly #resources = new AsyncDisposableStack();
  #running: { process: EdgeProcess; links: ProxyLinks; line: readonly Link[] } | undefined;

  /** @param root the checkout to run the proxy from, which may have a mutant */
  constructor(site: Site, root: string) {
    this.site = site;
    this.#root = root;
    [this.address, this.workloadAddress] = takePorts(2).map((port) => `127.0.0.1:${port}`);
    this.#workloadLink = { from: `the workload at ${site.name}`, to: site.name };
  }

  /** Names of the nodes that the proxy dials. It learns of no later member. */
  get upstreams(): string[] {
    return this.#running!.line.map(({ to }) => to);
  }

  /** Describes the exit of a proxy that the runner did not stop. */
  describeExit(): string | undefined {
    const { process } = this.#running!.process;
    if (process?.exit === undefined) return undefined;
    const error = process.readLastError();
    return `the proxy exited with code ${process.exit.code}${error ? `: ${error}` : ""}`;
  }

  /** Starts the proxy, and does not wait until it serves. */
  async start(
    nodes: readonly SystemNode[],
    prefixes: readonly string[],
    hasOutbox: boolean,
  ): Promise<void> {
    const { site, address } = this;
    const upstreams = takePorts(nodes.length).map((port) => `127.0.0.1:${port}`);
    const line = nodes.map(({ name, http }, i) => (
      { from: site.name, to: name, listen: upstreams[i], target: http, sites: { from: site } }
    ));
    const all = [...line, { ...this.#workloadLink, listen: this.workloadAddress, target: address }];
    const links = this.#resources.adopt(
      await ProxyLinks.start(all.map((link) => ({ ...link, framed: false })), 1),
      (one) => one.close(),
    );
    const folder = dirname(nodes[0].dataDir);
    const process = this.#resources.use(
      new EdgeProcess(`${folder}/edge-${site.name}`, [
        ...["--name", site.name, "--http", address, "--upstream", upstreams.join(",")],
        ...prefixes.map((prefix) => `--prefix=${prefix}`),
        ...hasOutbox ? ["--outbox", `${folder}/outbox-${site.name}`] : [],
      ], { root: this.#root, logFile: `${dirname(nodes[0].logFile)}/edge-${site.name}.log` }),
    );
    this.#running = { process, links, line };
  }

  async cutLine(kind: "blackhole" | "reset"): Promise<void> {
    const { links, line } = this.#running!;
    await links.set(line, { kind });
  }

  /** Lets requests arrive, at home and at the proxy, and drops their responses. */
  async loseResponses(): Promise<void> {
    const { links } = this.#running!;
    await links.set(links.all, LOST_RESPONSES);
  }

  async heal(): Promise<void> {
    await this.#running!.links.heal();
  }

  /** Sends SIGKILL and starts the proxy again. Does not wait until it serves. */
  async restart(): Promise<void> {
    const { process } = this.#running!;
    await process.stop("SIGKILL");
    // An interruption may have closed the run during the wait.
    if (!this.#resources.disposed) process.start();
  }

  async countWorkloadBytes(): Promise<number> {
    return (await this.#running!.links.counters([this.#workloadLink])).forwardedBytes;
  }

  close(): Promise<void> {
    return this.#resources.disposeAsync();
  }
}
