// Redis clients of several nodes increment one key without a pause, so that its leader runs commands
// for the other nodes when a fault strikes. No client of a sound node may lose a reply, and each
// increment must apply once (invariant: forwarded-exactly-once). Every second burst pipelines keys
// of several partitions instead, so that its clients meet in the lane.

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

const CLIENTS = 6;
const INCREMENTS = 12;
/** Commands that reply with the number of times that they have been applied. */
const STYLES: readonly ((key: string) => Command)[] = [
  (key) => ["RPUSH", key, "item"],
  (key) => ["HINCRBY", key, "field", 1],
  (key) => ["ZINCRBY", key, 1, "member"],
];

export class HotKeyWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks, env, partitions, pickNode } = this.#host;
    const name = `hot${this.#count++}`;
    const others = this.#count % 2 === 0 ? [0, 1, 2].map(() => env.random.pick(partitions)) : [];
    const keys = [partition, ...others].map((one, i) =>
      checks.prober.findTag(one) + name + "+".repeat(i)
    );
    const commands = keys.map(env.random.pick(STYLES));
    const nodes = Array.from({ length: CLIENTS }, () => pickNode() ?? node);
    const rounds = (await Promise.all(nodes.map((one) => this.#repeat(one, keys, commands))))
      .flat();
    for (const [i, command] of commands.entries()) {
      const results = rounds.map((round) => round[i]);
      const counts = results.filter(({ failure }) => !failure).map(({ reply }) => Number(reply));
      const countMax = results.filter(({ failure }) => failure !== "none").length;
      requireThat(
        "outcomes are true",
        new Set(counts).size === counts.length && counts.every((count) => count <= countMax),
        () => `at most ${countMax} times ${command.join(" ")} -> ${counts}`,
      );
    }
  }

  /** Repeats a pipeline, and stops at its first failure. */
  async #repeat(node: SimNode, keys: string[], commands: readonly Command[]): Promise<Result[][]> {
    using connection = await RedisConnection.open(this.#host.env, node);
    const rounds: Result[][] = [];
    while (connection && rounds.length < INCREMENTS / keys.length) {
      const results = await Promise.all(commands.map((command) => connection.send(command, keys)));
      if (keys.length === 1) requireKnownOutcome(this.#host, node, keys[0], results[0]);
      rounds.push(results);
      if (results.some(({ failure }) => failure)) break;
    }
    return rounds;
  }
}
