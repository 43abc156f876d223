// Commands across partitions, followed by requests for each of their keys. A command may fail, but
// it may keep a key locked only if a partition loses its majority during the commit. A partition
// that was already known to be down is no excuse for the keys of the others.

import type { PartitionId } from "../../../src/base/ids.ts";
import { measureMargin } from "../checks/ground_truth.ts";
import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  type Command,
  RedisConnection,
  requireThat,
} from "./burst.ts";

/** Time in which a node learns that a process has exited, because its connections are closed. */
const NOTICE_MS = 300;
/** Time in which a coordinator finishes a commit after its reply, or another node takes over. */
const RESOLVE_MS = 4000;
const STRIKE_MS = 70;
/** Number of times that one key of a healthy partition is read, if faults excuse the failures. */
const READS_MAX = 3;
const CLIENTS_MAX = 3;
const STYLES = ["DEL", "UNLINK", "MSET", "MULTI", "MULTI"] as const;
/** A function makes a transaction depend on the partition of the libraries too. */
const LIBRARY = `#!lua name=spanning
redis.register_function('increment', function(keys) return redis.call('INCR', keys[1]) end)`;

export class SpanningWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;
  #library: "unsent" | "sent" | "loaded" = "unsent";

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst(aim: Aim): Promise<void> {
    const { env: { random }, pickNode } = this.#host;
    const others = Array.from({ length: random.int(CLIENTS_MAX) }, () => pickNode() ?? aim.node);
    const clients = [aim.node, ...others].map((node) => this.#runClient({ ...aim, node }));
    await Promise.all([...clients, this.#library === "unsent" && this.#loadLibrary(aim)]);
  }

  async #loadLibrary({ node }: Aim): Promise<void> {
    this.#library = "sent";
    using connection = await RedisConnection.open(this.#host.env, node);
    const result = await connection?.send(["FUNCTION", "LOAD", "REPLACE", LIBRARY], undefined);
    this.#library = result?.reply === "spanning" ? "loaded" : "unsent";
  }

  async #runClient({ node, partition }: Aim): Promise<void> {
    const { checks: { prober }, env, partitions } = this.#host;
    const { random, sleep } = env;
    const name = `spanning${this.#count++}`;
    // The fault that this burst precedes has struck by then.
    await sleep(STRIKE_MS);
    const wasDown = this.#listKnownDown();
    const others = partitions.filter((one) => random.chance(wasDown.includes(one) ? 0.7 : 0.25));
    const chosen = new Set([partition, random.pick(partitions), ...others]);
    const keys = [...chosen].map((one) => prober.findTag(one) + name);
    await sleep(NOTICE_MS);
    using connection = await RedisConnection.open(env, node);
    if (connection === undefined) return;
    const style = random.pick(STYLES);
    const increment = (key: string) =>
      this.#library === "loaded" && random.chance(0.3)
        ? ["FCALL", "increment", 1, key]
        : ["INCR", key];
    const commands: Command[] = style === "MULTI"
      ? [["MULTI"], ...keys.map(increment), ["EXEC"]]
      : [[style, ...style === "MSET" ? keys.flatMap((key) => [key, 1]) : keys]];
    const results = await Promise.all(
      commands.map((command) => connection.send(command, undefined)),
    );
    const { failure } = results.at(-1)!;
    if (failure !== undefined) await sleep(RESOLVE_MS);
    const values: unknown[] = [];
    const readable: string[] = [];
    const read = async (key: string, readsLeft: number) => {
      const isDown = this.#listKnownDown();
      const inDoubt = partitions.filter((one) => !wasDown.includes(one) || !isDown.includes(one));
      const { reply, failure } = await connection.send(
        ["GET", key],
        [key, ...inDoubt.map((one) => prober.findTag(one))],
      );
      if (failure === undefined) {
        values.push(reply);
        return void readable.push(key);
      }
      if (readsLeft === 1 || isDown.includes(prober.findPartition(key))) return;
      await sleep(RESOLVE_MS / 2);
      await read(key, readsLeft - 1);
    };
    const watched = keys.find((key) => !wasDown.includes(prober.findPartition(key)));
    for (const key of keys) await read(key, key === watched ? READS_MAX : 1);
    // An unknown outcome may still be applied between two reads, but then to all keys at once.
    if (failure === "unknown") { for (const key of readable.slice(0, -1)) await read(key, 1); }
    const written = style === "MULTI" || style === "MSET" ? "1" : null;
    const isApplied = (i: number) =>
      failure === "unknown" ? values.slice(0, i + 1).includes(written) : failure === undefined;
    requireThat(
      "outcomes are true",
      values.every((value, i) => value === (isApplied(i) ? written : null)),
      () => `after ${style} of ${keys}, the keys ${readable} read ${JSON.stringify(values)}`,
    );
  }

  /** Returns the partitions whose majority has exited in a way that its peers have seen. */
  #listKnownDown(): PartitionId[] {
    const { checks: { truth }, partitions } = this.#host;
    const { network } = truth.cluster;
    if (network.listFaultyLinks(0).length > 0) return [];
    return partitions.filter((partition) =>
      measureMargin(
        truth.listVoterSets(partition),
        ({ node }) => node.process !== undefined || network.isOff(node.name),
      ) < 0
    );
  }
}
