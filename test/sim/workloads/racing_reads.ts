// A token moves between keys in different partitions, while other clients read all these keys in
// one request. Each read must find the token (invariants: one-round-reads, ordered-reads).

import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  type Command,
  RedisConnection,
  requireThat,
} from "./burst.ts";

const KEYS_MAX = 12;
const READERS = 4;
const READS_MAX = 40;
const COUNT_EXISTING = "return redis.call('EXISTS', unpack(KEYS))";

interface Read {
  /** Returns the commands. Each reply, or element of a reply, is 0, nil or a number of tokens. */
  toCommands(keys: readonly string[]): Command[];
  /** Whether each command may see a later state than the command before it. */
  readonly isPipeline?: boolean;
}

const READS: readonly Read[] = [
  { toCommands: (keys) => [["EXISTS", ...keys]] },
  { toCommands: (keys) => [["EVAL_RO", COUNT_EXISTING, keys.length, ...keys]] },
  { toCommands: (keys) => [["MULTI"], ...keys.map((key) => ["EXISTS", key]), ["EXEC"]] },
  { toCommands: (keys) => keys.map((key) => ["EXISTS", key]), isPipeline: true },
];
/** For each type of key, the command that creates it and a read of several such keys. */
const TYPES: readonly (Read & { readonly create: string })[] = [
  { create: "SET", toCommands: (keys) => [["MGET", ...keys]] },
  { create: "SADD", toCommands: (keys) => [["SUNION", ...keys]] },
];

export class RacingReadWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node }: Aim): Promise<void> {
    const { checks: { prober }, env, partitions, pickNode } = this.#host;
    const { random } = env;
    const name = `token${this.#count++}`;
    const keys = Array.from(
      { length: 2 + random.int(KEYS_MAX - 1) },
      (_, i) => `${prober.findTag(random.pick(partitions))}${name}.${i}`,
    );
    const [type, movesAtomically] = [random.pick(TYPES), random.chance(0.7)];
    using writer = await RedisConnection.open(env, node);
    if (writer === undefined) return;
    const write = async (...commands: Command[]) => {
      const results = await Promise.all(commands.map((command) => writer.send(command, keys)));
      return results.every(({ failure }) => failure === undefined);
    };
    if (!await write([type.create, keys[0], 1])) return;

    let isOver = false;
    const move = async () => {
      for (let i = 1; i < keys.length; i++) {
        await env.sleep(random.between(0, 30));
        const [create, remove] = [[type.create, keys[i], 1], ["DEL", keys[i - 1]]];
        const hasMoved = movesAtomically
          ? await write(["MULTI"], create, remove, ["EXEC"])
          : await write(create) && await write(remove);
        if (!hasMoved) return;
      }
    };
    const observe = async () => {
      using reader = await RedisConnection.open(env, pickNode() ?? node);
      for (let left = READS_MAX; reader !== undefined && left > 0 && !isOver; left--) {
        const { toCommands, isPipeline } = random.pick([...READS, type]);
        const commands = toCommands(keys);
        const results = await Promise.all(commands.map((command) => reader.send(command, keys)));
        if (results.some(({ failure }) => failure !== undefined)) return;
        const replies = (isPipeline ? results : results.slice(-1)).flatMap(({ reply }) => reply);
        const count = replies.reduce((sum: number, reply) => sum + Number(reply), 0);
        // A pipeline reads the keys in the token's direction, so it can meet the token repeatedly.
        const countMax = isPipeline ? keys.length : movesAtomically ? 1 : 2;
        requireThat(
          "a read of several keys sees one state",
          count >= 1 && count <= countMax,
          () => `${commands[0][0]} found ${name} ${count} times: ${JSON.stringify(replies)}`,
        );
      }
    };
    await Promise.all([
      move().finally(() => isOver = true),
      ...Array.from({ length: READERS }, observe),
    ]);
  }
}
