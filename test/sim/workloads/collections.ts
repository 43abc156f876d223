// Redis commands on collections that one client owns, checked against the sequential model
// (`../api/model/`). The sizes lie on both sides of the limit for inline values, and the commands
// reach the middle as well as the ends. Nothing is contended, so a failover must not lose a reply.

import type { PartitionId } from "../../../src/base/ids.ts";
import { Database, matches } from "../api/model/database.ts";
import { executeCommand, normalizeReply } from "../api/model/redis.ts";
import type { SeededRandom } from "../random.ts";
import type { SimNode } from "../sim_node.ts";
import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  RedisConnection,
  requireThat,
} from "./burst.ts";

/** Templates by type. `v` is a new member, `m` an old one, `i` and `j` indexes, `n` a number. */
const COMMANDS = {
  list: ["RPUSH v", "LPOP", "RPOP", "LINDEX i", "LRANGE i j", "LREM 1 m", "LSET i v", "LTRIM i -1"],
  set: ["SADD v", "SPOP", "SPOP", "SREM m", "SISMEMBER m", "SCARD", "SMEMBERS"],
  hash: ["HSET v v", "HGET m", "HDEL m", "HSET m v", "HLEN", "HGETALL"],
  zset: ["ZADD n v", "ZPOPMIN", "ZRANK m", "ZREM m", "ZREVRANGE i j", "ZREMRANGEBYRANK 0 i"],
} as const;
type Kind = keyof typeof COMMANDS;
const KINDS = Object.keys(COMMANDS) as Kind[];
const ITEM_BYTES = [10, 10, 200, 3000];
const FILL_BYTES = 24 * 1024;
const FILL_ITEMS_MAX = 100;
const COMMANDS_MAX = 24;
/** Fraction of its timeout for which a node must try to find out the outcome of a command. */
const TIMEOUT_SHARE = 0.8;

export class Collection {
  readonly key: string;
  readonly #host: BurstHost;
  readonly #random: SeededRandom;
  readonly #kind: Kind;
  readonly #templates: readonly string[];
  readonly #itemBytes: number;
  readonly #model = new Database({}, { minMs: 0, maxMs: 0 }, () => 0);
  #memberCount = 0;

  constructor(host: BurstHost, key: string) {
    const random = this.#random = host.env.random;
    this.#host = host;
    this.key = key;
    this.#kind = random.pick(KINDS);
    const all = COMMANDS[this.#kind];
    this.#templates = [random.pick(all), ...all.filter(() => random.chance(0.4))];
    this.#itemBytes = random.pick(ITEM_BYTES);
  }

  /** Runs `count` commands. Returns false if the contents are no longer known. */
  async use(connection: RedisConnection, node: SimNode, count: number): Promise<boolean> {
    for (let i = 0; i < count; i++) {
      const words = this.#draw();
      const { reply, failure, sentMs, repliedMs } = await connection.send(words, [this.key]);
      if (failure === undefined) {
        this.#check(words, reply);
        continue;
      }
      const isEarly = `${reply}`.includes("UNKNOWN") && this.#host.outages.isSound(node, sentMs) &&
        repliedMs - sentMs < TIMEOUT_SHARE * node.config.requestTimeoutMs;
      const describe = () =>
        `${words[0]} at ${node.name}, after ${repliedMs - sentMs} ms: ${reply}`;
      requireThat("a failover loses no reply", !isEarly, describe);
      return failure === "none";
    }
    return true;
  }

  #draw(): string[] {
    const random = this.#random;
    const length = this.#model.read(this.#kind, this.key).length;
    const index = random.int(length || 1);
    const member = (number: number) => `m${number}`.padEnd(this.#itemBytes, ".");
    const fill = (word: string) => {
      if (word === "v") return member(this.#memberCount++);
      if (word === "m") return member(random.int(this.#memberCount));
      if (word === "n") return `${random.int(1000)}`;
      return word === "i" ? `${index}` : word === "j" ? `${index + random.int(10)}` : word;
    };
    const isShort = length < 2;
    const template = isShort ? COMMANDS[this.#kind][0] : random.pick(this.#templates);
    const [name, ...words] = template.split(" ");
    const times = isShort
      ? Math.min(FILL_ITEMS_MAX, FILL_BYTES / this.#itemBytes / words.length)
      : 1;
    return [name, this.key, ...Array.from({ length: times }, () => words.map(fill)).flat()];
  }

  #check(words: readonly string[], reply: unknown): void {
    // The model cannot know which member was popped, so it removes the one that was.
    const isRandom = words[0] === "SPOP";
    const expected = executeCommand(this.#model, isRandom ? ["SREM", this.key, `${reply}`] : words);
    const isRight = matches(expected, isRandom ? 1 : normalizeReply(words, reply));
    const describe = () => `${words.join(" ").slice(0, 100)} -> ${`${reply}`.slice(0, 300)}`;
    requireThat("a collection follows the model", isRight, describe);
  }
}

export class CollectionWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  /** The collections that no burst is using. */
  readonly #idle = new Map<PartitionId, Collection[]>();
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks, env } = this.#host;
    using connection = await RedisConnection.open(env, node);
    if (connection === undefined) return;
    const idle = this.#idle.getOrInsert(partition, []);
    const collection = idle.pop() ??
      new Collection(this.#host, `${checks.prober.findTag(partition)}collection${this.#count++}`);
    if (await collection.use(connection, node, 1 + env.random.int(COMMANDS_MAX))) {
      idle.push(collection);
    }
  }
}
