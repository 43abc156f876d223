// Implements `kv import --redis`: copies the keys of a running Redis server with SCAN, preserving
// database numbers and remaining TTLs. It never writes to Redis, and reports the keys that it has
// to skip.

import { bytesFromLatin1, isUtf8, latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { BYTES_TYPE, TEXT_TYPE } from "../../base/content_type.ts";
import { KEY_SIZE_BYTES_MAX, VALUE_SIZE_BYTES_MAX_HARD } from "../../base/limits.ts";
import { type BatchOperation, type Kv, PontoonError } from "../../client/mod.ts";
import { belongsToDatabase, DATABASES, prefixOfDatabase } from "../../redis_data/databases.ts";
import { type ParsedReply, ReplyParser, ServerError } from "../../redis_data/resp/reply_parser.ts";
import { encodePages } from "../../redis_data/pages.ts";
import { parseXinfoStream } from "../../redis_data/stream_import.ts";
import { SortedSet } from "../../redis_data/sorted_set.ts";
import { Stream } from "../../redis_data/stream.ts";
import {
  CONTENT_TYPES,
  decodeStoredCollection,
  encodeCollection,
  type InlineCollection,
  type Kind,
  kindOf,
} from "../../redis_data/codec.ts";
import type { Context } from "../context.ts";
import { errorMessage, EXIT, Exit, toExitCode, usage } from "../exit.ts";
import { formatCount, keyText, tryDecodeUtf8 } from "../format.ts";
import { BulkWriter } from "../bulk_writer.ts";
import { CollectionWriter } from "../collection_writer.ts";
import { Progress } from "../progress.ts";

/** Number of keys read per batch. All their values are in memory together. */
const KEYS_PER_BATCH = 100;
const SCAN_COUNT = "1000";
/** Maximum `MEMORY USAGE` of a collection, because each is read into memory completely. */
const MEMORY_BYTES_MAX = 1024 * 1024 * 1024;
/** Maximum number of skipped keys listed per reason. */
const NAMES_REPORTED_MAX = 10;

/** Minimal Redis client for the source server, with one pipeline in flight at a time. */
class Source implements Disposable {
  readonly #connection: Deno.TcpConn;
  readonly #parser = new ReplyParser();
  readonly #buffer = new Uint8Array(256 * 1024);
  readonly #early: ParsedReply[] = [];
  /** Database number in the address, or undefined to import all databases. */
  readonly database: string | undefined;

  private constructor(connection: Deno.TcpConn, database: string | undefined) {
    this.#connection = connection;
    this.database = database;
  }

  /** Connects and authenticates. Throws `Exit` on failure. */
  static async open(address: string): Promise<Source> {
    const text = address.includes("://") ? address : `redis://${address}`;
    const url = URL.canParse(text) ? new URL(text) : undefined;
    if (url?.protocol !== "redis:" || url.hostname === "") {
      throw usage(
        `--redis must be HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DB: got ${address}`,
      );
    }
    const hostname = url.hostname.replace(/^\[|\]$/g, "");
    const database = url.pathname.slice(1) || undefined;
    let source: Source;
    try {
      const connection = await Deno.connect({ hostname, port: Number(url.port || 6379) });
      source = new Source(connection, database);
    } catch (cause) {
      throw new Exit(EXIT.error, `Cannot reach Redis at ${url.host}: ${errorMessage(cause)}`);
    }
    const [user, password] = [url.username, url.password].map(decodeURIComponent);
    if (password !== "") {
      await source.one(user === "" ? ["AUTH", password] : ["AUTH", user, password]);
    }
    return source;
  }

  /**
   * Pipelines commands and returns their replies in order. Arguments have one character per byte.
   * Throws `Exit` if the connection closes.
   */
  async all(commands: readonly (readonly string[])[]): Promise<ParsedReply[]> {
    const text = commands.map((words) =>
      `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`
    ).join("");
    const bytes = bytesFromLatin1(text);
    for (let sent = 0; sent < bytes.length;) {
      sent += await this.#connection.write(bytes.subarray(sent));
    }
    while (this.#early.length < commands.length) {
      const count = await this.#connection.read(this.#buffer);
      if (count === null) throw new Exit(EXIT.error, "Redis closed the connection");
      this.#early.push(...this.#parser.take(this.#buffer.subarray(0, count)));
    }
    return this.#early.splice(0, commands.length);
  }

  /** Runs one command and returns its reply. Throws `Exit` on an error reply. */
  async one(words: readonly string[]): Promise<ParsedReply> {
    const [reply] = await this.all([words]);
    if (!(reply instanceof ServerError)) return reply;
    throw new Exit(EXIT.error, `Redis rejected ${words[0]}: ${reply.message}`);
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }
}

export interface RedisImportOptions {
  readonly redis: string;
  readonly match?: string;
  readonly ifAbsent?: boolean;
}

/** A source database and its destination. */
interface Part {
  /** Database to select in Redis, or undefined if it is already selected. */
  readonly from: string | undefined;
  /** Database number in the cluster. */
  readonly to: number;
  readonly keys: number;
}

export async function importFromRedis(
  context: Context,
  options: RedisImportOptions,
): Promise<void> {
  using source = await Source.open(options.redis);
  const kv = await context.kv();
  const run = new RedisImport(context, kv, source, options.ifAbsent ?? false);
  const parts = await planDatabases(source, run);
  const total = parts.reduce((sum, { keys }) => sum + keys, 0);
  const progress = new Progress(context.io.err, "imported", total);
  const pattern = options.match === undefined ? [] : ["MATCH", latin1(options.match)];
  for (const { from, to } of parts) {
    if (from !== undefined) await source.one(["SELECT", from]);
    let cursor = "0";
    do {
      const page = await source.one(["SCAN", cursor, ...pattern, "COUNT", SCAN_COUNT]);
      const [next, keys] = page as [string, string[]];
      for (let at = 0; at < keys.length; at += KEYS_PER_BATCH) {
        await run.take(to, keys.slice(at, at + KEYS_PER_BATCH));
        progress.update(run.count);
      }
      cursor = next;
    } while (cursor !== "0" && !context.interrupted.aborted);
  }
  await run.flush();
  progress.update(run.count);
  progress.finish();
  run.report();
}

/**
 * Plans the copy. A database in the address maps to database 0; otherwise all keep their numbers.
 */
async function planDatabases(source: Source, run: RedisImport): Promise<Part[]> {
  if (source.database !== undefined) {
    await source.one(["SELECT", source.database]);
    return [{ from: undefined, to: 0, keys: Number(await source.one(["DBSIZE"])) }];
  }
  const [info] = await source.all([["INFO"]]);
  const told = typeof info === "string" ? info : "";
  // A Redis Cluster node has only some keys. A Pontoon node reports cluster mode but serves all.
  if (/^cluster_enabled:1/m.test(told) && !/^pontoon_version:/m.test(told)) {
    run.note(
      "This Redis is one node of a cluster: only its own keys are copied. Import from each master",
    );
  }
  const databases = Array.from(told.matchAll(/^db(\d+):keys=(\d+)/gm), ([, number, keys]) => ({
    from: number,
    to: Number(number),
    keys: Number(keys),
  }));
  for (const { from, keys } of databases.filter(({ to }) => to >= DATABASES)) {
    run.note(
      `Skipping the ${keys} keys of database ${from}: only databases 0 to ${
        DATABASES - 1
      } are supported`,
    );
  }
  if (databases.length > 0) return databases.filter(({ to }) => to < DATABASES);
  return [{ from: undefined, to: 0, keys: Number(await source.one(["DBSIZE"])) }];
}

function latin1(text: string): string {
  return Array.from(utf8Bytes(text), (byte) => String.fromCharCode(byte)).join("");
}

/** For each collection type, the command that reads all of it and the parser of the reply. */
const STRUCTURES: Readonly<
  Record<Kind, { request(key: string): string[]; structure(reply: string[]): InlineCollection }>
> = {
  hash: {
    request: (key) => ["HGETALL", key],
    structure: (texts) => new Map(toPairs(texts)),
  },
  list: { request: (key) => ["LRANGE", key, "0", "-1"], structure: (texts) => texts },
  set: { request: (key) => ["SMEMBERS", key], structure: (texts) => new Set(texts) },
  zset: {
    request: (key) => ["ZRANGE", key, "0", "-1", "WITHSCORES"],
    structure: (texts) =>
      new SortedSet(
        toPairs(texts).map(([member, score]) => ({ member, score: parseScore(score) })),
      ),
  },
  stream: {
    request: (key) => ["XINFO", "STREAM", key, "FULL", "COUNT", "0"],
    structure: parseXinfoStream,
  },
};

function toPairs(texts: readonly string[]): [string, string][] {
  const pairs: [string, string][] = [];
  for (let i = 0; i < texts.length; i += 2) pairs.push([texts[i], texts[i + 1]]);
  return pairs;
}

function parseScore(text: string): number {
  return text === "inf" ? Infinity : text === "-inf" ? -Infinity : Number(text);
}

/** A Redis key with its value in Pontoon's encoding. */
interface Found {
  readonly key: string;
  readonly value: Uint8Array<ArrayBuffer>;
  readonly contentType: string;
  readonly ttlMs: number;
  /** The parsed collection, set instead of `value` if it exceeds the hard value size limit. */
  readonly structure?: InlineCollection;
}

interface PutOperation extends Extract<BatchOperation, { readonly op: "put" }> {
  readonly key: Uint8Array<ArrayBuffer>;
  readonly value: Uint8Array<ArrayBuffer>;
  readonly contentType: string;
}

/** Decodes the collection in a put. Returns undefined for a string. */
function decodeCollection({ value, contentType }: PutOperation): InlineCollection | undefined {
  const kind = kindOf(contentType);
  return kind && decodeStoredCollection(kind, latin1FromBytes(value));
}

/** Reasons for skipping keys, worded to follow "N keys". */
const REASONS = {
  form: "have an unsupported type",
  size: "exceed the size limit for a string or member",
  name:
    `have names that are empty, longer than ${KEY_SIZE_BYTES_MAX} bytes, or reserved for other databases`,
} as const;

class RedisImport {
  readonly #context: Context;
  readonly #kv: Kv;
  readonly #source: Source;
  readonly #ifAbsent: boolean;
  readonly #filler: BulkWriter;
  /** Number of large collections written in parts. */
  #longCount = 0;
  #longPresent = 0;
  /** Count and first names of the skipped keys, by reason. */
  readonly #leftOut = {
    form: { count: 0, names: [] as string[] },
    size: { count: 0, names: [] as string[] },
    name: { count: 0, names: [] as string[] },
  };

  constructor(context: Context, kv: Kv, source: Source, ifAbsent: boolean) {
    this.#context = context;
    this.#kv = kv;
    this.#source = source;
    this.#ifAbsent = ifAbsent;
    this.#filler = new BulkWriter(kv, context);
  }

  get count(): number {
    return this.#longCount + this.#filler.made;
  }

  note(text: string): void {
    this.#context.note(text);
  }

  #leaveOut(why: keyof typeof REASONS, key: string): void {
    const { names } = this.#leftOut[why];
    this.#leftOut[why].count++;
    const bytes = bytesFromLatin1(key);
    if (names.length < NAMES_REPORTED_MAX) names.push(keyText(tryDecodeUtf8(bytes) ?? bytes));
  }

  /**
   * Reads the keys and queues their current values. Throws `Exit` for the first key that failed.
   */
  async take(database: number, keys: readonly string[]): Promise<void> {
    const prefix = prefixOfDatabase(database);
    const fit = keys.filter((key) => {
      const isFit = key !== "" && prefix.length + key.length <= KEY_SIZE_BYTES_MAX &&
        belongsToDatabase(database, prefix + key);
      if (!isFit) this.#leaveOut("name", prefix + key);
      return isFit;
    });
    for (const one of await this.#read(prefix, fit)) {
      const operation = this.#put(prefix, one);
      if (one.structure !== undefined) {
        await this.#putLong(operation, one.structure);
        continue;
      }
      this.#filler.add(operation, one.key.length + one.value.length);
    }
    if (this.#filler.isFull) await this.flush();
  }

  /** Writes the queued keys. Throws `Exit` for the first key that failed. */
  async flush(): Promise<void> {
    const refused: PutOperation[] = [];
    const isTooLarge = (operation: BatchOperation, { code }: PontoonError) => {
      return code === "value-too-large" && refused.push(operation as PutOperation) > 0;
    };
    await this.#filler.flush(isTooLarge);
    // An oversized value can get its whole request rejected, so retry each value individually.
    for (const operation of refused.splice(0)) {
      this.#filler.add(operation, 0);
      await this.#filler.flush(isTooLarge);
    }
    for (const operation of refused) await this.#putLong(operation, decodeCollection(operation));
  }

  /**
   * Writes a collection in parts. Skips an oversized string, or a collection with such a member.
   */
  async #putLong(
    { key, contentType, ttlMs }: PutOperation,
    structure: InlineCollection | undefined,
  ): Promise<void> {
    const kind = kindOf(contentType);
    const name = latin1FromBytes(key);
    if (structure === undefined || kind === undefined) {
      return this.#leaveOut("size", name);
    }
    const writer = new CollectionWriter(this.#kv, this.#context);
    let part = 0;
    try {
      for (const document of encodePages(kind, structure)) {
        const items = bytesFromLatin1(document);
        const one = { key, items, contentType, ttlMs, part: ++part, more: true };
        if (await writer.add(one, this.#ifAbsent)) continue;
        this.#longPresent++;
        return;
      }
      this.#longCount++;
    } catch (cause) {
      if (!(cause instanceof PontoonError && cause.code === "value-too-large")) {
        throw new Exit(
          toExitCode(cause),
          `${keyText(tryDecodeUtf8(key) ?? key)}: ${errorMessage(cause)}`,
        );
      }
      await writer.end();
      this.#leaveOut("size", name);
    }
  }

  /** Reads the keys. Omits deleted keys, and records unsupported or oversized keys as skipped. */
  async #read(prefix: string, keys: readonly string[]): Promise<Found[]> {
    const source = this.#source;
    const asked = await source.all(keys.flatMap((key) => [["STRLEN", key], ["PTTL", key]]));
    const strings: { key: string; ttlMs: number }[] = [];
    const structures: { key: string; ttlMs: number }[] = [];
    keys.forEach((key, i) => {
      const [length, ttl] = asked.slice(2 * i, 2 * i + 2);
      const one = { key, ttlMs: Number(ttl) };
      if (length instanceof ServerError) structures.push(one);
      else if (Number(length) > VALUE_SIZE_BYTES_MAX_HARD) this.#leaveOut("size", prefix + key);
      else strings.push(one);
    });
    const found: Found[] = [];
    const values = await source.all(strings.map(({ key }) => ["GET", key]));
    strings.forEach((one, i) => {
      const value = values[i];
      if (value instanceof ServerError) structures.push(one);
      else if (typeof value === "string") found.push({ ...one, ...asString(value) });
    });
    const types = await source.all(
      structures.flatMap(({ key }) => [["TYPE", key], ["MEMORY", "USAGE", key]]),
    );
    for (const [i, one] of structures.entries()) {
      const [kind, memoryBytes] = [String(types[2 * i]), types[2 * i + 1]];
      if (kind === "none") continue;
      if (typeof memoryBytes === "number" && memoryBytes > MEMORY_BYTES_MAX) {
        this.#leaveOut("size", prefix + one.key);
        continue;
      }
      const reply = kind in STRUCTURES
        ? (await source.all([STRUCTURES[kind as Kind].request(one.key)]))[0]
        : undefined;
      // The key has a module type, or its type has changed since `TYPE`.
      if (!Array.isArray(reply)) this.#leaveOut("form", prefix + one.key);
      else found.push({ ...one, ...asStructure(kind as Kind, reply as string[]) });
    }
    return found;
  }

  #put(prefix: string, { key, value, contentType, ttlMs }: Found): PutOperation {
    return {
      op: "put",
      key: bytesFromLatin1(prefix + key),
      value,
      contentType,
      ttlMs: ttlMs >= 0 ? ttlMs : undefined,
      ifRevision: this.#ifAbsent ? 0 : undefined,
    };
  }

  report(): void {
    const present = this.#longPresent + this.#filler.skipped;
    if (present > 0) {
      this.note(`${present} keys already existed and were skipped`);
    }
    for (const [why, { count, names }] of Object.entries(this.#leftOut)) {
      if (count === 0) continue;
      const more = count > names.length ? ` and ${formatCount(count - names.length)} more` : "";
      const reason = REASONS[why as keyof typeof REASONS];
      this.note(
        `${formatCount(count)} keys ${reason}, and were skipped: ${names.join(", ")}${more}`,
      );
    }
  }
}

function asString(text: string): Pick<Found, "value" | "contentType"> {
  const value = bytesFromLatin1(text);
  const contentType = isUtf8(value) ? TEXT_TYPE : BYTES_TYPE;
  return { value, contentType };
}

function asStructure(
  kind: Kind,
  reply: string[],
): Pick<Found, "value" | "contentType" | "structure"> {
  const structure = STRUCTURES[kind].structure(reply);
  const contentType = CONTENT_TYPES[kind];
  const texts = structure instanceof Stream
    ? structure.entries.slice().values().flatMap(({ values }) => values)
    : reply.values();
  const length = texts.reduce((sum, text) => sum + text.length, 0);
  return length > VALUE_SIZE_BYTES_MAX_HARD
    ? { value: new Uint8Array(), contentType, structure }
    : { value: bytesFromLatin1(encodeCollection(structure)), contentType };
}
