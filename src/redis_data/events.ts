// The names of Redis's keyspace events, and the form in which an operation carries them to the
// watch history (invariant: events-ride-on-changes). A change that carries none has the default
// events of its result.
//
// The form is a string of bytes. Each is an event's code, or one of these marks:
//
//   0  The events are conditional: `new` precedes them if the change creates its key, and `del`
//      replaces them if it removes the key.
//   1  The following events are of another key: u16 length, key.
//   2  The following events are of the change's own key again.

import type { Key } from "../store/types.ts";
import { kindOf } from "./codec.ts";

const CONDITIONAL = "\0";
const OTHER_KEY = "\x01";
const OWN_KEY = "\x02";
const FIRST_CODE = 3;

/** Each event's class in `notify-keyspace-events`. Its position gives its code, so only append. */
// deno-fmt-ignore
export const EVENT_CLASSES = {
  new: "n", expired: "x", evicted: "e",
  del: "g", expire: "g", persist: "g", rename_from: "g", rename_to: "g", copy_to: "g", restore: "g",
  set: "$", setrange: "$", append: "$", incrby: "$", incrbyfloat: "$", setbit: "$", pfadd: "$",
  lpush: "l", rpush: "l", lpop: "l", rpop: "l", linsert: "l", lset: "l", lrem: "l", ltrim: "l",
  sortstore: "l",
  sadd: "s", srem: "s", spop: "s", sinterstore: "s", sunionstore: "s", sdiffstore: "s",
  hset: "h", hdel: "h", hincrby: "h", hincrbyfloat: "h",
  zadd: "z", zincr: "z", zrem: "z", zpopmin: "z", zpopmax: "z", zremrangebyrank: "z",
  zremrangebyscore: "z", zremrangebylex: "z", zrangestore: "z", zinterstore: "z", zunionstore: "z",
  zdiffstore: "z", geosearchstore: "z", georadiusstore: "z",
  xadd: "t", xtrim: "t", xdel: "t", xsetid: "t", "xgroup-create": "t", "xgroup-setid": "t",
  "xgroup-destroy": "t", "xgroup-createconsumer": "t", "xgroup-delconsumer": "t",
} as const;

export type EventName = keyof typeof EVENT_CLASSES;

export interface KeyEvent {
  readonly key: Key;
  readonly name: EventName;
}

/** What the events of a change depend on. */
export interface ChangeSummary {
  readonly key: Key;
  /** The default event of a removal. */
  readonly removal?: "del" | "expired" | "evicted" | undefined;
  readonly contentType?: string | undefined;
  readonly isCreated?: boolean;
  readonly hasExpiry?: boolean;
  readonly redisEvents?: string | undefined;
}

/** The events of a change that announces nothing. */
export const NO_EVENTS = "";

const NAMES = Object.keys(EVENT_CLASSES) as EventName[];
const CODES = new Map(NAMES.map((name, i) => [name, String.fromCharCode(FIRST_CODE + i)]));

/** The default event of a write, by the type of the new value. */
const WRITE_EVENTS = {
  string: "set",
  list: "rpush",
  set: "sadd",
  hash: "hset",
  zset: "zadd",
  stream: "xadd",
} as const;

/** Encodes the events of an operation whose effect is not known yet. */
export function encodeConditionalEvents(...names: EventName[]): string {
  return CONDITIONAL + names.map((name) => CODES.get(name)).join("");
}

/** Encodes events for the change of `ownKey`. */
export function encodeEvents(ownKey: Key, events: readonly KeyEvent[]): string {
  let encoded = "";
  let current = ownKey;
  for (const { key, name } of events) {
    if (key !== current) {
      const length = String.fromCharCode(key.length >> 8, key.length & 0xff);
      encoded += key === ownKey ? OWN_KEY : OTHER_KEY + length + key;
      current = key;
    }
    encoded += CODES.get(name);
  }
  return encoded;
}

function decodeEvents(ownKey: Key, encoded: string): KeyEvent[] {
  const events: KeyEvent[] = [];
  let key = ownKey;
  for (let at = 0; at < encoded.length; at++) {
    if (encoded[at] === OWN_KEY) key = ownKey;
    else if (encoded[at] === OTHER_KEY) {
      const length = encoded.charCodeAt(at + 1) << 8 | encoded.charCodeAt(at + 2);
      key = encoded.slice(at + 3, at + 3 + length);
      at += 2 + length;
    } else events.push({ key, name: NAMES[encoded.charCodeAt(at) - FIRST_CODE] });
  }
  return events;
}

/** Returns the events that a change announces, in order. */
export function listEvents(change: ChangeSummary): KeyEvent[] {
  const { key, removal, contentType = "", isCreated, hasExpiry, redisEvents } = change;
  if (redisEvents !== undefined && redisEvents[0] !== CONDITIONAL) {
    return decodeEvents(key, redisEvents);
  }
  if (removal !== undefined) return [{ key, name: redisEvents === undefined ? removal : "del" }];
  const events: KeyEvent[] = redisEvents === undefined
    ? [{ key, name: WRITE_EVENTS[kindOf(contentType) ?? "string"] }]
    : decodeEvents(key, redisEvents.slice(1));
  if (redisEvents === undefined && hasExpiry) events.push({ key, name: "expire" });
  if (isCreated && events[0].name !== "new") events.unshift({ key, name: "new" });
  return events;
}
