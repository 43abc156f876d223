// A consumer of streams in several partitions. As in Redis, one blocking read returns the entries
// of all its streams, so that a busy stream cannot starve the others.

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  RedisConnection,
  requireThat,
} from "./burst.ts";

const BLOCK_MS = 100;

export class StreamWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks: { prober }, env, partitions } = this.#host;
    const keys = [partition, env.random.pick(partitions)]
      .map((one) => `${prober.findTag(one)}stream${this.#count++}`);
    using connection = await RedisConnection.open(env, node);
    if (connection === undefined) return;
    for (const key of keys) {
      if ((await connection.send(["XADD", key, "1-1", "field", 1], [key])).failure) return;
    }
    const read = ["XREAD", "BLOCK", BLOCK_MS, "STREAMS", ...keys, ...keys.map(() => 0)];
    const { reply, failure, sentMs, repliedMs } = await connection.send(read, keys);
    if (failure !== undefined) return;
    const count = Array.isArray(reply) ? reply.length : 0;
    const request = { node, keys, elapsedMs: repliedMs - sentMs };
    requireThat(
      "a blocking read serves all its streams",
      count === keys.length || count > 0 && env.waives("a stream without a leader", request),
      () => `${read.join(" ")} at ${node.name} -> ${reply}`,
    );
  }
}
