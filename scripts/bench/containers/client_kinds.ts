// The kinds of clients in the grid of crowds (`grid.ts`). Each sends or receives one value.

import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import { encodeCommand } from "./crowd.ts";

/** The key, channel or database that a crowd uses. */
export const NAME = "crowd";
/** Size of a field of a hash, and of a command of a transaction. */
const FIELD_BYTES = 100;
const COMMAND_BYTES = 4000;
/** The largest value of the kinds that have a limit of their own. */
export const KILOBYTES_MAX: Readonly<Record<string, number>> = {
  "kv-watch": 60,
  "kv-get": 60,
  "calls": 60,
};

export interface Script {
  readonly protocol: "http" | "redis";
  /** Stores the value that the clients read. */
  prepare?(): Promise<unknown>;
  /** The request with which each client starts to listen. */
  readonly greeting?: Uint8Array;
  /** The request that all clients then send at once. */
  readonly request?: Uint8Array;
  /** Sends the value to the clients that listen. */
  broadcast?(): Promise<unknown>;
  /** Size of a response that does not contain the value. Such a client stalls in its request. */
  readonly receiptBytes?: number;
}

type Kind = (value: string, admin: Redis, host: string) => Script;

export function encodeHttp(
  line: string,
  host: string,
  body: Uint8Array = Buffer.alloc(0),
  type = "text/plain",
): Buffer {
  const head = `${line} HTTP/1.1\r\nhost: ${host}\r\ncontent-type: ${type}\r\n` +
    `content-length: ${body.length}\r\n\r\n`;
  return Buffer.concat([Buffer.from(head), body]);
}

/** Encodes a length-delimited field of a protobuf message. */
function encodeField(number: number, ...parts: Uint8Array[]): Buffer<ArrayBuffer> {
  const body = Buffer.concat(parts);
  const head = [number << 3 | 2];
  let { length } = body;
  for (; length > 127; length >>>= 7) head.push(length & 127 | 128);
  return Buffer.concat([Buffer.from([...head, length]), body]);
}

function split(value: string, sizeBytes: number): string[] {
  const length = Math.ceil(value.length / sizeBytes);
  return Array.from({ length }, (_, i) => value.slice(i * sizeBytes, (i + 1) * sizeBytes));
}

/** Returns the kind that gets `path`, or posts a document to it. */
function readOverHttp(path: string, document?: object): Kind {
  return (value, admin, host) => ({
    protocol: "http",
    prepare: () => admin.set(NAME, value),
    request: document === undefined
      ? encodeHttp(`GET ${path}`, host)
      : encodeHttp(`POST ${path}`, host, Buffer.from(JSON.stringify(document)), "application/json"),
  });
}

const KV_KEY = encodeField(1, Buffer.from("\x02k\0"));

export function encodeKvWatch(host: string): Buffer {
  return encodeHttp(`POST /kv/${NAME}/watch`, host, encodeField(1, KV_KEY));
}

const useDenoKv = (action: "watch" | "snapshot_read"): Kind => (value, _, host) => {
  const write = async (text: string) => {
    // The two varint fields say that the value is bytes, and that the mutation is a set.
    const bytes = encodeField(2, encodeField(1, Buffer.from(text)), Buffer.of(16, 3));
    const body = encodeField(2, KV_KEY, bytes, Buffer.of(24, 1));
    const response = await fetch(`http://${host}/kv/${NAME}/atomic_write`, {
      method: "POST",
      body,
    });
    const detail = await response.text();
    if (!response.ok) throw new Error(detail);
  };
  if (action === "snapshot_read") {
    // The range ends after all strings, and has a limit of one.
    const range = encodeField(1, KV_KEY, encodeField(2, Buffer.of(3)), Buffer.of(24, 1));
    const request = encodeHttp(`POST /kv/${NAME}/${action}`, host, range);
    return { protocol: "http", prepare: () => write(value), request };
  }
  return {
    protocol: "http",
    prepare: () => write(""),
    greeting: encodeKvWatch(host),
    broadcast: () => write(value),
  };
};

export const REDIS_KINDS: Readonly<Record<string, Kind>> = {
  "subscribe": (value, admin) => ({
    protocol: "redis",
    greeting: encodeCommand("SUBSCRIBE", NAME),
    broadcast: () => admin.publish(NAME, value),
  }),
  "xread": (value, admin) => ({
    protocol: "redis",
    request: encodeCommand("XREAD", "BLOCK", "0", "STREAMS", NAME, "0"),
    broadcast: () => admin.xadd(NAME, "MAXLEN", 1, "*", "field", value),
  }),
  "get": (value, admin) => ({
    protocol: "redis",
    prepare: () => admin.set(NAME, value),
    request: encodeCommand("GET", NAME),
  }),
  "hgetall": (value, admin) => ({
    protocol: "redis",
    prepare: () => admin.hset(NAME, new Map(split(value, FIELD_BYTES).entries())),
    request: encodeCommand("HGETALL", NAME),
  }),
  "set": (value) => ({
    protocol: "redis",
    request: encodeCommand("SET", NAME, value),
    receiptBytes: 1,
  }),
  "multi": (value) => {
    const sets = split(value, COMMAND_BYTES).map((part) => encodeCommand("SET", NAME, part));
    return {
      protocol: "redis",
      request: Buffer.concat([encodeCommand("MULTI"), ...sets, encodeCommand("EXEC")]),
      receiptBytes: "+OK\r\n".length + sets.length * "+QUEUED\r\n+OK\r\n".length,
    };
  },
};

export const CLIENT_KINDS: Readonly<Record<string, Kind>> = {
  ...REDIS_KINDS,
  "watch": (value, admin, host) => ({
    protocol: "http",
    greeting: encodeHttp(`GET /watch?key=${NAME}`, host),
    broadcast: () => admin.set(NAME, value),
  }),
  "kv-watch": useDenoKv("watch"),
  "kv-get": useDenoKv("snapshot_read"),
  "calls": (value, admin, host) => ({
    ...readOverHttp("/calls", { calls: [["GET", `/key/${NAME}`, 60_000]] })(value, admin, host),
    // A value that the node can compress needs a request of its own.
    prepare: () => admin.set(NAME, randomBytes(value.length)),
  }),
  "txn": readOverHttp("/txn", { then: [{ op: "get", key: NAME }] }),
  "batch": readOverHttp("/batch", { operations: [{ op: "get", key: NAME }] }),
  "download": readOverHttp(`/key/${NAME}`),
  "scan": readOverHttp(`/keys?prefix=${NAME}`),
  "upload": (value, _, host) => ({
    protocol: "http",
    request: encodeHttp(`PUT /key/${NAME}`, host, Buffer.from(value)),
    receiptBytes: 1,
  }),
};
