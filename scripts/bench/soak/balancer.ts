// HAProxy in front of a cluster whose machines change, as a cloud's load balancer is in front of an
// autoscaling group. It checks `/health/ready`, and learns of machines through its runtime API.

import type { TestNode } from "../../support/cluster.ts";
import { findProgram } from "../../support/find_program.ts";
import { freePorts, split } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { Background } from "../support/programs.ts";

/** The loopback ports at which clients reach the cluster. */
export interface Entrance {
  readonly http: number;
  /** The HTTP API behind a TCP balancer, which Deno KV needs for its HTTP/2. */
  readonly http2: number;
  readonly redis: number;
}

/** Number of machines that can be registered in one run. */
const SLOTS = 16;

function formatConfig(entrance: Entrance, adminPort: number): string {
  const listen = ([name, port]: [string, number]) => `listen ${name}
  mode ${name === "http" ? "http" : "tcp"}
  bind 127.0.0.1:${port}
  server-template n ${SLOTS} 127.0.0.1:${adminPort} check disabled on-marked-down shutdown-sessions`;
  return `global
  nbthread 1
  maxconn 8000
  stats socket 127.0.0.1:${adminPort} level admin
defaults
  balance roundrobin
  option httpchk GET /health/ready
  option redispatch
  timeout connect 5s
  timeout client 50s
  timeout server 50s
  timeout tunnel 1h
${Object.entries(entrance).map(listen).join("\n")}
`;
}

export class Balancer implements AsyncDisposable {
  readonly entrance: Entrance;
  readonly #adminPort: number;
  readonly #process: Background;
  readonly #slots = new Map<TestNode, number>();

  /** Starts HAProxy without any machine. `dir` receives its configuration. */
  constructor(dir: string) {
    const [http, http2, redis, adminPort] = freePorts(4);
    this.entrance = { http, http2, redis };
    this.#adminPort = adminPort;
    Deno.writeTextFileSync(`${dir}/haproxy.cfg`, formatConfig(this.entrance, adminPort));
    const args = ["-q", "-db", "-f", `${dir}/haproxy.cfg`];
    this.#process = new Background(findProgram("haproxy")!, args);
  }

  async add(node: TestNode): Promise<void> {
    const slot = this.#slots.size + 1;
    this.#slots.set(node, slot);
    const http = split(node.http).port;
    for (const [name, port] of Object.entries({ http, http2: http, redis: node.redis.plain })) {
      const changes = [`addr 127.0.0.1 port ${port}`, `check-port ${http}`, "state ready"];
      await this.#send(changes.map((change) => `set server ${name}/n${slot} ${change}`));
    }
  }

  /** Removes a machine, so that a later process on one of its ports gets no traffic. */
  async remove(node: TestNode): Promise<void> {
    await this.#send(this.#listServers(node).map((server) => `set server ${server} state maint`));
  }

  /** Closes the connections to a machine, which gets no new ones until `whileAway` has settled. */
  async evacuate(node: TestNode, whileAway: () => Promise<void>): Promise<void> {
    const servers = this.#listServers(node);
    await this.remove(node);
    await this.#send(servers.map((server) => `shutdown sessions server ${server}`));
    await whileAway();
    await this.#send(servers.map((server) => `set server ${server} state ready`));
  }

  #listServers(node: TestNode): string[] {
    return Object.keys(this.entrance).map((name) => `${name}/n${this.#slots.get(node)}`);
  }

  async #send(commands: readonly string[]): Promise<void> {
    const connect = () =>
      Deno.connect({ hostname: "127.0.0.1", port: this.#adminPort }).catch(() => undefined);
    const socket = await until("haproxy accepts commands", 30_000, connect);
    await socket.write(new TextEncoder().encode(`${commands.join(";")}\n`));
    await new Response(socket.readable).text();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#process[Symbol.asyncDispose]();
  }
}
