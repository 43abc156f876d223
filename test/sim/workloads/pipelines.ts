// An asynchronous Redis client, which writes each command immediately without waiting for replies.
// The commands must take effect in order, whatever their partitions, and none may take effect
// behind one that has failed in its partition. An MSET must take effect atomically in all
// partitions.

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  type Command,
  RedisConnection,
  requireThat,
  type Result,
} from "./burst.ts";

const COMMANDS_MAX = 16;
/** Time within which a command reaches the node, and so cannot have followed a later reply. */
const TRANSIT_MS_MAX = 200;
/** The errors that stop the commands behind them. */
const STOPPING = /^(TRYAGAIN|CLUSTERDOWN|UNKNOWN) /;
/** Number of times that a reader goes through the keys of one pipeline. */
const PASSES_MAX = 12;
const CREATE = "return redis.call('SET', ARGV[1], 1)";

interface Access {
  write(key: string, otherKey: string): Command;
  read(key: string): Command;
}

/** Commands that create a key, and read it, on different paths. An absent key gives 0 or nil. */
const ACCESSES: readonly Access[] = [
  { write: (key) => ["SET", key, 1], read: (key) => ["GET", key] },
  { write: (key) => ["INCR", key], read: (key) => ["EXISTS", key] },
  { write: (key) => ["RPUSH", key, 1], read: (key) => ["LLEN", key] },
  // Like those of job queues, this script declares a key other than the key that it writes.
  { write: (key, other) => ["EVAL", CREATE, 1, other, key], read: (key) => ["GET", key] },
];

/** Requires that a write has failed if it was pipelined behind a failed write of its partition. */
export function requireStop(earlier: readonly Result[], write: Result, what: string): void {
  const failed = earlier.find(({ reply, repliedMs }) =>
    STOPPING.test((reply as Error).message) && write.sentMs + TRANSIT_MS_MAX < repliedMs
  );
  requireThat(
    "a pipeline stops at a failure",
    failed === undefined || write.failure !== undefined,
    () => `${what} succeeded behind ${failed!.reply}`,
  );
}

export class PipelineWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  burst(aim: Aim): Promise<void> {
    return this.#host.env.random.chance(0.5) ? this.#pushToOneKey(aim) : this.#createKeys(aim);
  }

  /** Creates keys in several partitions, while another client reads them from last to first. */
  async #createKeys({ node, partition }: Aim): Promise<void> {
    const { checks: { prober }, env, partitions, pickNode } = this.#host;
    const { random } = env;
    const name = `pipeline${this.#count++}`;
    const isMset = random.chance(0.25);
    const kinds = isMset ? [ACCESSES[0]] : random.chance(0.5) ? ACCESSES : [random.pick(ACCESSES)];
    const steps = Array.from(
      { length: 2 + random.int(random.pick([1, COMMANDS_MAX])) },
      (_, i) => ({
        key: `${
          prober.findTag(random.chance(0.3) ? partition : random.pick(partitions))
        }${name}.${i}`,
        ...random.pick(kinds),
      }),
    );
    const keys = steps.map(({ key }) => key);
    using writer = await RedisConnection.open(env, node);
    using reader = await RedisConnection.open(env, pickNode() ?? node);
    if (writer === undefined || reader === undefined) return;
    let isWritten = false;
    // The keys go in reverse, so that an MSET that is merely ordered fails too.
    const mset = isMset &&
      writer.send(["MSET", ...keys.toReversed().flatMap((key) => [key, 1])], keys);
    const writing = Promise.all(
      steps.map(({ key, write }) => mset || writer.send(write(key, keys[0]), keys)),
    )
      .finally(() => isWritten = true);
    const rereading = writer.send(steps.at(-1)!.read(keys.at(-1)!), keys);
    const passes: Result[][] = [];
    while (!isWritten && passes.length < PASSES_MAX) {
      const reads = steps.toReversed().map(({ key, read }) => reader.send(read(key), keys));
      passes.push((await Promise.all(reads)).reverse());
    }
    const [writes, reread] = [await writing, await rereading];
    requireThat(
      "a pipeline keeps its order",
      Boolean(writes.at(-1)!.failure ?? reread.failure) || Number(reread.reply) === 1,
      () => `a read of ${keys.at(-1)} has overtaken its connection's write`,
    );
    for (const reads of passes) {
      const last = reads.findLastIndex(({ reply, failure }) => !failure && Number(reply) === 1);
      const missed = reads.findIndex(({ reply, failure }, i) =>
        i < last && !failure && (isMset || !writes[i].failure) && Number(reply) !== 1
      );
      requireThat(
        isMset ? "MSET is atomic" : "a pipeline keeps its order",
        missed < 0,
        () => `a reader saw ${keys[last]}, and then missed ${keys[missed]}`,
      );
    }
  }

  async #pushToOneKey({ node, partition }: Aim): Promise<void> {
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
    for (const [i, { reply, failure }] of results.entries()) {
      if (failure !== undefined) continue;
      const earlier = results.slice(0, i);
      requireStop(earlier, results[i], `command ${i} on ${key} at ${node.name}`);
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
