// Clients add and remove keys of a Redis database, and keep their number in a counter. Transactions
// list or count the keys, and must agree with that counter (invariant: listing-is-a-read).

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  type Command,
  RedisConnection,
  requireThat,
} from "./burst.ts";

const DATABASES = 16;
const WRITERS = 2;
const WRITES_MAX = 8;
const READERS = 3;
const READS_MAX = 10;
const TTL_MS_MAX = 150;
/** The keys that a database has besides its members and the expiring key. */
const FIXED_KEYS = ["counter", "mark"];

/** Each listing replies with the number of keys in the database, or with their names. */
const LISTINGS: readonly Command[] = [
  ["DBSIZE"],
  ["DBSIZE"],
  ["KEYS", "*"],
  ["EVAL", "return redis.call('DBSIZE')", 0],
];

/** Sends a transaction. Returns its replies, or undefined if it has failed. */
type Transact = (...commands: Command[]) => Promise<unknown[] | undefined>;

export class ListingWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  /** The databases that are empty, and in which no failed transaction may still be applied. */
  readonly #free = Array.from({ length: DATABASES - 1 }, (_, i) => i + 1);

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node }: Aim): Promise<void> {
    const { env, pickNode } = this.#host;
    const database = this.#free.pop();
    if (database === undefined) return;
    let hasFailed = false;
    const runClient = async (work: (transact: Transact) => Promise<unknown>) => {
      using connection = await RedisConnection.open(env, pickNode() ?? node, database);
      if (connection === undefined) return void (hasFailed = true);
      await work(async (...commands) => {
        const sent = [["MULTI"], ...commands, ["EXEC"]];
        const results = await Promise.all(sent.map((one) => connection.send(one, undefined)));
        if (results.every(({ failure }) => !failure)) return results.at(-1)!.reply as unknown[];
        hasFailed = true;
      });
    };
    await runClient((transact) => transact(["MSET", ...FIXED_KEYS.flatMap((key) => [key, 0])]));
    if (hasFailed) return;
    await Promise.all([
      ...Array.from({ length: WRITERS }, (_, i) => runClient((send) => this.#write(send, i))),
      ...Array.from({ length: READERS }, () => runClient((send) => this.#read(send))),
    ]);
    if (!hasFailed) await runClient((transact) => transact(["FLUSHDB"]));
    if (!hasFailed) this.#free.push(database);
  }

  /** Adds, removes and moves this writer's members, and sets the expiring key. */
  async #write(transact: Transact, writer: number): Promise<void> {
    const { checks: { prober }, env: { random, sleep }, partitions } = this.#host;
    const members: string[] = [];
    for (let i = 0; i < WRITES_MAX; i++) {
      await sleep(random.between(0, 60));
      const commands: Command[] = [];
      if (members.length > 0 && random.chance(0.5)) {
        commands.push(["DEL", members.shift()!], ["DECR", "counter"]);
      }
      if (random.chance(0.6)) {
        members.push(`${prober.findTag(random.pick(partitions))}member${writer}.${i}`);
        commands.push(["SET", members.at(-1)!, 1], ["INCR", "counter"]);
      }
      if (commands.length === 0) {
        commands.push(["SET", "brief", 1, "PX", 1 + random.int(TTL_MS_MAX)]);
      }
      if (await transact(...commands) === undefined) return;
    }
  }

  async #read(transact: Transact): Promise<void> {
    const { random, sleep } = this.#host.env;
    for (let i = 0; i < READS_MAX; i++) {
      await sleep(random.between(0, 60));
      const listings = [random.pick(LISTINGS), random.pick(LISTINGS)];
      // A transaction that writes is validated by its commit, and not by a second read.
      const writes = random.chance(0.4) ? [["SET", "mark", i]] : [];
      const reads = [["GET", "counter"], ["EXISTS", "brief"]];
      const replies = await transact(listings[0], ...reads, listings[1], ...writes);
      if (replies === undefined) return;
      const [before, memberCount, briefCount, after] = replies.map((reply) =>
        Array.isArray(reply) ? reply.length : Number(reply)
      );
      const count = FIXED_KEYS.length + memberCount + briefCount;
      requireThat(
        "a listing agrees with the other reads of its transaction",
        before === count && after === count,
        () => `${listings.join(" and ")} should find ${count} keys: ${JSON.stringify(replies)}`,
      );
    }
  }
}
