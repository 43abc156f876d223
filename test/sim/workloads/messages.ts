// Redis clients of several nodes append to one list, and announce each item in the same transaction.
// The key is contended, so its leader runs commands for the other nodes. Each item must be appended
// once, and a subscriber must get the announcements in the order of the list (invariants:
// forwarded-exactly-once, messages-in-commit-order). Some transactions also write a key in another
// partition.

import { MESSAGE_ORDER_WAIT_MS } from "../../../src/base/limits.ts";
import { TestClient } from "../../redis/client.ts";
import type { SimNode } from "../world/sim_node.ts";
import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  type Command,
  RedisConnection,
  requireThat,
  type Result,
} from "./burst.ts";
import { requireKnownOutcome } from "./known_outcomes.ts";

const CLIENTS_MAX = 4;
const ITEMS_MAX = 8;
const DIAL_TIMEOUT_MS = 500;
/** Time for the last messages to arrive. */
const DELIVERY_MS = 200;
/** Delay from which a message may have been given up. Clocks drift, so it is below the limit. */
const LATE_MS = MESSAGE_ORDER_WAIT_MS / 2;
const SCRIPT =
  "redis.call('PUBLISH', ARGV[1], ARGV[2]) return redis.call('RPUSH', KEYS[1], ARGV[2])";

export class MessageWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks, env, partitions, pickNode } = this.#host;
    const key = `${checks.prober.findTag(partition)}messages${this.#count++}`;
    const counter = `${checks.prober.findTag(env.random.pick(partitions))}count.${key}`;
    const keys = env.random.chance(0.25) ? [key, counter] : [key];
    const socket = await env.network.dial(env.locate(node).redis, DIAL_TIMEOUT_MS).catch(() => {});
    const subscriber = socket && new TestClient(socket);
    const arrivals: { item: string; atMs: number }[] = [];
    if (subscriber !== undefined) {
      subscriber.onMessage = (message) => {
        const [kind, , item] = Array.isArray(message) ? message as string[] : [];
        if (kind === "message") arrivals.push({ item, atMs: performance.now() });
      };
      subscriber.send(`SUBSCRIBE ${key}\r\n`);
    }
    const results = new Map<string, Result>();
    await Promise.all(
      Array.from(
        { length: 2 + env.random.int(CLIENTS_MAX - 1) },
        (_, client) => this.#append(pickNode() ?? node, keys, client, results),
      ),
    );
    await env.sleep(DELIVERY_MS);
    subscriber?.close();
    await this.#checkList(pickNode() ?? node, keys, results);
    checkArrivals(key, arrivals, results);
  }

  /** Appends items until one fails. The reply of an item is its position, counted from 1. */
  async #append(node: SimNode, keys: string[], client: number, results: Map<string, Result>) {
    const { env } = this.#host;
    using connection = await RedisConnection.open(env, node);
    const usesScript = env.random.chance(0.5);
    const [key, ...counters] = keys;
    const counts = counters.map((counter) => ["INCR", counter]);
    for (let left = 1 + env.random.int(ITEMS_MAX); connection && left > 0; left--) {
      const item = `${client}.${left}`;
      const commands: Command[] = usesScript
        ? [["EVAL", SCRIPT, 1, key, key, item]]
        : [["MULTI"], ["RPUSH", key, item], ["PUBLISH", key, item], ...counts, ["EXEC"]];
      // The transaction's message then has to wait for its connection's earlier message.
      if (env.random.chance(0.2)) commands.unshift(["PUBLISH", `${key}+`, item]);
      const all = await Promise.all(commands.map((command) => connection.send(command, keys)));
      const result = all.at(-1)!;
      results.set(item, { ...result, reply: [result.reply].flat()[0] });
      if (result.failure === undefined) continue;
      if (keys.length === 1) requireKnownOutcome(this.#host, node, key, result);
      return;
    }
  }

  async #checkList(node: SimNode, keys: string[], results: ReadonlyMap<string, Result>) {
    const [key] = keys;
    using connection = await RedisConnection.open(this.#host.env, node);
    const read = await connection?.send(["LRANGE", key, 0, -1], keys);
    if (read === undefined || read.failure !== undefined) return;
    const list = read.reply as string[];
    for (const [item, { reply, failure }] of results) {
      const count = list.filter((one) => one === item).length;
      const isRight = failure === undefined
        ? count === 1 && list[Number(reply) - 1] === item
        : count <= (failure === "none" ? 0 : 1);
      requireThat("outcomes are true", isRight, () => `${item} -> ${reply}, but ${key} is ${list}`);
    }
  }
}

function checkArrivals(
  key: string,
  arrivals: readonly { item: string; atMs: number }[],
  results: ReadonlyMap<string, Result>,
): void {
  const describe = () =>
    `${key}: ${arrivals.map(({ item }) => `${item} ${results.get(item)?.reply}`)}`;
  const items = new Set(arrivals.map(({ item }) => item));
  requireThat("a message arrives at most once", items.size === arrivals.length, describe);
  let latest = 0;
  for (const { item, atMs } of arrivals) {
    const { reply, failure, sentMs } = results.get(item)!;
    requireThat("a message follows a commit", failure !== "none", describe);
    if (failure !== undefined) continue;
    const isInOrder = Number(reply) > latest || atMs - sentMs >= LATE_MS;
    requireThat("messages keep the commit order", isInOrder, describe);
    latest = Math.max(latest, Number(reply));
  }
}
