// Model of the Redis string and bitmap commands.

import { command, option, parseDecimal, parseInteger, toPairs } from "./command.ts";
import { type Database, type Expiry, fail, type Words } from "./database.ts";

export function get(db: Database, key: string): string | null {
  return db.has(key) ? db.read("string", key) : null;
}

/** Overwrites bytes at `offset`, fills any gap with zeros, and returns the new length. */
export function splice(db: Database, key: string, offset: number, text: string): number {
  const old = db.read("string", key);
  const head = old.slice(0, offset).padEnd(offset, "\0");
  db.write("string", key, head + text + old.slice(offset + text.length));
  return db.read("string", key).length;
}

export function append(db: Database, key: string, text: string): number {
  return splice(db, key, db.read("string", key).length, text);
}

/** Returns a fixed deadline, which the generator places long after the run. */
export function expiryAt(timeMs: number): Expiry {
  return { minMs: timeMs, maxMs: timeMs, isNear: false };
}

function parseExpiry(db: Database, options: Words): Expiry | undefined {
  const number = (name: string) => Number(option(options, name));
  if (options.includes("PX")) return db.expiryAfter(number("PX"));
  if (options.includes("EX")) return db.expiryAfter(number("EX") * 1000);
  if (options.includes("PXAT")) return expiryAt(number("PXAT"));
  return options.includes("EXAT") ? expiryAt(number("EXAT") * 1000) : undefined;
}

function set(db: Database, key: string, value: string, ...options: string[]): string | null {
  const old = options.includes("GET") ? get(db, key) : undefined;
  const isSkipped = options.includes(db.has(key) ? "NX" : "XX");
  const expiry = options.includes("KEEPTTL") ? db.data[key]?.expiry : parseExpiry(db, options);
  if (!isSkipped) db.replace("string", key, value, expiry);
  return old !== undefined ? old : isSkipped ? null : "OK";
}

function setMany(db: Database, ...args: string[]): string {
  for (const [key, value] of toPairs(args)) set(db, key, value);
  return "OK";
}

function increment(db: Database, key: string, by: number, parse = parseInteger): number {
  const sum = parse(get(db, key) ?? "0") + by;
  db.write("string", key, String(sum));
  return sum;
}

/** Like `range`, except that an end before the start of the string selects the first byte. */
function substring(text: string, start: string, end: string): string {
  const [from, to] = [Number(start), Number(end)];
  if (from < 0 && to < 0 && from > to) return "";
  const at = (index: number) => Math.max(0, index < 0 ? text.length + index : index);
  return text.slice(at(from), at(to) + 1);
}

function getRange(db: Database, key: string, start: string, end: string): string {
  return substring(db.read("string", key), start, end);
}

function commonSubsequenceLength(a: string, b: string): number {
  const row = new Uint32Array(b.length + 1);
  for (const character of a) {
    for (let j = 1, diagonal = 0; j <= b.length; j++) {
      const above = row[j];
      row[j] = character === b[j - 1] ? diagonal + 1 : Math.max(above, row[j - 1]);
      diagonal = above;
    }
  }
  return row[b.length];
}

export const STRING_COMMANDS = [
  command("GET k", get),
  command(
    "SET k v|SET k n|SET k v NX|SET k v XX|SET k v GET|SET k v XX GET|SET k v PX ms|" +
      "SET k v NX PX ms|SET k v EX s|SET k v PXAT atms|SET k v EXAT ats|SET k v KEEPTTL",
    set,
  ),
  command("SETNX k v", (db, key, value) => Number(set(db, key, value, "NX") !== null)),
  command("SETEX k s v", (db, key, ttl, value) => set(db, key, value, "EX", ttl)),
  command("PSETEX k ms v", (db, key, ttl, value) => set(db, key, value, "PX", ttl)),
  command("GETSET k v", (db, key, value) => set(db, key, value, "GET")),
  command("GETDEL k", (db, key) => {
    const old = get(db, key);
    db.delete(key);
    return old;
  }),
  command("GETEX k|GETEX k PX ms|GETEX k EXAT ats|GETEX k PERSIST", (db, key, ...options) => {
    const old = get(db, key);
    if (options.length > 0) db.setExpiry(key, parseExpiry(db, options));
    return old;
  }),
  command(
    "MGET k k k",
    (db, ...keys) => keys.map((key) => db.data[key]?.kind === "string" ? get(db, key) : null),
  ),
  command("MSET k v k v", setMany),
  command("MSETNX k v k v", (db, ...args) => {
    if (toPairs(args).some(([key]) => db.has(key))) return 0;
    setMany(db, ...args);
    return 1;
  }),
  command("STRLEN k", (db, key) => db.read("string", key).length),
  command("GETRANGE k i i", getRange),
  command("SUBSTR k 0 n", getRange),
  command("APPEND k v", append),
  command("SETRANGE k n v", (db, key, offset, text) => splice(db, key, Number(offset), text)),
  command("INCR k", (db, key) => increment(db, key, 1)),
  command("DECR k", (db, key) => increment(db, key, -1)),
  command("INCRBY k n", (db, key, by) => increment(db, key, Number(by))),
  command("DECRBY k n", (db, key, by) => increment(db, key, -by)),
  command("INCRBYFLOAT k r", (db, key, by) => String(increment(db, key, Number(by), parseDecimal))),
  command("LCS k k LEN", (db, a, b) => {
    if ([a, b].some((key) => db.has(key) && db.data[key]!.kind !== "string")) fail();
    return commonSubsequenceLength(db.read("string", a), db.read("string", b));
  }),
];

function toBits(text: string): string {
  return Array.from(text, (byte) => byte.charCodeAt(0).toString(2).padStart(8, "0")).join("");
}

function getBits(db: Database, key: string, offset: number, width: number): number {
  const bits = toBits(db.read("string", key).slice(0, Math.ceil((offset + width) / 8)));
  return parseInt(bits.slice(offset, offset + width).padEnd(width, "0"), 2);
}

/** Writes an unsigned field, wrapping `value` around, and returns the field's old value. */
function setBits(db: Database, key: string, offset: number, width: number, value: number): number {
  const old = getBits(db, key, offset, width);
  const length = Math.ceil((offset + width) / 8);
  const bits = toBits(db.read("string", key).slice(0, length).padEnd(length, "\0"));
  const field = (value % 2 ** width).toString(2).padStart(width, "0");
  const bytes = (bits.slice(0, offset) + field + bits.slice(offset + width)).match(/.{8}/g)!;
  splice(db, key, 0, String.fromCharCode(...bytes.map((byte) => parseInt(byte, 2))));
  return old;
}

function bitField(db: Database, key: string, ...args: string[]): number[] {
  const replies: number[] = [];
  while (args.length > 0) {
    const [operation, type, at, operand] = args.splice(0, args[0] === "GET" ? 3 : 4);
    const field = [db, key, Number(at), Number(type.slice(1))] as const;
    if (operation === "INCRBY") setBits(...field, getBits(...field) + Number(operand));
    replies.push(operation === "SET" ? setBits(...field, Number(operand)) : getBits(...field));
  }
  return replies;
}

const BIT_OPERATIONS: Readonly<Record<string, (a: number, b: number) => number>> = {
  AND: (a, b) => a & b,
  OR: (a, b) => a | b,
  XOR: (a, b) => a ^ b,
  NOT: (a) => ~a & 0xff,
};

export const BITMAP_COMMANDS = [
  command("SETBIT k o b", (db, key, at, bit) => setBits(db, key, Number(at), 1, Number(bit))),
  command("GETBIT k o", (db, key, at) => getBits(db, key, Number(at), 1)),
  command(
    "BITCOUNT k|BITCOUNT k i i",
    (db, key, start = "0", end = "-1") =>
      toBits(getRange(db, key, start, end)).replaceAll("0", "").length,
  ),
  command("BITPOS k b", (db, key, bit) => {
    const bits = toBits(db.read("string", key));
    return bit === "0" ? (bits + "0").indexOf("0") : bits.indexOf("1");
  }),
  command(
    "BITOP AND k k k|BITOP OR k k k|BITOP XOR k k k|BITOP NOT k k",
    (db, operation, target, ...sources) => {
      const [a, b = ""] = sources.map((key) => db.read("string", key));
      const bytes = Array.from(
        { length: Math.max(a.length, b.length) },
        (_, i) => BIT_OPERATIONS[operation](a.charCodeAt(i) || 0, b.charCodeAt(i) || 0),
      );
      if (bytes.length === 0) db.delete(target);
      else db.replace("string", target, String.fromCharCode(...bytes));
      return bytes.length;
    },
  ),
  command("BITFIELD k SET u5 o n GET u8 o|BITFIELD k INCRBY u3 o n|BITFIELD k GET u4 o", bitField),
  command("BITFIELD_RO k GET u8 o", bitField),
];
