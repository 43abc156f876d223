// Model of the Redis commands that accept a key of any type.

import { command, isCount } from "./command.ts";
import { type Database, type Expected, type Expiry, fail, type Interval } from "./database.ts";
import { expiryAt } from "./strings.ts";

/** Sets a deadline unless `condition` (`NX`, `XX`, `GT` or `LT`) is false. Returns 1 if it did. */
export function expire(
  db: Database,
  key: string,
  expiry: Expiry | undefined,
  condition?: string,
): number {
  if (!db.has(key)) return 0;
  const old = db.data[key]!.expiry;
  if (condition === (old === undefined ? "XX" : "NX")) return 0;
  if (condition === "GT" && !db.isLater(expiry, old)) return 0;
  if (condition === "LT" && !db.isLater(old, expiry)) return 0;
  db.setExpiry(key, expiry);
  return 1;
}

export function rename(db: Database, from: string, to: string): string {
  const value = db.data[from] ?? fail();
  db.delete(from);
  // The copy marks the key as written, even if the value returns to it within one request.
  db.data[to] = { ...value };
  return "OK";
}

/** Returns the partition time of the Unix epoch, which is unknown if partition time may lag. */
function findEpoch({ now }: Database): Interval {
  return now.minMs === -Infinity ? now : { minMs: 0, maxMs: 0 };
}

/** Returns the replies allowed for the time from `origin` to the key's deadline. */
function timeToDeadline(db: Database, key: string, origin: Interval, unitMs: number): Expected {
  const expiry = db.data[key]?.expiry;
  if (expiry === undefined) return db.has(key) ? -1 : -2;
  const min = Math.floor((expiry.minMs - origin.maxMs) / unitMs);
  const max = Math.ceil((expiry.maxMs - origin.minMs) / unitMs);
  return (reply) => isCount(reply) && min <= Number(reply) && Number(reply) <= max;
}

function deleteKeys(db: Database, ...keys: string[]): number {
  return keys.reduce((count, key) => count + db.delete(key), 0);
}

function countKeys(db: Database, ...keys: string[]): number {
  return keys.filter((key) => db.has(key)).length;
}

export const KEY_COMMANDS = [
  command("DEL k|DEL k k", deleteKeys),
  command("UNLINK k k", deleteKeys),
  command("EXISTS k|EXISTS k k", countKeys),
  command("TOUCH k k", countKeys),
  command("TYPE k", (db, key) => db.data[key]?.kind ?? "none"),
  command("RENAME k k", rename),
  command("RENAMENX k k", (db, from, to) => {
    if (db.has(from) && db.has(to)) return 0;
    rename(db, from, to);
    return 1;
  }),
  command("COPY k k|COPY k k REPLACE", (db, from, to, replace) => {
    if (from === to) fail();
    if (!db.has(from) || db.has(to) && replace === undefined) return 0;
    db.data[to] = db.data[from];
    return 1;
  }),
  command(
    "PEXPIRE k ms|PEXPIRE k ms when|PEXPIRE k 0",
    (db, key, ttl, when) =>
      ttl === "0" ? db.delete(key) : expire(db, key, db.expiryAfter(Number(ttl)), when),
  ),
  command(
    "EXPIRE k s|EXPIRE k s when",
    (db, key, ttl, when) => expire(db, key, db.expiryAfter(Number(ttl) * 1000), when),
  ),
  command(
    "PEXPIREAT k atms|PEXPIREAT k atms when",
    (db, key, at, when) => expire(db, key, expiryAt(Number(at)), when),
  ),
  command(
    "EXPIREAT k ats|EXPIREAT k 1",
    (db, key, at) => at === "1" ? db.delete(key) : expire(db, key, expiryAt(Number(at) * 1000)),
  ),
  command("PERSIST k", (db, key) => expire(db, key, undefined, "XX")),
  command("PTTL k", (db, key) => timeToDeadline(db, key, db.now, 1)),
  command("TTL k", (db, key) => timeToDeadline(db, key, db.now, 1000)),
  command("PEXPIRETIME k", (db, key) => timeToDeadline(db, key, findEpoch(db), 1)),
  command("EXPIRETIME k", (db, key) => timeToDeadline(db, key, findEpoch(db), 1000)),
  command("MEMORY USAGE k", (db, key) => db.has(key) ? isCount : null),
  command("OBJECT REFCOUNT k", (db, key) => db.has(key) ? isCount : null),
  command("OBJECT IDLETIME k", (db, key) => db.has(key) ? isCount : null),
  command("OBJECT FREQ k", (db, key) => db.has(key) ? fail() : null),
  command(
    "OBJECT ENCODING k",
    (db, key) => db.has(key) ? (reply) => /^[a-z]+$/.test(`${reply ?? ""}`) : null,
  ),
];
