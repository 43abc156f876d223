// Model of the Redis hash commands.

import {
  command,
  compareText,
  parseDecimal,
  parseInteger,
  randomMembers,
  sorted,
  sortedPairs,
  toPairs,
} from "./command.ts";
import type { Database, Reply } from "./database.ts";

function get(db: Database, key: string, field: string): string | null {
  return db.read("hash", key).find(([name]) => name === field)?.[1] ?? null;
}

function set(db: Database, key: string, ...args: string[]): number {
  const fields = new Map([...db.read("hash", key), ...toPairs(args)]);
  return db.resize("hash", key, [...fields].sort((a, b) => compareText(a[0], b[0])));
}

function increment(db: Database, [key, field, by]: string[], parse: typeof parseInteger): number {
  const sum = parse(get(db, key, field) ?? "0") + Number(by);
  set(db, key, field, String(sum));
  return sum;
}

function listFields(db: Database, key: string): string[] {
  return db.read("hash", key).map(([field]) => field);
}

export const HASH_COMMANDS = [
  command("HSET k m v|HSET k m n|HSET k m v m v v v", set),
  command("HMSET k m v m n", (db, key, ...args) => (set(db, key, ...args), "OK")),
  command(
    "HSETNX k m v",
    (db, key, field, value) => get(db, key, field) === null ? set(db, key, field, value) : 0,
  ),
  command("HDEL k m m", (db, key, ...fields) => {
    const rest = db.read("hash", key).filter(([field]) => !fields.includes(field));
    return db.resize("hash", key, rest);
  }),
  command("HGET k m", get),
  command("HMGET k m m", (db, key, ...fields) => fields.map((field) => get(db, key, field))),
  command("HEXISTS k m", (db, key, field) => Number(get(db, key, field) !== null)),
  command("HSTRLEN k m", (db, key, field) => get(db, key, field)?.length ?? 0),
  command("HLEN k", (db, key) => db.read("hash", key).length),
  command("HGETALL k", (db, key) => db.read("hash", key).flat(), sortedPairs),
  command("HKEYS k", listFields, sorted),
  command("HVALS k", (db, key) => sorted(db.read("hash", key).map(([, value]) => value)), sorted),
  command("HINCRBY k m n", (db, ...args) => increment(db, args, parseInteger)),
  command("HINCRBYFLOAT k m r", (db, ...args) => String(increment(db, args, parseDecimal))),
  command(
    "HRANDFIELD k|HRANDFIELD k i",
    (db, key, count) => randomMembers(listFields(db, key), count),
  ),
  command(
    "HSCAN k 0 COUNT 1000",
    (db, key) => ["0", db.read("hash", key).flat()],
    ([cursor, page]) => [cursor, sortedPairs(page as Reply[])],
  ),
];
