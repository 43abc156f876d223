// Redis client for a simulated cluster. Each call advances simulated time until its reply arrives.

import { type ParsedReply, ServerError } from "../../../src/redis_data/resp/reply_parser.ts";
import type { TestClient } from "../../redis/client.ts";
import { Incarnation } from "../world/clock.ts";
import type { IdleCluster } from "../idle_cluster.ts";
import type { SimNode } from "../world/sim_node.ts";

type Request = readonly (string | number)[];

function shown(reply: ParsedReply): unknown {
  if (reply instanceof ServerError) return `error: ${reply.message}`;
  return Array.isArray(reply) ? reply.map(shown) : reply;
}

export class RedisUser {
  readonly #cluster: IdleCluster;
  readonly #process: Incarnation;
  #client!: TestClient;

  private constructor(cluster: IdleCluster, name: string) {
    this.#cluster = cluster;
    this.#process = new Incarnation(cluster.scheduler, name);
  }

  static async connect(cluster: IdleCluster, node: SimNode, port = 90): Promise<RedisUser> {
    const user = new RedisUser(cluster, `user of ${node.name}`);
    user.#client = await user.#await(() => cluster.dialRedis(node, port, user.#process));
    return user;
  }

  async #await<T>(begin: () => Promise<T>): Promise<T> {
    let done: { value: T } | undefined;
    this.#process.run(() => void begin().then((value) => done = { value }));
    await this.#cluster.scheduler.runUntil("a Redis reply", 60_000, () => done !== undefined);
    return done!.value;
  }

  /** Returns the replies, with each error converted to the string `error: MESSAGE`. */
  async pipeline(requests: readonly Request[]): Promise<unknown[]> {
    return (await this.#await(() => this.#client.pipeline(requests))).map(shown);
  }

  /** The underlying client, for push messages and the end of the connection. */
  get client(): TestClient {
    return this.#client;
  }

  async call(...request: Request): Promise<unknown> {
    return (await this.pipeline([request]))[0];
  }

  /** Sends a request without advancing time. Resolves with no reply if the connection ends. */
  send(...request: Request): Promise<unknown[]> {
    return new Promise((resolve) =>
      this.#process.run(() =>
        void this.#client.pipeline([request]).then(resolve, () => resolve([]))
      )
    );
  }

  close(): void {
    this.#process.run(() => this.#client.close());
  }

  /** Returns the next message of a subscription. */
  async next(): Promise<unknown> {
    return shown(await this.#await(() => this.#client.reply()));
  }

  /** Returns the reply to EXEC. */
  async transaction(requests: readonly Request[]): Promise<unknown> {
    return (await this.pipeline([["MULTI"], ...requests, ["EXEC"]])).at(-1);
  }

  /** Sends a request at intervals, in the background, until the returned function is called. */
  repeat(request: Request, intervalMs: number): () => void {
    let isOver = false;
    const send = () => {
      if (isOver) return;
      this.#process.run(() => void this.#client.pipeline([request]));
      this.#cluster.scheduler.schedule(intervalMs, send);
    };
    send();
    return () => isOver = true;
  }
}
