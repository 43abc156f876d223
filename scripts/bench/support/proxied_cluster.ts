// A cluster whose peer links run through the TCP proxies of `tcp_proxy.ts`, which can add delay,
// simulate packet loss or blackhole a node.

import { fileURLToPath } from "node:url";
import { TestCluster } from "../../support/cluster.ts";
import { freePorts } from "../../support/ports.ts";

/** Properties shared by all links. */
export interface LinkKind {
  /** One-way delay. */
  readonly delayMs?: number;
  /** Probability that a chunk is lost and retransmitted. */
  readonly lossChance?: number;
}

const NAMES = ["n1", "n2", "n3"];
const SCRIPT = fileURLToPath(new URL("./tcp_proxy.ts", import.meta.url));

export class ProxiedCluster implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly #child: Deno.ChildProcess;
  readonly #writer: WritableStreamDefaultWriter<Uint8Array>;

  /** Starts three nodes and the proxy process. Does not wait for the nodes to become ready. */
  constructor(flags: readonly string[], partitions = 1, kind: LinkKind = {}) {
    const pairs = NAMES.flatMap((from) =>
      NAMES.filter((to) => to !== from).map((to) => ({ from, to }))
    );
    const ports = freePorts(pairs.length);
    const portOf = (from: string, to: string) =>
      ports[pairs.findIndex((pair) => pair.from === from && pair.to === to)];
    const dialled = (from: string) =>
      NAMES.filter((to) => to !== from).map((to) => `${to}=127.0.0.1:${portOf(from, to)}`);
    this.cluster = TestCluster.start({
      nodes: NAMES.length,
      partitions,
      flags,
      nodeFlags: (name) => ["--dial-override", dialled(name).join(",")],
    });
    const links = pairs.map(({ from, to }) => {
      const target = this.cluster.nodes.find(({ name }) => name === to)!.peer;
      return { from, to, port: portOf(from, to), target };
    });
    this.#child = new Deno.Command(Deno.execPath(), {
      args: ["run", "--quiet", "--allow-net", SCRIPT, JSON.stringify({ links, ...kind })],
      stdin: "piped",
      stdout: "null",
      stderr: "inherit",
    }).spawn();
    this.#writer = this.#child.stdin.getWriter();
  }

  /**
   * Drops all traffic to and from `node` while keeping its connections open. Undefined heals the
   * fault.
   */
  async blackhole(node: string | undefined): Promise<void> {
    await this.#writer.write(new TextEncoder().encode(`${node ?? ""}\n`));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
    this.#child.kill("SIGKILL");
    await this.#child.status;
  }
}
