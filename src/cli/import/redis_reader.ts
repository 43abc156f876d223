// Reads keys from a live Redis with optimistic validation. A first pass finds each key's type and
// size. A second pass reads the value and the TTL in one MULTI, which many keys share. A key whose
// type has changed in between fails with WRONGTYPE, and is read again.

import { bytesFromLatin1, isAscii, isUtf8 } from "../../base/bytes.ts";
import { BYTES_TYPE, TEXT_TYPE } from "../../base/content_type.ts";
import {
  IMPORT_ATTEMPTS_MAX,
  IMPORT_FIELDS_PER_COMMAND,
  IMPORT_KEYS_PER_MULTI,
  IMPORT_MEMORY_BYTES_MAX,
  IMPORT_PIPELINE_SIZE_BYTES,
  IMPORT_UNKNOWN_SIZE_BYTES,
  REDIS_DOCUMENT_SIZE_BYTES_MAX,
  VALUE_SIZE_BYTES_MAX_HARD,
} from "../../base/limits.ts";
import {
  CONTENT_TYPES,
  encodeCollection,
  type InlineCollection,
  type Kind,
} from "../../redis_data/codec.ts";
import { type ParsedReply, ServerError } from "../../redis_data/resp/reply_parser.ts";
import { SortedSet } from "../../redis_data/sorted_set.ts";
import { Stream } from "../../redis_data/stream.ts";
import { parseXinfoStream, tracksProducers } from "../../redis_data/stream_import.ts";
import type { RedisConnection } from "./redis_connection.ts";

/** Ways in which a key is not copied faithfully, worded to follow "N keys". */
export const LOSSES = {
  type: "have an unsupported type, and were skipped",
  size: "exceed the size limit for a string or member, and were skipped",
  changing: "kept changing while they were read, and were skipped",
  fieldExpiry: "have hash fields with an expiry, which is unsupported: the fields were copied " +
    "and will not expire",
} as const;

/** A Redis key with its value in Pontoon's encoding. */
export interface RedisValue {
  readonly key: string;
  /** The value, one character per byte. */
  readonly value: string;
  readonly contentType: string;
  readonly ttlMs: number | undefined;
  /** The parsed collection, set instead of `value` if it is too large for one document. */
  readonly collection?: InlineCollection;
  /** The way in which the copy cannot be used like the original, worded to follow "N keys". */
  readonly caveat?: string;
}

/**
 * Factor by which a collection may exceed a node's document size and still be written as one
 * document. Documents are written in batches, and the first change converts them.
 */
const DOCUMENT_SIZE_FACTOR = 4;

/** A key and its type in the first pass. */
interface TypedKey {
  readonly key: string;
  readonly type: Kind | "string";
}

/** A key's state in the second pass. */
interface KeyRead extends TypedKey {
  readonly reply: ParsedReply;
  readonly ttlMs: number | undefined;
}

/** The replies about one key in the second pass. */
interface KeyReplies {
  readonly reply: ParsedReply;
  readonly ttl: ParsedReply;
  readonly error: ServerError | undefined;
  /** Whether the TTL belongs to the value. */
  readonly isSteady: boolean;
}

/** Reply of PTTL for a key that does not exist. */
const ABSENT_TTL = -2;

function isError(reply: ParsedReply): reply is ServerError {
  return reply instanceof ServerError;
}

/** Combines the replies that one MULTI has returned for a key. */
function toKeyReplies(reply: ParsedReply, ttl: ParsedReply): KeyReplies {
  return { reply, ttl, error: [reply, ttl].find(isError), isSteady: true };
}

function toReadCommand({ key, type }: TypedKey): string[] {
  return type === "string" ? ["GET", key] : COLLECTION_READERS[type].request(key);
}

/** Receives a key that is not copied faithfully, and the reason. */
export type ReportLoss = (reason: string, key: string) => void;

export class RedisReader {
  readonly #server: RedisConnection;
  /** Whether the server runs MULTI. If not, the TTL is compared before and after the value. */
  isAtomic: boolean;
  /** False once the server has rejected a MULTI of several keys, as a cluster does. */
  #sharesMulti = true;
  /** False once the server has rejected `HPTTL` as unknown, as versions before 7.4 do. */
  #hasFieldExpiry = true;

  private constructor(server: RedisConnection, isAtomic: boolean) {
    this.#server = server;
    this.isAtomic = isAtomic;
  }

  static async open(server: RedisConnection): Promise<RedisReader> {
    let isAtomic = !(await server.attempt("MULTI") instanceof ServerError);
    if (isAtomic && await server.attempt("EXEC") instanceof ServerError) {
      // Redis has usually discarded the transaction, but not if the command is unknown.
      await server.attempt("DISCARD");
      isAtomic = false;
    }
    return new RedisReader(server, isAtomic);
  }

  /** Yields the keys of the selected database that still exist, in groups of bounded size. */
  async *read(keys: readonly string[], report: ReportLoss): AsyncGenerator<RedisValue[]> {
    for (let attempt = 1; keys.length > 0; attempt++) {
      const isLast = attempt === IMPORT_ATTEMPTS_MAX;
      const changed: string[] = [];
      for (const group of await this.#planReads(keys, report)) {
        const reads = await this.#readValues(group, report, changed);
        const expiries = await this.#readFieldExpiries(reads, report);
        const values: RedisValue[] = [];
        for (const { key, type, reply, ttlMs } of reads) {
          const fieldTtls = expiries.get(key) ?? [];
          if (fieldTtls.some((ttl) => ttl >= 0)) report(LOSSES.fieldExpiry, key);
          else if (fieldTtls.includes(-2) && !isLast) {
            // A field has vanished since the read, perhaps because it expired.
            changed.push(key);
            continue;
          }
          const { value, contentType, collection } = type === "string"
            ? asString(reply as string)
            : asCollection(type, reply as string[]);
          const caveat = findCaveat(type, reply);
          values.push({ key, ttlMs, value, contentType, collection, caveat });
        }
        yield values;
      }
      if (isLast) return changed.forEach((key) => report(LOSSES.changing, key));
      keys = changed;
    }
  }

  /** Runs the first pass, and divides the readable keys into groups of bounded size. */
  async #planReads(keys: readonly string[], report: ReportLoss): Promise<TypedKey[][]> {
    const types = await this.#server.pipeline(keys.map((key) => ["TYPE", key]));
    const typed = keys.flatMap((key, i): TypedKey[] => {
      const type = types[i];
      if (type === "string" || Object.hasOwn(COLLECTION_READERS, String(type))) {
        return [{ key, type: type as TypedKey["type"] }];
      }
      if (type instanceof ServerError) report(describeError(type), key);
      else if (type !== "none") report(LOSSES.type, key);
      return [];
    });
    const sizes = await this.#server.pipeline(
      typed.map(({ key, type }) => type === "string" ? ["STRLEN", key] : ["MEMORY", "USAGE", key]),
    );
    const groups: TypedKey[][] = [];
    let groupBytes = Infinity;
    for (const [i, typedKey] of typed.entries()) {
      const sizeBytes = sizes[i] instanceof ServerError
        ? IMPORT_UNKNOWN_SIZE_BYTES
        : Number(sizes[i]);
      const sizeBytesMax = typedKey.type === "string"
        ? VALUE_SIZE_BYTES_MAX_HARD
        : IMPORT_MEMORY_BYTES_MAX;
      if (sizeBytes > sizeBytesMax && !(sizes[i] instanceof ServerError)) {
        // Reach: IMPORT_MEMORY_BYTES_MAX
        report(LOSSES.size, typedKey.key);
        continue;
      }
      if ((groupBytes += sizeBytes) > IMPORT_PIPELINE_SIZE_BYTES) {
        groups.push([]);
        groupBytes = sizeBytes;
      }
      // Reach: IMPORT_UNKNOWN_SIZE_BYTES
      groups.at(-1)!.push(typedKey);
    }
    return groups;
  }

  /** Runs the second pass. Omits deleted keys, and adds those to read again to `changed`. */
  async #readValues(
    group: readonly TypedKey[],
    report: ReportLoss,
    changed: string[],
  ): Promise<KeyRead[]> {
    const reads: KeyRead[] = [];
    const shared = this.isAtomic && this.#sharesMulti ? await this.#readShared(group) : [];
    const alone = group.filter((_, i) => shared[i] === undefined);
    const separate = (await this.#readSeparately(alone)).values();
    for (const [i, { key, type }] of group.entries()) {
      const { reply, ttl, error, isSteady } = shared[i] ?? separate.next().value!;
      if (ttl === ABSENT_TTL) continue;
      const isEmpty = reply === null || (Array.isArray(reply) && reply.length === 0);
      if (error !== undefined && !error.message.startsWith("WRONGTYPE")) {
        report(describeError(error), key);
      } else if (error !== undefined || isEmpty || !isSteady) changed.push(key);
      else reads.push({ key, type, reply, ttlMs: ttl === -1 ? undefined : Number(ttl) });
    }
    return reads;
  }

  /**
   * Reads many keys in each MULTI. A key has no result if its transaction has failed, or if it seems
   * absent, because a proxy may have sent the transaction to another key's shard.
   */
  async #readShared(group: readonly TypedKey[]): Promise<(KeyReplies | undefined)[]> {
    const commands: string[][] = [];
    /** The position of each EXEC in `commands`, and the position of its first key in `group`. */
    const ends: [exec: number, first: number][] = [];
    for (let first = 0; first < group.length; first += IMPORT_KEYS_PER_MULTI) {
      commands.push(["MULTI"]);
      for (const one of group.slice(first, first + IMPORT_KEYS_PER_MULTI)) {
        commands.push(toReadCommand(one), ["PTTL", one.key]);
      }
      ends.push([commands.push(["EXEC"]) - 1, first]);
    }
    const all = await this.#server.pipeline(commands);
    const results = new Array<KeyReplies | undefined>(group.length);
    for (const [exec, first] of ends) {
      const replies = all[exec];
      if (!Array.isArray(replies)) {
        this.#sharesMulti = false;
        continue;
      }
      for (let i = 0; i < replies.length; i += 2) {
        const read = toKeyReplies(replies[i], replies[i + 1]);
        if (read.ttl !== ABSENT_TTL) results[first + i / 2] = read;
      }
    }
    return results;
  }

  /** Reads each key in a MULTI of its own, or else between two reads of its TTL. */
  async #readSeparately(group: readonly TypedKey[]): Promise<KeyReplies[]> {
    if (group.length === 0) return [];
    const all = await this.#server.pipeline(group.flatMap((one) => {
      const reads = [toReadCommand(one), ["PTTL", one.key]];
      return this.isAtomic ? [["MULTI"], ...reads, ["EXEC"]] : [["PTTL", one.key], ...reads];
    }));
    // At `maxmemory`, Redis 7.0 serves reads but queues no command.
    if (this.isAtomic && all.some((reply) => isError(reply) && /\bOOM /.test(reply.message))) {
      this.isAtomic = false;
      return await this.#readSeparately(group);
    }
    const count = all.length / group.length;
    return group.map((_, i) => {
      const own = all.slice(i * count, (i + 1) * count);
      const [ttlBefore, reply, ttl, executed] = own;
      if (Array.isArray(executed)) return toKeyReplies(executed[0], executed[1]);
      const isSteady = Number(ttl) < 0 ? ttlBefore === ttl : Number(ttlBefore) >= Number(ttl);
      return { reply, ttl, error: own.find(isError), isSteady };
    });
  }

  /** Returns the field TTLs of each hash, other than -1 for a field that does not expire. */
  async #readFieldExpiries(
    reads: readonly KeyRead[],
    report: ReportLoss,
  ): Promise<Map<string, number[]>> {
    const ttls = new Map<string, number[]>();
    const commands: string[][] = [];
    for (const { key, type, reply } of this.#hasFieldExpiry ? reads : []) {
      if (type !== "hash") continue;
      const fields = (reply as string[]).filter((_, i) => i % 2 === 0);
      for (let at = 0; at < fields.length; at += IMPORT_FIELDS_PER_COMMAND) {
        const some = fields.slice(at, at + IMPORT_FIELDS_PER_COMMAND);
        commands.push(["HPTTL", key, "FIELDS", String(some.length), ...some]);
      }
    }
    for (const [i, reply] of (await this.#server.pipeline(commands)).entries()) {
      const key = commands[i][1];
      const isFirst = !ttls.has(key);
      if (isFirst) ttls.set(key, []);
      if (Array.isArray(reply)) ttls.get(key)!.push(...reply.map(Number).filter((t) => t !== -1));
      else if (/unknown command|unsupported|not supported/i.test(String(reply))) {
        this.#hasFieldExpiry = false;
      } else if (isFirst && !String(reply).includes("WRONGTYPE")) {
        report("are hashes whose field expiry could not be checked, because HPTTL failed", key);
      }
    }
    return ttls;
  }
}

function findCaveat(type: TypedKey["type"], reply: ParsedReply): string | undefined {
  if (type === "stream" && tracksProducers(reply)) {
    return "are streams with idempotent producers, whose message IDs were not copied";
  }
  return undefined;
}

/** Words an error reply as a loss. Only its code is used, because the rest differs by key. */
function describeError({ message }: ServerError): string {
  const code = message.split(" ")[0];
  const cause = code === "NOPERM"
    ? "may not be read by this Redis user"
    : code === "MOVED" || code === "ASK"
    ? "are on another node of the Redis cluster"
    : "could not be read from Redis";
  return `${cause} (${code}), and were skipped`;
}

/** For each collection type, the command that reads all of it and the parser of the reply. */
const COLLECTION_READERS: Readonly<
  Record<Kind, { request(key: string): string[]; collection(reply: string[]): InlineCollection }>
> = {
  hash: {
    request: (key) => ["HGETALL", key],
    collection: (texts) => new Map(toPairs(texts)),
  },
  list: { request: (key) => ["LRANGE", key, "0", "-1"], collection: (texts) => texts },
  set: { request: (key) => ["SMEMBERS", key], collection: (texts) => new Set(texts) },
  zset: {
    request: (key) => ["ZRANGE", key, "0", "-1", "WITHSCORES"],
    collection: (texts) =>
      new SortedSet(
        toPairs(texts).map(([member, score]) => ({ member, score: parseScore(score) })),
      ),
  },
  stream: {
    request: (key) => ["XINFO", "STREAM", key, "FULL", "COUNT", "0"],
    collection: parseXinfoStream,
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

type EncodedValue = Pick<RedisValue, "value" | "contentType" | "collection">;

function asString(value: string): EncodedValue {
  const isText = isAscii(value) || isUtf8(bytesFromLatin1(value));
  return { value, contentType: isText ? TEXT_TYPE : BYTES_TYPE };
}

function asCollection(
  kind: Kind,
  reply: string[],
): EncodedValue {
  const collection = COLLECTION_READERS[kind].collection(reply);
  const contentType = CONTENT_TYPES[kind];
  const texts = collection instanceof Stream
    ? collection.entries.slice().values().flatMap(({ values }) => values)
    : reply.values();
  const length = texts.reduce((sum, text) => sum + text.length, 0);
  const lengthMax = DOCUMENT_SIZE_FACTOR * REDIS_DOCUMENT_SIZE_BYTES_MAX;
  const document = length > lengthMax ? undefined : encodeCollection(collection);
  return document === undefined || document.length > lengthMax
    ? { value: "", contentType, collection }
    : { value: document, contentType };
}
