// Fills a Redis database, and flushes it while another client touches its keys without storing
// their old contents again. After the reply, none of those contents may remain.

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  type Command,
  RedisConnection,
  requireThat,
} from "./burst.ts";
import { Collection } from "./collections.ts";

const DATABASES = 16;
const STRINGS_MAX = 12;
const COLLECTIONS_MAX = 3;
const OLD = "old";

export class FlushWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  /** The databases that are empty, and in which no failed flush may still run. */
  readonly #free = Array.from({ length: DATABASES - 1 }, (_, i) => i + 1);

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst(aim: Aim): Promise<void> {
    const database = this.#free.pop();
    if (database === undefined) return;
    using connection = await RedisConnection.open(this.#host.env, aim.node, database);
    if (connection === undefined) return void this.#free.push(database);
    const keys = await this.#fill(connection, aim);
    if (keys === undefined) return;
    let isFlushed = false;
    const touching = this.#touch(database, keys, () => isFlushed);
    const flush = await connection.send(["FLUSHDB"], undefined);
    isFlushed = true;
    await touching;
    if (flush.failure !== undefined) return;
    for (const key of keys) {
      // A collection that is left gets WRONGTYPE.
      const { reply, failure } = await connection.send(["GET", key], [key]);
      if (failure !== undefined) return;
      const isGone = !(reply instanceof Error) && !`${reply}`.includes(OLD);
      requireThat(
        "a flush leaves no old data",
        isGone,
        () => `${key} in database ${database}: ${reply}`,
      );
    }
  }

  /** Returns the keys that it has written, or undefined if a command has failed. */
  async #fill(
    connection: RedisConnection,
    { node, partition }: Aim,
  ): Promise<string[] | undefined> {
    const { checks: { prober }, env: { random } } = this.#host;
    const tag = prober.findTag(partition);
    const keys = Array.from({ length: 1 + random.int(STRINGS_MAX) }, (_, i) => `${tag}s${i}`);
    const strings = await connection.send(["MSET", ...keys.flatMap((key) => [key, OLD])], keys);
    if (strings.failure !== undefined) return undefined;
    for (let left = random.int(COLLECTIONS_MAX + 1); left > 0; left--) {
      const collection = new Collection(this.#host, `${tag}t${left}`);
      if (!await collection.use(connection, node, 2 + random.int(3))) return undefined;
      keys.push(collection.key);
    }
    return keys;
  }

  async #touch(database: number, keys: readonly string[], isOver: () => boolean): Promise<void> {
    const { env, pickNode } = this.#host;
    const node = env.random.chance(0.7) ? pickNode() : undefined;
    using connection = node && await RedisConnection.open(env, node, database);
    while (connection !== undefined && !isOver()) {
      const key = env.random.pick(keys);
      const command = env.random.pick<Command>([["EXPIRE", key, 3600], ["APPEND", key, "+"]]);
      if ((await connection.send(command, [key])).failure !== undefined) return;
    }
  }
}
