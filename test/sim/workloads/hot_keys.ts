// Redis clients of several nodes increment one key without a pause, so that its leader runs commands
// for the other nodes when a fault strikes. No client of a sound node may lose a reply, and each
// increment must apply once (invariant: forwarded-exactly-once).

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
    const { checks, env, pickNode } = this.#host;
    const key = `${checks.prober.findTag(partition)}hot${this.#count++}`;
    const command = env.random.pick(STYLES)(key);
    const nodes = Array.from({ length: CLIENTS }, () => pickNode() ?? node);
    const results = (await Promise.all(nodes.map((one) => this.#repeat(one, key, command)))).flat();
    const counts = results.filter(({ failure }) => !failure).map(({ reply }) => Number(reply));
    const countMax = results.filter(({ failure }) => failure !== "none").length;
    requireThat(
      "outcomes are true",
      new Set(counts).size === counts.length && counts.every((count) => count <= countMax),
      () => `at most ${countMax} times ${command.join(" ")} -> ${counts}`,
    );
  }

  /** Repeats a command, and stops at its first failure. */
  async #repeat(node: SimNode, key: string, command: Command): Promise<Result[]> {
    using connection = await RedisConnection.open(this.#host.env, node);
    const results: Result[] = [];
    while (connection && results.length < INCREMENTS && !results.at(-1)?.failure) {
      const result = await connection.send(command, [key]);
      requireKnownOutcome(this.#host, node, key, result);
      results.push(result);
    }
    return results;
  }
}
