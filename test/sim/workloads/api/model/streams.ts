// Model of the Redis stream and consumer group commands. It tracks no idle times.

import { command, compareText, isCount, option, toPairs } from "./command.ts";
import {
  type ConsumerGroup,
  type Database,
  type Expected,
  fail,
  type Reply,
  type Stream,
  type Words,
} from "./database.ts";

type Entries = Stream["entries"];

function formatId(id: number): string {
  return id === 0 ? "0-0" : `${id}-1`;
}

function parseId(text: string, { last }: Stream): number {
  return text === "$" ? last : text === "-" ? 0 : text === "+" ? Infinity : parseInt(text);
}

function render(entries: Entries): Reply[] {
  return entries.map(([id, value]) => [formatId(id), ["F", value]]);
}

function applyCount<T>(all: readonly T[], options: Words): T[] {
  return all.slice(0, Number(option(options, "COUNT") ?? Infinity));
}

function update(db: Database, key: string, changes: Partial<Stream>): void {
  db.write("stream", key, { ...db.read("stream", key), ...changes });
}

function readExisting(db: Database, key: string): Stream {
  return db.has(key) ? db.read("stream", key) : fail();
}

function select(db: Database, key: string, from: string, to: string): Entries {
  const stream = db.read("stream", key);
  return stream.entries.filter(([id]) => parseId(from, stream) <= id && id <= parseId(to, stream));
}

/** Keeps the entries that satisfy `isKept` and returns the number of removed entries. */
function retain(db: Database, key: string, isKept: (id: number, fromEnd: number) => boolean) {
  const { entries } = db.read("stream", key);
  const rest = entries.filter(([id], i) => isKept(id, entries.length - i));
  if (db.has(key)) update(db, key, { entries: rest });
  return entries.length - rest.length;
}

function trim(db: Database, key: string, strategy: string, bound: string): number {
  const limit = parseInt(bound);
  return retain(db, key, (id, fromEnd) => strategy === "MAXLEN" ? fromEnd <= limit : id >= limit);
}

/** Picks fields from a flat list of names and values. */
function pickFields(reply: Reply, ...names: string[]): Reply {
  const fields = new Map(toPairs(reply as Words));
  return names.map((name) => fields.get(name)!);
}

export const STREAM_COMMANDS = [
  command(
    "XADD k newid F v|XADD k NOMKSTREAM newid F v|XADD k MAXLEN n newid F v",
    (db, key, ...args) => {
      const { last, entries } = db.read("stream", key);
      if (!db.has(key) && args[0] === "NOMKSTREAM") return null;
      const id = parseInt(args.at(-3)!);
      if (id <= last) fail();
      update(db, key, { last: id, entries: [...entries, [id, args.at(-1)!]] });
      if (args[0] === "MAXLEN") trim(db, key, args[0], args[1]);
      return formatId(id);
    },
  ),
  command("XLEN k", (db, key) => db.read("stream", key).entries.length),
  command(
    "XRANGE k - +|XRANGE k id + COUNT n",
    (db, key, from, to, ...options) => render(applyCount(select(db, key, from, to), options)),
  ),
  command(
    "XREVRANGE k + id COUNT n",
    (db, key, to, from, ...options) =>
      render(applyCount(select(db, key, from, to).toReversed(), options)),
  ),
  command("XDEL k id", (db, key, unwanted) => retain(db, key, (id) => id !== parseInt(unwanted))),
  command("XTRIM k MAXLEN n|XTRIM k MINID id", trim),
  command("XSETID k newid", (db, key, text) => {
    const { last } = readExisting(db, key);
    const id = parseInt(text);
    // Concurrent requests can reorder IDs. The model tracks too little to decide such a request.
    if (id < last && db.choose(2) === 1) fail();
    update(db, key, { last: id });
    return "OK";
  }),
  command("XREAD COUNT n STREAMS k k id id|XREAD BLOCK 50 STREAMS k id", (db, ...args) => {
    const operands = args.slice(args.indexOf("STREAMS") + 1);
    const keys = operands.splice(0, operands.length / 2);
    const found = keys.flatMap((key, i) => {
      const entries = db.read("stream", key).entries.filter(([id]) => id > parseInt(operands[i]));
      return entries.length === 0 ? [] : [[key, render(applyCount(entries, args))]];
    });
    return found.length === 0 ? null : found;
  }),
  command("XINFO STREAM k", (db, key) => {
    const { entries, last, groups } = readExisting(db, key);
    return [entries.length, formatId(last), groups.length];
  }, (reply) => pickFields(reply, "length", "last-generated-id", "groups")),
];

function findGroup(db: Database, key: string, name: string): ConsumerGroup | undefined {
  return db.read("stream", key).groups.find((group) => group.name === name);
}

function readGroup(db: Database, key: string, name: string): ConsumerGroup {
  return findGroup(db, key, name) ?? fail("NOGROUP");
}

/** Like `readGroup`, with the error that `XGROUP` and `XINFO` return for an absent key. */
function readGroupOfExisting(db: Database, key: string, name: string): ConsumerGroup {
  readExisting(db, key);
  return readGroup(db, key, name);
}

function writeGroup(db: Database, key: string, group: ConsumerGroup): void {
  const others = db.read("stream", key).groups.filter(({ name }) => name !== group.name);
  update(db, key, { groups: [...others, group].sort((a, b) => compareText(a.name, b.name)) });
}

function withConsumer(group: ConsumerGroup, consumer: string): ConsumerGroup {
  return { ...group, consumers: [...new Set([...group.consumers, consumer])].sort() };
}

/** Replaces the pending entries `ids` with `added`. */
function withPending(
  group: ConsumerGroup,
  ids: readonly number[],
  added: ConsumerGroup["pending"] = [],
): ConsumerGroup {
  const rest = group.pending.filter(([id]) => !ids.includes(id));
  return { ...group, pending: [...rest, ...added].sort((a, b) => a[0] - b[0]) };
}

function countPending({ pending }: ConsumerGroup, consumer: string): number {
  return pending.filter(([, owner]) => owner === consumer).length;
}

function readAsGroup(db: Database, ...args: string[]): Expected {
  const [, name, consumer] = args;
  const [key, after] = args.slice(-2);
  const group = readGroup(db, key, name);
  const { entries } = db.read("stream", key);
  if (after === ">") {
    const fresh = applyCount(entries.filter(([id]) => id > group.last), args);
    if (fresh.length === 0) {
      // Redis 7.2 creates the consumer here, and Redis 7.0 does not.
      if (db.choose(2) === 1) writeGroup(db, key, withConsumer(group, consumer));
      return null;
    }
    const ids = args.includes("NOACK") ? [] : fresh.map(([id]) => id);
    const next = withPending(group, ids, ids.map((id) => [id, consumer, 1]));
    writeGroup(db, key, { ...withConsumer(next, consumer), last: fresh.at(-1)![0] });
    return [[key, render(fresh)]];
  }
  const values = new Map(entries);
  const own = applyCount(group.pending.filter(([, owner]) => owner === consumer), args);
  const again = own.map(([id, , count]) => [id, consumer, count + Number(values.has(id))] as const);
  const next = withPending(group, own.map(([id]) => id), again);
  writeGroup(db, key, withConsumer(next, consumer));
  return [[key, own.map(([id]) => [formatId(id), values.has(id) ? ["F", values.get(id)!] : null])]];
}

/** Claims the pending entries `ids`, and drops those that are no longer in the stream. */
function claim(db: Database, [key, name, consumer]: Words, ids: readonly number[]) {
  const group = readGroup(db, key, name);
  const values = new Map(db.read("stream", key).entries);
  const pending = group.pending.filter(([id]) => ids.includes(id));
  const kept = pending.filter(([id]) => values.has(id));
  const next = withPending(group, ids, kept.map(([id, , count]) => [id, consumer, count + 1]));
  // Whether a claim of nothing creates the consumer also depends on the version of Redis.
  const createsConsumer = kept.length > 0 || db.choose(2) === 1;
  writeGroup(db, key, createsConsumer ? withConsumer(next, consumer) : next);
  return {
    claimed: render(kept.map(([id]) => [id, values.get(id)!])),
    dropped: pending.filter(([id]) => !values.has(id)).map(([id]) => formatId(id)),
  };
}

export const CONSUMER_GROUP_COMMANDS = [
  command("XGROUP CREATE k g 0 MKSTREAM|XGROUP CREATE k g $", (db, key, name, id, creates) => {
    const stream = creates === undefined ? readExisting(db, key) : db.read("stream", key);
    if (findGroup(db, key, name) !== undefined) fail("BUSYGROUP");
    writeGroup(db, key, { name, last: parseId(id, stream), consumers: [], pending: [] });
    return "OK";
  }),
  command("XGROUP SETID k g id|XGROUP SETID k g 0", (db, key, name, id) => {
    writeGroup(db, key, { ...readGroupOfExisting(db, key, name), last: parseInt(id) });
    return "OK";
  }),
  command("XGROUP DESTROY k g", (db, key, name) => {
    const { groups } = readExisting(db, key);
    const rest = groups.filter((group) => group.name !== name);
    update(db, key, { groups: rest });
    return groups.length - rest.length;
  }),
  command("XGROUP CREATECONSUMER k g c", (db, key, name, consumer) => {
    const group = readGroupOfExisting(db, key, name);
    writeGroup(db, key, withConsumer(group, consumer));
    return Number(!group.consumers.includes(consumer));
  }),
  command("XGROUP DELCONSUMER k g c", (db, key, name, consumer) => {
    const group = readGroupOfExisting(db, key, name);
    writeGroup(db, key, {
      ...group,
      consumers: group.consumers.filter((one) => one !== consumer),
      pending: group.pending.filter(([, owner]) => owner !== consumer),
    });
    return countPending(group, consumer);
  }),
  command(
    "XREADGROUP GROUP g c COUNT n STREAMS k >|XREADGROUP GROUP g c NOACK STREAMS k >|" +
      "XREADGROUP GROUP g c STREAMS k 0",
    readAsGroup,
  ),
  command("XACK k g id id", (db, key, name, ...ids) => {
    const group = findGroup(db, key, name);
    if (group === undefined) return 0;
    const next = withPending(group, ids.map((id) => parseInt(id)));
    writeGroup(db, key, next);
    return group.pending.length - next.pending.length;
  }),
  command("XPENDING k g|XPENDING k g - + 1000", (db, key, name, start) => {
    const group = readGroup(db, key, name);
    const { pending, consumers } = group;
    if (start !== undefined) {
      return pending.map(([id, owner, count]) => [formatId(id), owner, isCount, count]);
    }
    if (pending.length === 0) return [0, null, null, null];
    const counts = consumers.map((consumer) => [consumer, String(countPending(group, consumer))]);
    const bounds = [pending[0], pending.at(-1)!].map(([id]) => formatId(id));
    return [pending.length, ...bounds, counts.filter(([, count]) => count !== "0")];
  }),
  command("XCLAIM k g c 0 id", (db, ...args) => claim(db, args, [parseInt(args[4])]).claimed),
  command("XAUTOCLAIM k g c 0 0", (db, ...args) => {
    const ids = readGroup(db, args[0], args[1]).pending.map(([id]) => id);
    const { claimed, dropped } = claim(db, args, ids);
    return ["0-0", claimed, dropped];
  }),
  command(
    "XINFO GROUPS k",
    (db, key) =>
      readExisting(db, key).groups.map(({ name, consumers, pending, last }) => {
        return [name, consumers.length, pending.length, formatId(last)];
      }),
    (groups) =>
      groups.map((group) => pickFields(group, "name", "consumers", "pending", "last-delivered-id")),
  ),
  command("XINFO CONSUMERS k g", (db, key, name) => {
    const group = readGroupOfExisting(db, key, name);
    return group.consumers.map((consumer) => [consumer, countPending(group, consumer)]);
  }, (consumers) => consumers.map((consumer) => pickFields(consumer, "name", "pending"))),
];
