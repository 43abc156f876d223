// Model of the Redis sorted set commands. Scores are multiples of 0.5, so arithmetic is exact.

import {
  applyLimit,
  command,
  compareText,
  option,
  randomMembers,
  range,
  sortedPairs,
  splitKeys,
  toPairs,
} from "./command.ts";
import type { Database, Expected, Pair, Reply, Words } from "./database.ts";

type Scored = readonly Pair<number>[];

function rank(members: Iterable<Pair<number>>): Scored {
  return [...members].sort((a, b) => a[1] - b[1] || compareText(a[0], b[0]));
}

function withScores(members: Scored): string[] {
  return members.flatMap(([member, score]) => [member, String(score)]);
}

function render(members: Scored, options: Words): string[] {
  return options.includes("WITHSCORES") ? withScores(members) : members.map(([member]) => member);
}

function getScore(db: Database, key: string, member: string): string | null {
  return new Map(db.read("zset", key)).get(member)?.toString() ?? null;
}

function getRank(members: Scored, wanted: string): number | null {
  const index = members.findIndex(([member]) => member === wanted);
  return index < 0 ? null : index;
}

function add(db: Database, key: string, ...args: string[]): Expected {
  const flags = args.splice(0, args.findIndex((word) => !/^[A-Z]/.test(word)));
  const scores = new Map(db.read("zset", key));
  let count = 0;
  let last: string | null = null;
  for (const [text, member] of toPairs(args)) {
    const old = scores.get(member);
    const score = Number(text) + (flags.includes("INCR") ? old ?? 0 : 0);
    if (flags.includes(old === undefined ? "XX" : "NX")) continue;
    if (flags.includes("GT") && score <= old! || flags.includes("LT") && score >= old!) continue;
    if (old === undefined || flags.includes("CH") && score !== old) count++;
    scores.set(member, score);
    last = String(score);
  }
  db.write("zset", key, rank(scores));
  return flags.includes("INCR") ? last : count;
}

function remove(db: Database, key: string, unwanted: Scored): number {
  return db.resize("zset", key, db.read("zset", key).filter((pair) => !unwanted.includes(pair)));
}

/** Compares a member with a range bound. The result is positive if the member is above it. */
function compareWithBound([member, score]: Pair<number>, bound: string, byName: boolean): number {
  if (!byName) return score - Number(bound.replace("(", "").replace("inf", "Infinity"));
  return bound === "-" ? 1 : bound === "+" ? -1 : compareText(member, bound.slice(1));
}

/** Selects members like `ZRANGE`. */
function select(db: Database, key: string, from: string, to: string, ...options: string[]): Scored {
  const isReversed = options.includes("REV");
  const members = isReversed ? db.read("zset", key).toReversed() : db.read("zset", key);
  const byName = options.includes("BYLEX");
  if (!byName && !options.includes("BYSCORE")) return range(members, from, to);
  const [min, max] = isReversed ? [to, from] : [from, to];
  const isWithin = (distance: number, bound: string) =>
    bound.startsWith("(") ? distance > 0 : distance >= 0;
  const selected = members.filter((pair) =>
    isWithin(compareWithBound(pair, min, byName), min) &&
    isWithin(-compareWithBound(pair, max, byName), max)
  );
  return applyLimit(selected, options);
}

/** Returns the handler of a command that equals `ZRANGE` with the options `implied`. */
function readRange(...implied: string[]) {
  return (db: Database, key: string, from: string, to: string, ...options: string[]) =>
    render(select(db, key, from, to, ...implied, ...options), options);
}

function removeRange(...implied: string[]) {
  return (db: Database, key: string, from: string, to: string) =>
    remove(db, key, select(db, key, from, to, ...implied));
}

function storeRange(db: Database, target: string, key: string, ...args: string[]): number {
  return store(db, target, select(db, key, args[0], args[1], ...args.slice(2)));
}

function store(db: Database, key: string, members: Scored): number {
  db.replace("zset", key, rank(members));
  return members.length;
}

function pop(db: Database, end: string, key: string, count = "1"): Scored {
  const taken = select(db, key, "0", String(Number(count) - 1), end === "MAX" ? "REV" : "");
  remove(db, key, taken);
  return taken;
}

function popFirst(db: Database, end: string, keysAndTimeout: Words): Expected {
  const key = db.findNonEmpty("zset", keysAndTimeout.slice(0, -1));
  return key === undefined ? null : [key, ...withScores(pop(db, end, key))];
}

function multiPop(db: Database, ...args: string[]): Expected {
  const [keys, rest] = splitKeys(args);
  const key = db.findNonEmpty("zset", keys);
  if (key === undefined) return null;
  return [key, toPairs(withScores(pop(db, rest[0], key, option(rest, "COUNT"))))];
}

/** Computes the union, intersection or difference of two sorted sets or sets. */
function combine(db: Database, operation: string, args: Words): Scored {
  const [keys, options] = splitKeys(args);
  const [a, b] = keys.map((key, i) => {
    const value = db.data[key];
    const members = value?.kind === "set"
      ? value.held.map((member): Pair<number> => [member, 1])
      : db.read("zset", key);
    const weight = Number(option(options, "WEIGHTS", i + 1) ?? 1);
    return new Map(members.map(([member, score]) => [member, score * weight]));
  });
  if (operation === "DIFF") return rank([...a].filter(([member]) => !b.has(member)));
  const aggregate = options.includes("MAX") ? Math.max : (x: number, y: number) => x + y;
  const common = [...a].filter(([member]) => b.has(member))
    .map(([member, score]): Pair<number> => [member, aggregate(score, b.get(member)!)]);
  return rank(operation === "INTER" ? common : new Map([...a, ...b, ...common]));
}

export const SORTED_SET_COMMANDS = [
  command(
    "ZADD k n m|ZADD k n m r m n v n m|ZADD k NX n m n v|ZADD k XX CH n m n m|" +
      "ZADD k GT CH n m|ZADD k LT r m|ZADD k INCR n m|ZADD k XX INCR n m",
    add,
  ),
  command("ZINCRBY k r m", (db, key, by, member) => add(db, key, "INCR", by, member)),
  command(
    "ZREM k m m",
    (db, key, ...names) => remove(db, key, db.read("zset", key).filter(([m]) => names.includes(m))),
  ),
  command("ZCARD k", (db, key) => db.read("zset", key).length),
  command("ZSCORE k m", getScore),
  command("ZMSCORE k m m", (db, key, ...members) => members.map((one) => getScore(db, key, one))),
  command("ZRANK k m", (db, key, member) => getRank(db.read("zset", key), member)),
  command("ZREVRANK k m", (db, key, member) => getRank(db.read("zset", key).toReversed(), member)),
  command("ZCOUNT k score score", (db, key, a, b) => select(db, key, a, b, "BYSCORE").length),
  command(
    "ZRANGE k 0 -1 WITHSCORES|ZRANGE k i i REV|ZRANGE k score score BYSCORE LIMIT 1 n WITHSCORES",
    readRange(),
  ),
  command("ZREVRANGE k i i WITHSCORES", readRange("REV")),
  command("ZRANGEBYSCORE k score score WITHSCORES", readRange("BYSCORE")),
  command("ZREVRANGEBYSCORE k score score LIMIT 0 n", readRange("BYSCORE", "REV")),
  command("ZRANGESTORE k k i i|ZRANGESTORE k k score score BYSCORE REV", storeRange),
  command("ZREMRANGEBYRANK k i i", removeRange()),
  command("ZREMRANGEBYSCORE k score score", removeRange("BYSCORE")),
  ...["MIN", "MAX"].flatMap((end) => [
    command(`ZPOP${end} k|ZPOP${end} k n`, (db, key, n) => withScores(pop(db, end, key, n))),
    command(`BZPOP${end} k k wait`, (db, ...args) => popFirst(db, end, args)),
  ]),
  command("ZMPOP 2 k k MIN|ZMPOP 2 k k MAX COUNT n", multiPop),
  command("BZMPOP wait 2 k k MIN COUNT n", (db, _, ...args) => multiPop(db, ...args)),
  command(
    "ZRANDMEMBER k|ZRANDMEMBER k i",
    (db, key, count) => randomMembers(render(db.read("zset", key), []), count),
  ),
  command(
    "ZSCAN k 0 COUNT 1000",
    (db, key) => ["0", sortedPairs(withScores(db.read("zset", key)))],
    ([cursor, page]) => [cursor, sortedPairs(page as Reply[])],
  ),
  ...Object.entries({ UNION: " WEIGHTS 2 1", INTER: " AGGREGATE MAX", DIFF: "" }).flatMap((
    [name, options],
  ) => [
    command(
      `Z${name} 2 k k${options} WITHSCORES`,
      (db, ...args) => withScores(combine(db, name, args)),
    ),
    command(
      `Z${name}STORE k 2 k k`,
      (db, target, ...args) => store(db, target, combine(db, name, args)),
    ),
  ]),
  command("ZINTERCARD 2 k k", (db, ...args) => combine(db, "INTER", args).length),
];

/** Commands on ranges of names, whose results are specified only if all scores are equal. */
export const LEXICOGRAPHIC_COMMANDS = [
  command("ZADD k 0 m 0 m 0 v", add),
  command("ZRANGE k name name BYLEX REV", readRange()),
  command("ZRANGESTORE k k name name BYLEX", storeRange),
  command("ZRANGEBYLEX k name name|ZRANGEBYLEX k - + LIMIT 1 n", readRange("BYLEX")),
  command("ZREVRANGEBYLEX k name name", readRange("BYLEX", "REV")),
  command("ZLEXCOUNT k name name", (db, key, a, b) => select(db, key, a, b, "BYLEX").length),
  command("ZREMRANGEBYLEX k name name", removeRange("BYLEX")),
];
