// The operations of the table of costs: at least one for each family of Redis commands, and the
// main HTTP and SDK calls.

import type { Kv } from "../../../src/client/mod.ts";
import { range } from "../../support/arrays.ts";

export type Command = readonly (string | number)[];

/** Keys that no other operation uses. */
export interface Keys {
  /** Two keys of the partition whose leader and follower the table names. */
  readonly a: string;
  readonly b: string;
  /** A key of a partition that is stored on three other nodes. */
  readonly far: string;
}

/** Clients that were given one node's address. Each throws if a request fails. */
export interface Clients {
  readonly kv: Kv;
  redis(commands: readonly Command[]): Promise<unknown>;
  http(method: string, path: string, body?: string): Promise<void>;
}

export interface Operation {
  readonly name: string;
  /** Returns the commands that create the data. They are not measured. */
  readonly fill?: ((keys: Keys) => readonly Command[]) | undefined;
  /** Returns the commands that two other clients repeat without a pause while `run` lasts. */
  readonly rival?: ((keys: Keys) => readonly Command[]) | undefined;
  /** @param round A number that differs in each call. */
  run(clients: Clients, keys: Keys, round: number): Promise<unknown>;
}

const SMALL = "v".repeat(100);

/** Returns text that compresses by no more than a third. */
export function createNoise(length: number): string {
  let state = 1;
  const next = () => (state = state * 48_271 % 0x7fff_ffff) % 94 + 33;
  return range(length).map(() => String.fromCharCode(next())).join("");
}

const LARGE = createNoise(64 * 1024);
const member = (i: number): string => `${i}`.padStart(100, "m");

/** Returns the commands that add `count` members of 100 bytes to a collection. */
function add(name: string, key: string, count: number): Command[] {
  if (name === "XADD") return range(count).map((i) => [name, key, `${i + 1}-1`, "f", member(i)]);
  const toWords = (i: number) =>
    ({ HSET: [`f${i}`, member(i)], ZADD: [i, member(i)] })[name] ?? [member(i)];
  return [[name, key, ...range(count).flatMap(toWords)]];
}

const filled = (name: string, count: number) => ({ a }: Keys) => add(name, a, count);
const strings = ({ a, b, far }: Keys): Command[] => [a, b, far].map((key) => ["SET", key, 1]);
const large = ({ a }: Keys): Command[] => [["SET", a, LARGE]];
const lists = ({ a, b }: Keys) => [...add("RPUSH", a, 1000), ...add("RPUSH", b, 1000)];

export const multi = (...commands: Command[]): Command[] => [["MULTI"], ...commands, ["EXEC"]];
const script = (source: string, ...keys: string[]): Command[] => [
  ["EVAL", source, keys.length, ...keys],
];
const INCREMENT_ALL =
  "for _, key in ipairs(KEYS) do redis.call('SET', key, redis.call('GET', key) + 1) end";
const READ_FIELDS = "for i = 0, 299 do redis.call('HGET', KEYS[1], 'f' .. i * 3) end";
const MOVE_JOB = "redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) return redis.call('LLEN', KEYS[1])";

export function redis(
  name: string,
  toCommands: (keys: Keys, round: number) => readonly Command[],
  fill?: Operation["fill"],
  rival?: Operation["rival"],
): Operation {
  return { name, fill, rival, run: ({ redis }, keys, round) => redis(toCommands(keys, round)) };
}

/** Returns a command's rows for a collection of 20 members, and for one of 1,000. */
function bothSizes(
  name: string,
  addName: string,
  toCommands: (keys: Keys, round: number) => readonly Command[],
): Operation[] {
  return [20, 1000].map((count) =>
    redis(`${name}, ${count} members`, toCommands, filled(addName, count))
  );
}

export const toPath = (key: string): string => `/key/${encodeURIComponent(key)}`;
const incrementAll = ({ a, b, far }: Keys): Command[] => [a, b, far].map((key) => ["INCR", key]);

function transfer({ kv }: Clients, from: string, to: string): Promise<unknown> {
  return kv.transact(async (tx) => {
    const [debit, credit] = await Promise.all([tx.get(from), tx.get(to)]);
    tx.set(from, Number(debit ?? 0) - 1);
    tx.set(to, Number(credit ?? 0) + 1);
  });
}

export const OPERATIONS: Readonly<Record<string, readonly Operation[]>> = {
  "Redis commands alone": [
    redis("GET", ({ a }) => [["GET", a]], strings),
    redis("GET, 64 KiB", ({ a }) => [["GET", a]], large),
    redis("SET", ({ a }) => [["SET", a, SMALL]]),
    redis("SET, 64 KiB", large),
    redis("SET, pipeline of 16", ({ a }) => range(16).map((i) => ["SET", a + i, SMALL])),
    redis("APPEND, 64 KiB", ({ a }) => [["APPEND", a, "+"]], large),
    redis("INCR", ({ a }) => [["INCR", a]]),
    redis("SETBIT", ({ a }, i) => [["SETBIT", a, i, 1]]),
    redis("PFADD", ({ a }, i) => [["PFADD", a, i]]),
    redis("EXPIRE", ({ a }) => [["EXPIRE", a, 1000]], strings),
    redis("MGET, two partitions", ({ a, far }) => [["MGET", a, far]], strings),
    redis("MSET, two partitions", ({ a, far }) => [["MSET", a, 1, far, 1]]),
    redis("DEL, two partitions", ({ a, far }) => [["DEL", a, far]], strings),
    redis("RENAME and back", ({ a, b }) => [["RENAME", a, b], ["RENAME", b, a]], lists),
    redis("SCAN", ({ a }) => [["SCAN", 0, "MATCH", `${a}*`]], strings),
    redis("PUBLISH", ({ a }) => [["PUBLISH", a, SMALL]]),
    ...bothSizes("HGET", "HSET", ({ a }) => [["HGET", a, "f7"]]),
    ...bothSizes("HSET", "HSET", ({ a }, i) => [["HSET", a, "f7", member(i)]]),
    ...bothSizes("RPUSH", "RPUSH", ({ a }) => [["RPUSH", a, SMALL]]),
    ...bothSizes("LPOP", "RPUSH", ({ a }) => [["LPOP", a]]),
    ...bothSizes("SPOP", "SADD", ({ a }) => [["SPOP", a]]),
    ...bothSizes("ZINCRBY", "ZADD", ({ a }) => [["ZINCRBY", a, 5, member(7)]]),
    ...bothSizes("ZRANGE of 10", "ZADD", ({ a }) => [["ZRANGE", a, 5, 14]]),
    redis(
      "ZREMRANGEBYRANK of 40",
      ({ a }) => [["ZREMRANGEBYRANK", a, 0, 39]],
      filled("ZADD", 1000),
    ),
    redis("XADD, 200 entries", ({ a }) => [["XADD", a, "*", "f", SMALL]], filled("XADD", 200)),
    redis(
      "XREADGROUP, 200 entries",
      ({ a }) => [["XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", a, ">"]],
      ({ a }) => [...add("XADD", a, 200), ["XGROUP", "CREATE", a, "g", 0]],
    ),
  ],
  "In MULTI": [
    redis("two INCRs", ({ a, b }) => multi(["INCR", a], ["INCR", b])),
    redis("two INCRs, two partitions", ({ a, far }) => multi(["INCR", a], ["INCR", far])),
    redis("SET after WATCH", ({ a }) => [["WATCH", a], ...multi(["SET", a, 1])], strings),
    redis("two LLENs, 1000 members", ({ a, b }) => multi(["LLEN", a], ["LLEN", b]), lists),
    redis("LPOP, RPUSH, 1000 members", ({ a, b }) => multi(["LPOP", a], ["RPUSH", b, 1]), lists),
  ],
  "In a script": [
    redis("GET and SET", ({ a }) => script(INCREMENT_ALL, a), strings),
    redis("GET and SET, two partitions", ({ a, far }) => script(INCREMENT_ALL, a, far), strings),
    redis("RPOPLPUSH, 1000 members", ({ a, b }) => script(MOVE_JOB, a, b), lists),
    redis("300 HGETs, 1000 members", ({ a }) => script(READ_FIELDS, a), filled("HSET", 1000)),
  ],
  "HTTP": [
    { name: "GET", fill: strings, run: ({ http }, { a }) => http("GET", toPath(a)) },
    {
      name: "GET, at most 1 s stale",
      fill: strings,
      run: ({ http }, { a }) => http("GET", `${toPath(a)}?consistency=stale&maxStaleness=1000`),
    },
    { name: "PUT", run: ({ http }, { a }) => http("PUT", toPath(a), SMALL) },
    { name: "PUT, 64 KiB", run: ({ http }, { a }) => http("PUT", toPath(a), LARGE) },
  ],
  "SDK, which starts at that node and then finds the leaders": [
    { name: "get", fill: strings, run: ({ kv }, { a }) => kv.get(a) },
    { name: "set", run: ({ kv }, { a }) => kv.set(a, SMALL) },
    {
      name: "getMany, two partitions",
      fill: strings,
      run: ({ kv }, { a, far }) => kv.getMany([a, far]),
    },
    { name: "list", fill: strings, run: ({ kv }, { a }) => Array.fromAsync(kv.list(a)) },
    { name: "increment", run: ({ kv }, { a }) => kv.increment(a) },
    { name: "set with a TTL", run: ({ kv }, { a }) => kv.set(a, SMALL, { ttlMs: 5000 }) },
    { name: "lock and release", run: async ({ kv }) => (await kv.lock("cost")).release() },
    { name: "transact", run: (clients, { a, b }) => transfer(clients, a, b) },
    { name: "transact, two partitions", run: (clients, { a, far }) => transfer(clients, a, far) },
  ],
  "Beside two writers of the same keys, with their costs": [
    redis("INCR", ({ a }) => [["INCR", a]], strings, ({ a }) => [["INCR", a]]),
    redis("MGET, two partitions", ({ a, far }) => [["MGET", a, far]], strings, incrementAll),
    redis("LPOP, 1000 members", ({ a }) => [["LPOP", a]], lists, ({ a }) => [["RPUSH", a, 1]]),
    redis(
      "MULTI of two LLENs",
      ({ a, b }) => multi(["LLEN", a], ["LLEN", b]),
      lists,
      ({ a, b }) => [["RPUSH", a, 1], ["RPUSH", b, 1]],
    ),
    redis(
      "the same in two partitions",
      ({ a, far }) => multi(["LLEN", a], ["LLEN", far]),
      ({ a, far }) => [...add("RPUSH", a, 1000), ...add("RPUSH", far, 1000)],
      ({ a, far }) => [["RPUSH", a, 1], ["RPUSH", far, 1]],
    ),
    redis("script of GET and SET", ({ a }) => script(INCREMENT_ALL, a), strings, incrementAll),
    {
      name: "SDK transact, two partitions",
      fill: strings,
      rival: incrementAll,
      run: (clients, { a, far }) => transfer(clients, a, far),
    },
  ],
};
