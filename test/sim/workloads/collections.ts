// Redis commands on collections that one client owns, checked against the sequential model
// (`../api/model/`). The sizes lie on both sides of the limit for inline values, and the commands
// and scripts reach the middle as well as the ends.

import type { PartitionId } from "../../../src/base/ids.ts";
import { Database, matches } from "./api/model/database.ts";
import { executeCommand, normalizeReply } from "./api/model/redis.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimNode } from "../world/sim_node.ts";
import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  pickOutsider,
  RedisConnection,
  requireThat,
} from "./burst.ts";
import { requireKnownOutcome } from "./known_outcomes.ts";

/** Templates by type. `v` is a new member, `m` an old one, `i` and `j` indexes, `n` a number. */
const COMMANDS = {
  list: ["RPUSH v", "LPOP", "RPOP", "LINDEX i", "LRANGE i j", "LREM 1 m", "LSET i v", "LTRIM i -1"],
  set: ["SADD v", "SPOP", "SPOP 5", "SREM m", "SISMEMBER m", "SCARD", "SMEMBERS"],
  hash: ["HSET v v", "HGET m", "HDEL m", "HSET m v", "HLEN", "HGETALL"],
  zset: ["ZADD n v", "ZPOPMIN", "ZRANK m", "ZREM m", "ZREVRANGE i j", "ZREMRANGEBYRANK 0 i"],
} as const;
type Kind = keyof typeof COMMANDS;
const KINDS = Object.keys(COMMANDS) as Kind[];
/** The command by which a script looks up one item of each type. */
const LOOKUPS = { list: "LINDEX i", set: "SISMEMBER m", hash: "HGET m", zset: "ZSCORE m" } as const;
const LOOKUPS_MAX = 24;
/**
 * Looks up items until one is missing, so that each lookup depends on the one before. It then adds
 * an item, and returns the number of items that it has found.
 */
const WALK = `local count, found = tonumber(ARGV[2]), 0
while found < count do
  local item = redis.call(ARGV[1], KEYS[1], ARGV[3 + found])
  if not item or item == 0 then break end
  found = found + 1
end
redis.call(ARGV[3 + count], KEYS[1], unpack(ARGV, 4 + count))
return found`;
const ITEM_BYTES = [10, 200, 200, 3000];
const FILL_BYTES = 24 * 1024;
const FILL_ITEMS_MAX = 100;
const COMMANDS_MAX = 24;
const CLIENTS_MAX = 4;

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
    const all = [...COMMANDS[this.#kind], WALK, WALK];
    this.#templates = [random.pick(all), ...all.filter(() => random.chance(0.4))];
    this.#itemBytes = random.pick(ITEM_BYTES);
  }

  /** Runs `count` commands. Returns false if the contents are no longer known. */
  async use(connection: RedisConnection, node: SimNode, count: number): Promise<boolean> {
    for (let i = 0; i < count; i++) {
      const words = this.#draw();
      const result = await connection.send(words, [this.key]);
      if (result.failure === undefined) {
        this.#check(words, result.reply);
        continue;
      }
      requireKnownOutcome(this.#host, node, this.key, result);
      return result.failure === "none";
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
    if (template === WALK) {
      const [lookup, argument] = LOOKUPS[this.#kind].split(" ");
      const items = Array.from(
        { length: 1 + random.int(LOOKUPS_MAX) },
        () => argument === "i" ? `${random.int(length)}` : fill(argument),
      );
      const addition = COMMANDS[this.#kind][0].split(" ").map(fill);
      return ["EVAL", WALK, "1", this.key, lookup, `${items.length}`, ...items, ...addition];
    }
    const [name, ...words] = template.split(" ");
    const times = isShort
      ? Math.min(FILL_ITEMS_MAX, FILL_BYTES / this.#itemBytes / words.length)
      : 1;
    return [name, this.key, ...Array.from({ length: times }, () => words.map(fill)).flat()];
  }

  #check(words: readonly string[], reply: unknown): void {
    const describe = () =>
      `${words.join(" ").replace(WALK, "walk").slice(0, 100)} -> ${`${reply}`.slice(0, 300)}`;
    requireThat("a collection follows the model", this.#applyToModel(words, reply), describe);
  }

  /** Applies a command to the model, and returns whether the model allows its reply. */
  #applyToModel(words: readonly string[], reply: unknown): boolean {
    const execute = (name: string, ...rest: string[]) =>
      executeCommand(this.#model, [name, this.key, ...rest]);
    if (words[0] === "SPOP") {
      // The model cannot know which members were popped, so it removes those that were.
      const count = Math.min(Number(words[2] ?? 1), this.#model.read("set", this.key).length);
      const popped = [reply].flat().map(String);
      return popped.length === count && matches(execute("SREM", ...popped), count);
    }
    if (words[0] !== "EVAL") {
      return matches(executeCommand(this.#model, words), normalizeReply(words, reply));
    }
    const [lookup, count, ...rest] = words.slice(4);
    const missing = rest.slice(0, Number(count)).map((item) => execute(lookup, item))
      .findIndex((item) => item === null || item === 0);
    const [name, ...addition] = rest.slice(Number(count));
    execute(name, ...addition);
    return reply === (missing < 0 ? Number(count) : missing);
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

  async burst(aim: Aim): Promise<void> {
    const length = this.#host.env.random.int(CLIENTS_MAX);
    const others = Array.from({ length }, () => pickOutsider(this.#host, aim));
    await Promise.all([aim.node, ...others].map((node) => this.#runClient({ ...aim, node })));
  }

  async #runClient({ node, partition }: Aim): Promise<void> {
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
