// Model of the Redis set commands.

import { command, option, randomMembers, sorted, splitKeys } from "./command.ts";
import type { Database, Reply, Words } from "./database.ts";

function unique(members: Words): string[] {
  return [...new Set(members)].sort();
}

function add(db: Database, key: string, ...members: string[]): number {
  return db.resize("set", key, unique([...db.read("set", key), ...members]));
}

function remove(db: Database, key: string, ...members: string[]): number {
  return db.resize("set", key, db.read("set", key).filter((one) => !members.includes(one)));
}

function isMember(db: Database, key: string, member: string): number {
  return Number(db.read("set", key).includes(member));
}

const ALGEBRA = {
  UNION: (a: Words, b: Words) => unique([...a, ...b]),
  INTER: (a: Words, b: Words) => a.filter((member) => b.includes(member)),
  DIFF: (a: Words, b: Words) => a.filter((member) => !b.includes(member)),
};

export const SET_COMMANDS = [
  command("SADD k m v|SADD k m m m", add),
  command("SREM k m m", remove),
  command("SMEMBERS k", (db, key) => db.read("set", key), sorted),
  command("SCARD k", (db, key) => db.read("set", key).length),
  command("SISMEMBER k m", isMember),
  command("SMISMEMBER k m m", (db, key, ...all) => all.map((one) => isMember(db, key, one))),
  command("SPOP k|SPOP k 1|SPOP k 1000", (db, key, count) => {
    const members = db.read("set", key);
    const takesAll = count === "1000" || members.length === 0;
    const taken = takesAll ? members : [members[db.choose(members.length)]];
    remove(db, key, ...taken);
    return count === undefined ? taken[0] ?? null : taken;
  }, sorted),
  command(
    "SRANDMEMBER k|SRANDMEMBER k i",
    (db, key, count) => randomMembers(db.read("set", key), count),
  ),
  command("SMOVE k k m", (db, from, to, member) => {
    if (!db.has(from)) return 0;
    db.read("set", to);
    if (!isMember(db, from, member)) return 0;
    if (from !== to) remove(db, from, member);
    add(db, to, member);
    return 1;
  }),
  ...Object.entries(ALGEBRA).flatMap(([name, combine]) => [
    command(`S${name} k k`, (db, a, b) => combine(db.read("set", a), db.read("set", b)), sorted),
    command(`S${name}STORE k k k`, (db, target, a, b) => {
      const members = combine(db.read("set", a), db.read("set", b));
      db.replace("set", target, members);
      return members.length;
    }),
  ]),
  command("SINTERCARD 2 k k|SINTERCARD 2 k k LIMIT n", (db, ...args) => {
    const [[a, b], options] = splitKeys(args);
    const { length } = ALGEBRA.INTER(db.read("set", a), db.read("set", b));
    return Math.min(length, Number(option(options, "LIMIT") ?? Infinity));
  }),
  command(
    "SSCAN k 0 COUNT 1000",
    (db, key) => ["0", db.read("set", key)],
    ([cursor, page]) => [cursor, sorted(page as Reply[])],
  ),
];
