// Redis connections pipeline values from a Pareto distribution to shared keys of several
// partitions. They conflict and meet in the lane, where a large value fills its connection's share.
// Each write returns the value that it replaces, so the replies give the order of a key's writes.
// One order of all writes must agree with every key and connection (invariant: connection-order).
// Another client sends a whole pipeline before it reads, so the node has to buffer its requests.

import { NO_QUOTA_BYTES } from "../world/disk.ts";
import type { SimNode } from "../world/sim_node.ts";
import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  type Command,
  deletePrefix,
  RedisConnection,
  requireThat,
  type Result,
} from "./burst.ts";

const CLIENTS = 3;
const KEYS = 3;
const PIPELINES = 2;
const COMMANDS = { min: 3, max: 8 };
/** One value in 40 exceeds 32 KiB, and one in 80 a connection's share of the lane. */
const PARETO = { bytesMin: 20, shape: 0.5, bytesMax: 160 * 1024 };
/** Total size of a run's values, after which they are all small. */
const BYTES_MAX = 1024 * 1024;
/** Size of a value that suits a small disk, whose thresholds are scaled down with it. */
const SMALL_DISK_BYTES_MAX = 4 * 1024;
/** Number of reads of the largest value whose replies fill a socket's buffer. */
const BLOCKING_READS = 8;
/** Time in which a node notices that its write is blocked. */
const BLOCKED_MS = 200;
const SWAP =
  "local old = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[1], ARGV[1]) return old";
const STYLES: readonly ((key: string, value: string) => Command)[] = [
  (key, value) => ["SET", key, value, "GET"],
  (key, value) => ["EVAL", SWAP, 1, key, value],
];

interface Write extends Result {
  readonly key: string;
  readonly value: string;
}

export class HeavyTailWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  readonly #valueBytesMax: number;
  #count = 0;
  #sizeBytes = 0;
  #hasReadLate = false;

  constructor(host: BurstHost) {
    this.#host = host;
    const hasSmallDisk = host.env.nodes.some(({ disk }) => disk.quotaBytes < NO_QUOTA_BYTES);
    this.#valueBytesMax = hasSmallDisk ? SMALL_DISK_BYTES_MAX : PARETO.bytesMax;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks: { prober }, env: { random }, partitions, pickNode } = this.#host;
    const keys = Array.from({ length: KEYS }, (_, i) => {
      const tag = prober.findTag(partitions[(partition - 1 + i) % partitions.length]);
      return `${tag}tail/${this.#count++}`;
    });
    const pickClientNode = () => random.chance(0.5) ? node : pickNode() ?? node;
    checkOrder(
      await Promise.all(Array.from({ length: CLIENTS }, () => this.#write(pickClientNode(), keys))),
    );
    if (!this.#hasReadLate && random.chance(0.3)) await this.#readLate(node, `${keys[0]}+`);
  }

  async #readLate(node: SimNode, key: string): Promise<void> {
    const { env } = this.#host;
    this.#hasReadLate = true;
    const reading = Promise.withResolvers<void>();
    using connection = await RedisConnection.open(env, node, 0, reading.promise);
    if (connection === undefined) return reading.resolve();
    const send = async (command: Command, expected: string) => {
      const { reply, failure } = await connection.send(command, [key]);
      return failure ?? reply === expected;
    };
    const value = key.padEnd(this.#valueBytesMax, key);
    const replies = [send(["SET", key, value], "OK")];
    for (let i = 0; i < BLOCKING_READS; i++) replies.push(send(["GET", key], value));
    for (let i = 0; i < 4; i++) {
      await env.sleep(BLOCKED_MS / 2);
      const text = `${i}`.repeat(1 + env.random.int(2000));
      replies.push(send(["ECHO", text], text));
    }
    reading.resolve();
    const results = await Promise.all(replies);
    const isRight = results[0] !== true && results[0] !== false || !results.includes(false);
    requireThat("a pipeline keeps its order", isRight, () => `a late reader of ${key}: ${results}`);
  }

  /** Sends pipelines until one fails, and returns their writes in order. */
  async #write(node: SimNode, keys: readonly string[]): Promise<Write[]> {
    const { env } = this.#host;
    const { random } = env;
    using connection = await RedisConnection.open(env, node);
    const writes: Write[] = [];
    for (let i = 0; connection && i < PIPELINES && !writes.some(({ failure }) => failure); i++) {
      const length = COMMANDS.min + random.int(COMMANDS.max - COMMANDS.min + 1);
      const pipeline = Array.from({ length }, async () => {
        const [key, value] = [random.pick(keys), this.#drawValue()];
        return { key, value, ...await connection.send(random.pick(STYLES)(key, value), keys) };
      });
      writes.push(...await Promise.all(pipeline));
    }
    return writes;
  }

  #drawValue(): string {
    const { bytesMin, shape } = PARETO;
    const drawnBytes = bytesMin / (1 - this.#host.env.random.float()) ** (1 / shape);
    const sizeBytes = this.#sizeBytes < BYTES_MAX
      ? Math.min(drawnBytes, this.#valueBytesMax)
      : bytesMin;
    this.#sizeBytes += sizeBytes;
    const name = `w${this.#count++}.`;
    return name.padEnd(sizeBytes, name);
  }

  release(): Promise<void> {
    return deletePrefix(this.#host, "tail/");
  }
}

function describe({ key, value }: Write): string {
  return `${value.split(".", 1)} (${key})`;
}

/** Requires that the writes of all connections, each in the order sent, have one order. */
function checkOrder(connections: readonly Write[][]): void {
  const byValue = new Map(connections.flat().map((write) => [write.value, write]));
  const predecessors = new Map<Write, Write[]>();
  const replaced = new Set<string>();
  for (const writes of connections) {
    const applied = writes.filter(({ failure }) => failure === undefined);
    for (const [i, write] of applied.entries()) {
      const old = byValue.get(write.reply as string);
      const version = `${write.key} ${old && describe(old)}`;
      const isPossible = write.reply === null || old?.key === write.key && old.failure !== "none";
      requireThat(
        "outcomes are true",
        isPossible && !replaced.has(version),
        () => `${describe(write)} replaced ${`${write.reply}`.slice(0, 40)}`,
      );
      replaced.add(version);
      predecessors.set(write, [old, applied[i - 1]].filter((one) => one !== undefined));
    }
  }
  // The first write of a key precedes its other writes, even across an unknown outcome.
  for (const first of predecessors.keys().filter(({ reply }) => reply === null)) {
    for (const [write, own] of predecessors) {
      if (write !== first && write.key === first.key) own.push(first);
    }
  }
  while (predecessors.size > 0) {
    const next = predecessors.entries().find(([, own]) => !own.some((w) => predecessors.has(w)));
    requireThat(
      "a pipeline keeps its order",
      next !== undefined,
      () => `these writes have no order: ${[...predecessors.keys()].map(describe).join(", ")}`,
    );
    predecessors.delete(next![0]);
  }
}
