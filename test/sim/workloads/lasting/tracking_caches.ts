// Redis clients that cache a counter with `CLIENT TRACKING`, and read it again only after an
// invalidation. Each cache must end with the counter's last acknowledged value, or a later one.

import type { PartitionId } from "../../../../src/base/ids.ts";
import { Push } from "../../../../src/redis_data/resp/reply_parser.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { BurstHost } from "../burst.ts";
import { call, Listeners, type Session } from "./listeners.ts";

const RETRY_MS = 1000;
const RACE_MS_MAX = 10;

export class TrackingCaches extends Listeners {
  readonly #cached = this.clients.map(() => 0);
  #acknowledged = 0;

  constructor(host: BurstHost, clientCount: number) {
    super(host, clientCount, "tracked");
  }

  /** Returns all partitions, because a node sends its tracking clients the changes of all. */
  protected override listVitalGroups(): readonly PartitionId[] {
    return this.host.partitions;
  }

  protected async listen(session: Session): Promise<string | undefined> {
    const { random, sleep } = this.host.env;
    const redis = await this.dial(session);
    if (redis === undefined) return undefined;
    const mode = random.pick([[], ["BCAST", "PREFIX", this.key]]);
    // A client that does not hear of its own writes must still hear of all others.
    const ignoresOwn = random.chance(0.3);
    if (ignoresOwn) mode.push("NOLOOP");
    for (const command of [["HELLO", 3], ["CLIENT", "TRACKING", "ON", ...mode]]) {
      if (await call(redis, command) instanceof Error) return undefined;
    }
    session.isListening = true;
    const closed = redis.closed.then(() => "connection closed");
    for (;;) {
      if (ignoresOwn && random.chance(0.3)) await call(redis, ["INCR", this.key]);
      const invalidated = Promise.withResolvers<void>();
      // As with Redis, an invalidation that precedes the reply concerns an earlier value.
      let hasReply = false;
      redis.onMessage = (message) => {
        if (!(message instanceof Push)) hasReply = true;
        else if (hasReply) invalidated.resolve();
      };
      const reply = await call(redis, ["GET", this.key]);
      const hasFailed = reply instanceof Error;
      if (!hasFailed) this.#cached[session.client] = Number(reply);
      const cause = await Promise.race([closed, hasFailed ? sleep(RETRY_MS) : invalidated.promise]);
      if (cause !== undefined) return cause;
    }
  }

  /** Increments twice, so that the second write races with the reads that the first one causes. */
  protected async produce(node: SimNode): Promise<boolean> {
    const { random, sleep } = this.host.env;
    const second = sleep(random.between(0, RACE_MS_MAX)).then(() => this.#increment(node));
    return (await Promise.all([this.#increment(node), second])).every(Boolean);
  }

  async #increment(node: SimNode): Promise<boolean> {
    const { reply, failure } = await this.send(node, ["INCR", this.key]);
    if (failure === undefined) this.#acknowledged = Math.max(this.#acknowledged, Number(reply));
    return failure === undefined;
  }

  protected findUnserved(): string | undefined {
    const client = this.#cached.findIndex((value) => value < this.#acknowledged);
    if (client < 0) return undefined;
    return `${this.describe(client)} caches ${this.#cached[client]}, not ${this.#acknowledged}`;
  }
}
