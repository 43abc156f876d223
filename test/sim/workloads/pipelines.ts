// An asynchronous Redis client, which writes each command at once without waiting for replies. The
// commands must take effect in order, and none may take effect behind one that has failed.

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  RedisConnection,
  requireThat,
  type Result,
} from "./burst.ts";

const COMMANDS_MAX = 16;
/** Time within which a command reaches the node, and so cannot have followed a later reply. */
const TRANSIT_MS_MAX = 200;
/** The errors that stop the commands behind them. */
const STOPPING = /^(TRYAGAIN|CLUSTERDOWN|UNKNOWN) /;

export class PipelineWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks, env } = this.#host;
    const key = `${checks.prober.findTag(partition)}pipeline${this.#count++}`;
    using connection = await RedisConnection.open(env, node);
    if (connection === undefined) return;
    const pauseMsMax = env.random.pick([0, 10, 100]);
    const pending: Promise<Result>[] = [];
    for (let left = 2 + env.random.int(COMMANDS_MAX); left > 0; left--) {
      pending.push(connection.send(["RPUSH", key, pending.length], [key]));
      if (pauseMsMax > 0) await env.sleep(env.random.between(0, pauseMsMax));
    }
    const results = await Promise.all(pending);
    for (const [i, { reply, failure, sentMs }] of results.entries()) {
      if (failure !== undefined) continue;
      const earlier = results.slice(0, i);
      const failed = earlier.find((one) =>
        STOPPING.test((one.reply as Error).message) && sentMs + TRANSIT_MS_MAX < one.repliedMs
      );
      requireThat(
        "a pipeline stops at a failure",
        failed === undefined,
        () => `command ${i} on ${key} at ${node.name} succeeded behind ${failed!.reply}`,
      );
      const applied = earlier.filter(({ failure }) => failure === undefined).length;
      const possible = earlier.filter(({ failure }) => failure !== "none").length;
      const isInOrder = applied < Number(reply) && Number(reply) <= possible + 1;
      requireThat(
        "a pipeline keeps its order",
        isInOrder,
        () => `command ${i} on ${key} -> ${reply}`,
      );
    }
  }
}
