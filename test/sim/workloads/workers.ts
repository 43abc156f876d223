// Redis workers of one node block on overlapping sets of lists, and take one job each. No worker may
// time out while one of its lists has a job, whichever worker that job has woken.

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  RedisConnection,
  requireThat,
} from "./burst.ts";

const LISTS = 3;
const WORKERS = 5;
const BLOCK_SECONDS = 2;
/** Time in which the workers begin to wait. */
const START_MS = 100;
/** Time in which all workers can take their turn. */
const HANDOFF_MS = 1500;

export class WorkerWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks: { prober }, env } = this.#host;
    const tag = prober.findTag(partition);
    const keys = Array.from({ length: LISTS }, () => `${tag}queue${this.#count++}`);
    using producer = await RedisConnection.open(env, node);
    if (producer === undefined) return;
    const working = Promise.all(Array.from({ length: WORKERS }, async () => {
      const lists = [...new Set([env.random.pick(keys), env.random.pick(keys)])];
      using worker = await RedisConnection.open(env, node);
      return { lists, pop: await worker?.send(["BLPOP", ...lists, BLOCK_SECONDS], keys) };
    }));
    await env.sleep(START_MS);
    const pushes = await Promise.all(keys.map((key) => producer.send(["RPUSH", key, 1], keys)));
    const pushedMs = performance.now();
    const workers = await working;
    if ([...pushes, ...workers.map(({ pop }) => pop)].some((one) => one?.failure)) return;
    const taken = workers.flatMap(({ pop }) => Array.isArray(pop?.reply) ? [pop.reply[0]] : []);
    requireThat("outcomes are true", new Set(taken).size === taken.length, () => `took ${taken}`);
    for (const { lists, pop } of workers) {
      if (pop?.reply !== null || pop.repliedMs < pushedMs + HANDOFF_MS) continue;
      const left = lists.filter((key) => !taken.includes(key));
      const request = { node, keys, elapsedMs: performance.now() - pop.sentMs };
      requireThat(
        "no wakeup is lost",
        left.length === 0 || env.waives("a blocked pop without a leader", request),
        () => `BLPOP ${lists.join(" ")} at ${node.name} has timed out beside a job in ${left}`,
      );
    }
  }
}
