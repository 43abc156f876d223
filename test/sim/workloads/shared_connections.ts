// A server that sends all its requests over one Redis connection. A write of several partitions
// that fails must stop the writes behind it in each, and no read (invariant: connection-order).

import { type Aim, type BurstHost, type BurstWorkload, RedisConnection } from "./burst.ts";
import { requireStop } from "./pipelines.ts";

const ROUNDS = 4;
/** Pause between rounds, so that they meet both a failover and what is left after it. */
const PAUSE_MS = 700;
/** Pause after which a command is not committed together with its predecessor. */
const GAP_MS = 10;

export class SharedConnectionWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks: { prober }, env, partitions } = this.#host;
    const createKey = (id: number) => `${prober.findTag(id)}session${this.#count++}`;
    for (let round = 0; round < ROUNDS; round++) {
      using connection = await RedisConnection.open(env, node);
      if (connection === undefined) return;
      const written = [partition, ...partitions.filter(() => env.random.chance(0.7))];
      const keys = written.map(createKey);
      const first = connection.send(["MSET", ...keys.flatMap((key) => [key, 1])], keys);
      await env.sleep(GAP_MS);
      const key = createKey(env.random.pick(written));
      const second = connection.send(["SET", key, 1], keys);
      // Only a fault of its own partition excuses an error of this read.
      const unwritten = createKey(env.random.pick(written));
      await connection.send(["GET", unwritten], [unwritten]);
      requireStop([await first], await second, `SET ${key} at ${node.name}`);
      await env.sleep(PAUSE_MS);
    }
  }
}
