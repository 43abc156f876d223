// Draws random members of one collection, and requires that all its parts are drawn equally often.
// The check is Pearson's chi-squared test. A run needs only one sample, so later bursts are empty.

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  pickOutsider,
  RedisConnection,
  requireThat,
} from "./burst.ts";

/** The commands of each type. A member of a hash or sorted set has a second argument. */
const TYPES = [
  { add: "SADD", draw: "SRANDMEMBER", toWords: (member: string) => [member] },
  { add: "HSET", draw: "HRANDFIELD", toWords: (member: string) => [member, "v"] },
  { add: "ZADD", draw: "ZRANDMEMBER", toWords: (member: string) => ["0", member] },
] as const;
const PARTS = 10;
const PART_MEMBERS = 4;
/** Size of a member, at which the collection is too large for an inline value. */
const MEMBER_BYTES = 500;
const DRAWS = 320;
/** Time after which a sample is given up. Between distant sites, it would outlast the run. */
const SAMPLE_MS_MAX = 60_000;
/** Value of the statistic that fair draws exceed in one of ten million samples. */
const CHI_SQUARED_MAX = 50.2;

export class DrawWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #isTaken = false;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst(aim: Aim): Promise<void> {
    if (this.#isTaken) return;
    this.#isTaken = true;
    const counts = await this.#sample(aim);
    if (counts === undefined) return void (this.#isTaken = false);
    const expected = DRAWS / PARTS;
    const chiSquared = counts.reduce((sum, count) => sum + (count - expected) ** 2 / expected, 0);
    const describe = () => `the parts of a collection were drawn ${counts} times`;
    requireThat("random members are drawn evenly", chiSquared <= CHI_SQUARED_MAX, describe);
  }

  /** Returns the number of draws from each part, or undefined if the sample is incomplete. */
  async #sample(aim: Aim): Promise<number[] | undefined> {
    const { checks, env } = this.#host;
    using connection = await RedisConnection.open(env, pickOutsider(this.#host, aim));
    if (connection === undefined) return undefined;
    const key = `${checks.prober.findTag(aim.partition)}draws${this.#count++}`;
    const { add, draw, toWords } = env.random.pick(TYPES);
    const members = Array.from(
      { length: PARTS * PART_MEMBERS },
      (_, i) => `${i}`.padStart(MEMBER_BYTES, "0"),
    );
    const added = await connection.send([add, key, ...members.flatMap(toWords)], [key]);
    if (added.failure !== undefined) return undefined;
    const counts: number[] = new Array(PARTS).fill(0);
    for (let i = 0; i < DRAWS; i++) {
      const { reply, failure, repliedMs } = await connection.send([draw, key], [key]);
      if (failure !== undefined || repliedMs - added.sentMs > SAMPLE_MS_MAX) return undefined;
      const index = members.indexOf(`${reply}`);
      requireThat("a collection follows the model", index >= 0, () => `${draw} ${key} -> ${reply}`);
      counts[Math.floor(index / PART_MEMBERS)]++;
    }
    return counts;
  }
}
