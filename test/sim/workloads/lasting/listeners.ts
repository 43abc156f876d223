// The frame of the clients that listen for a whole run. Each client keeps one connection for as
// long as its node allows, and then connects to any node. Each burst sends the clients one item.
//
// A failover does not justify the end of a connection. In the repaired cluster, the clients must
// first have what they are owed, because a further item would make up for a lost wakeup. They must
// then get a last item, over the connections that have lived through the faults.

import type { PartitionId } from "../../../../src/base/ids.ts";
import { TestClient } from "../../../redis/client.ts";
import type { SimNode } from "../../world/sim_node.ts";
import {
  type Aim,
  type BurstHost,
  type Command,
  RedisConnection,
  requireThat,
  type Result,
} from "../burst.ts";
import { awaitService, type LastingWorkload } from "./lasting.ts";

const RECONNECT_MS = 1000;
const DIAL_TIMEOUT_MS = 500;
/** Time by which the end of a connection may follow its cause. */
export const CAUSE_MS_MAX = 5000;
/** Time in which a client of a repaired cluster connects and catches up. */
const SERVICE_MS_MAX = 10_000;

/** One connection of a client. */
export interface Session {
  readonly client: number;
  readonly node: SimNode;
  /** Signal that aborts when the client hangs up, or the node's process ends. */
  readonly signal: AbortSignal;
  /** Whether the node has confirmed the request to listen. */
  isListening: boolean;
}

export abstract class Listeners implements LastingWorkload {
  protected readonly host: BurstHost;
  protected readonly key: string;
  protected readonly clients: readonly number[];
  /** The partitions without which the clients cannot be served. */
  protected partitions: readonly PartitionId[];
  readonly #sessions = new Map<Session, AbortController>();
  /** The clients that have hung up in order to reconnect immediately. */
  readonly #moving = new Set<number>();
  #isConcluding = false;
  #isStopped = false;

  constructor(host: BurstHost, clientCount: number, name: string) {
    this.host = host;
    this.clients = Array.from({ length: clientCount }, (_, i) => i);
    this.partitions = [host.env.random.pick(host.partitions)];
    this.key = host.checks.prober.findTag(this.partitions[0]) + name;
  }

  /** Listens until the connection ends. Returns the cause, unless it has already checked it. */
  protected abstract listen(session: Session): Promise<string | undefined>;

  /** Sends one item, and returns whether the node has acknowledged it. */
  protected abstract produce(node: SimNode): Promise<boolean>;

  /** Describes a client that lacks something that it is owed. `node` serves requests. */
  protected abstract findUnserved(node: SimNode): Promise<string | undefined> | string | undefined;

  /** Returns whether `node` has the clients' frontend. */
  protected canServe(node: SimNode): boolean {
    return node.config.redis !== undefined;
  }

  /** Returns the groups whose lack of a majority justifies the end of a connection. */
  protected listVitalGroups(): readonly PartitionId[] {
    return this.partitions;
  }

  async run(): Promise<void> {
    await Promise.all(this.clients.map(async (client) => {
      while (!this.#isStopped) {
        const node = this.#pickNode();
        if (node !== undefined) await this.#connect(client, node);
        if (!this.#moving.delete(client)) await this.host.env.sleep(RECONNECT_MS);
      }
    }));
  }

  async #connect(client: number, node: SimNode): Promise<void> {
    const { env, outages } = this.host;
    const hangUp = new AbortController();
    const session = { client, node, signal: hangUp.signal, isListening: false };
    // TCP keepalive would reveal a machine that has died silently.
    node.process!.incarnation.onDeath(() => void env.sleep(0).then(() => hangUp.abort()));
    this.#sessions.set(session, hangUp);
    const cause = await this.listen(session);
    this.#sessions.delete(session);
    if (hangUp.signal.aborted) return;
    hangUp.abort();
    if (cause === undefined || !session.isListening) return;
    env.note(`to ${node.name}`, `${this.key} has ended: ${cause}`);
    outages.sample();
    const sinceMs = performance.now() - CAUSE_MS_MAX;
    requireThat(
      "a failover ends no listener",
      !outages.isSound(node, sinceMs) || !outages.haveKeptMajority(this.listVitalGroups(), sinceMs),
      () => `${this.key} at ${node.name}: ${cause}`,
    );
  }

  /** Moves a client to any node without a pause, as a load balancer may. */
  protected move(session: Session): void {
    this.#moving.add(session.client);
    this.#sessions.get(session)?.abort();
  }

  #listNodes(): SimNode[] {
    const { checks, env } = this.host;
    return (this.#isConcluding ? checks.listServing().nodes : env.nodes)
      .filter((node) => node.process?.handler !== undefined && this.canServe(node));
  }

  #pickNode(): SimNode | undefined {
    const nodes = this.#listNodes();
    return nodes.length === 0 ? undefined : this.host.env.random.pick(nodes);
  }

  async burst(aim: Aim): Promise<void> {
    const node = this.canServe(aim.node) ? aim.node : this.#pickNode();
    if (node !== undefined) await this.produce(node);
  }

  async conclude(): Promise<void> {
    this.#isConcluding = true;
    const awaitStep = (find: (node: SimNode) => ReturnType<Listeners["findUnserved"]>) =>
      awaitService(this.host, this.partitions, SERVICE_MS_MAX, async () => {
        const node = this.#pickNode();
        const problem = node && (this.#findDisconnected() ?? await find(node));
        return problem && `${this.key}: ${problem}`;
      });
    await awaitStep((node) => this.findUnserved(node));
    await awaitStep(async (node) => await this.produce(node) ? undefined : "an item is rejected");
    await awaitStep((node) => this.findUnserved(node));
    this.#isStopped = true;
    for (const hangUp of this.#sessions.values()) hangUp.abort();
  }

  /** Makes the clients leave the machines that stay faulty, and describes those not listening. */
  #findDisconnected(): string | undefined {
    const nodes = this.#listNodes();
    for (const [{ node }, hangUp] of this.#sessions) if (!nodes.includes(node)) hangUp.abort();
    const listening = [...this.#sessions.keys()]
      .filter(({ isListening, signal }) => isListening && !signal.aborted);
    const count = this.clients.length - listening.length;
    return count === 0 ? undefined : `${count} clients cannot start to listen`;
  }

  /** Names a client and its node. */
  protected describe(client: number): string {
    const session = this.#sessions.keys().find((one) => one.client === client);
    return `client ${client} at ${session?.node.name}`;
  }

  /** Opens a Redis connection that ends with the session. */
  protected async dial({ node, signal }: Session): Promise<TestClient | undefined> {
    const { env } = this.host;
    const socket = await env.network.dial(env.locate(node).redis, DIAL_TIMEOUT_MS).catch(() => {});
    if (socket === undefined || signal.aborted) return void socket?.close();
    signal.addEventListener("abort", () => socket.close());
    return new TestClient(socket);
  }

  /** Sends a command on the clients' key, over a separate connection. */
  protected async send(
    node: SimNode,
    command: Command,
  ): Promise<Pick<Result, "reply" | "failure">> {
    using connection = await RedisConnection.open(this.host.env, node);
    return await connection?.send(command, [this.key]) ?? { reply: undefined, failure: "none" };
  }
}

/** Returns the reply to a command, which is an error if the connection has closed. */
export async function call(redis: TestClient, command: Command): Promise<unknown> {
  const lost = redis.closed.then(() => [new Error("connection closed")]);
  return (await Promise.race([redis.pipeline([command]), lost]))[0];
}
