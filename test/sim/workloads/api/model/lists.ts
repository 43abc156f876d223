// Model of the Redis list commands and `SORT`. A blocking command is modelled by the attempt that
// ends it.

import { applyLimit, command, compareText, option, range, splitKeys } from "./command.ts";
import { type Database, type Expected, fail, type Words } from "./database.ts";

function push(db: Database, side: string, key: string, elements: Words): number {
  const old = db.read("list", key);
  db.write(
    "list",
    key,
    side === "LEFT" ? [...elements.toReversed(), ...old] : [...old, ...elements],
  );
  return old.length + elements.length;
}

function popMany(db: Database, side: string, key: string, count: number): string[] {
  const rest = [...db.read("list", key)];
  const taken = side === "LEFT" ? rest.splice(0, count) : rest.splice(-count).reverse();
  db.write("list", key, rest);
  return taken;
}

function pop(db: Database, side: string, key: string, count?: string): Expected {
  if (!db.has(key)) return null;
  const taken = popMany(db, side, key, Number(count ?? 1));
  return count === undefined ? taken[0] : taken;
}

function popFirst(db: Database, side: string, keysAndTimeout: Words): Expected {
  const key = db.findNonEmpty("list", keysAndTimeout.slice(0, -1));
  return key === undefined ? null : [key, pop(db, side, key)];
}

function multiPop(db: Database, ...args: string[]): Expected {
  const [keys, rest] = splitKeys(args);
  const key = db.findNonEmpty("list", keys);
  return key === undefined ? null : [key, pop(db, rest[0], key, option(rest, "COUNT") ?? "1")];
}

function move(db: Database, from: string, to: string, fromSide: string, toSide: string): Expected {
  if (db.read("list", from).length === 0) return null;
  db.read("list", to);
  const { expiry } = db.data[from]!;
  const taken = popMany(db, fromSide, from, 1);
  push(db, toSide, to, taken);
  if (from === to) db.setExpiry(to, expiry);
  return taken[0];
}

function sort(db: Database, key: string, ...options: string[]): Expected {
  const value = db.data[key];
  const elements = value?.kind === "set"
    ? value.held
    : value?.kind === "zset"
    ? value.held.map(([member]) => member)
    : db.read("list", key);
  const ascending = elements.toSorted(compareText);
  const result = applyLimit(options.includes("DESC") ? ascending.reverse() : ascending, options);
  const target = option(options, "STORE");
  if (target === undefined) return result;
  db.replace("list", target, result);
  return result.length;
}

export const LIST_COMMANDS = [
  command("LPUSH k v m", (db, key, ...elements) => push(db, "LEFT", key, elements)),
  command("RPUSH k v|RPUSH k m v m v", (db, key, ...elements) => push(db, "RIGHT", key, elements)),
  command(
    "LPUSHX k v",
    (db, key, ...elements) => db.has(key) ? push(db, "LEFT", key, elements) : 0,
  ),
  command(
    "RPUSHX k v",
    (db, key, ...elements) => db.has(key) ? push(db, "RIGHT", key, elements) : 0,
  ),
  command("LPOP k|LPOP k n", (db, key, count) => pop(db, "LEFT", key, count)),
  command("RPOP k|RPOP k n", (db, key, count) => pop(db, "RIGHT", key, count)),
  command("BLPOP k k wait", (db, ...args) => popFirst(db, "LEFT", args)),
  command("BRPOP k k wait", (db, ...args) => popFirst(db, "RIGHT", args)),
  command("LMPOP 2 k k side|LMPOP 2 k k side COUNT n", multiPop),
  command("BLMPOP wait 2 k k side COUNT n", (db, _, ...args) => multiPop(db, ...args)),
  command("LMOVE k k side side", move),
  command("BLMOVE k k side side wait", move),
  command("RPOPLPUSH k k", (db, from, to) => move(db, from, to, "RIGHT", "LEFT")),
  command("BRPOPLPUSH k k wait", (db, from, to) => move(db, from, to, "RIGHT", "LEFT")),
  command("LRANGE k 0 -1|LRANGE k i i", (db, key, a, b) => range(db.read("list", key), a, b)),
  command("LLEN k", (db, key) => db.read("list", key).length),
  command("LINDEX k i", (db, key, index) => db.read("list", key).at(Number(index)) ?? null),
  command("LPOS k m|LPOS k m COUNT n|LPOS k m RANK -1", (db, key, wanted, ...options) => {
    const found = db.read("list", key).flatMap((element, i) => element === wanted ? [i] : []);
    if (options.includes("RANK")) found.reverse();
    const count = option(options, "COUNT");
    return count === undefined ? found[0] ?? null : found.slice(0, Number(count));
  }),
  command("LSET k i v", (db, key, index, element) => {
    const list = db.read("list", key);
    if (list.at(Number(index)) === undefined) fail();
    db.write("list", key, list.with(Number(index), element));
    return "OK";
  }),
  command("LINSERT k BEFORE m v|LINSERT k AFTER m v", (db, key, where, pivot, element) => {
    const list = db.read("list", key);
    const at = list.indexOf(pivot);
    if (at < 0) return db.has(key) ? -1 : 0;
    db.write("list", key, list.toSpliced(where === "BEFORE" ? at : at + 1, 0, element));
    return list.length + 1;
  }),
  command("LREM k i m", (db, key, count, unwanted) => {
    let left = Math.abs(Number(count)) || Infinity;
    const orient = (list: Words) => Number(count) < 0 ? list.toReversed() : list;
    const rest = orient(db.read("list", key)).filter((one) => one !== unwanted || left-- <= 0);
    return db.resize("list", key, orient(rest));
  }),
  command("LTRIM k i i", (db, key, start, stop) => {
    db.write("list", key, range(db.read("list", key), start, stop));
    return "OK";
  }),
  command("SORT k ALPHA|SORT k ALPHA DESC STORE k|SORT k LIMIT 1 n ALPHA STORE k", sort),
  command("SORT_RO k LIMIT 0 n ALPHA DESC", sort),
];
