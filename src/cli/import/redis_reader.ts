// Reads keys from a live Redis with optimistic validation. A first pass finds each key's type and
// size. A second pass reads the type again, with the value and the TTL, in one MULTI. A key whose
// type has changed in between is read again.

import { bytesFromLatin1, isUtf8 } from "../../base/bytes.ts";
import { BYTES_TYPE, TEXT_TYPE } from "../../base/content_type.ts";
import {
  IMPORT_ATTEMPTS_MAX,
  IMPORT_FIELDS_PER_COMMAND,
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
  readonly value: Uint8Array<ArrayBuffer>;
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

/** Receives a key that is not copied faithfully, and the reason. */
export type ReportLoss = (reason: string, key: string) => void;

export class RedisReader {
  readonly #server: RedisConnection;
  /** Whether the server runs MULTI. If not, the TTL is compared before and after the value. */
  isAtomic: boolean;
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

  /** Yields the keys of the selected database that still exist. */
  async *read(keys: readonly string[], report: ReportLoss): AsyncGenerator<RedisValue> {
    for (let attempt = 1; keys.length > 0; attempt++) {
      const isLast = attempt === IMPORT_ATTEMPTS_MAX;
      const changed: string[] = [];
      for (const group of await this.#planReads(keys, report)) {
        const reads = await this.#readValues(group, report, changed);
        const expiries = await this.#readFieldExpiries(reads, report);
        for (const { key, type, reply, ttlMs } of reads) {
          const fieldTtls = expiries.get(key) ?? [];
          if (fieldTtls.some((ttl) => ttl >= 0)) report(LOSSES.fieldExpiry, key);
          else if (fieldTtls.includes(-2) && !isLast) {
            // A field has vanished since the read, perhaps because it expired.
            changed.push(key);
            continue;
          }
          const value = type === "string"
            ? asString(reply as string)
            : asCollection(type, reply as string[]);
          yield { key, ttlMs, ...value, caveat: findCaveat(type, reply) };
        }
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
    const commands = group.map(({ key, type }) => {
      const read = type === "string" ? ["GET", key] : COLLECTION_READERS[type].request(key);
      const reads = [["TYPE", key], ["PTTL", key], read, ["PTTL", key]];
      return this.isAtomic ? [["MULTI"], ...reads, ["EXEC"]] : reads;
    });
    const all = await this.#server.pipeline(commands.flat());
    // At `maxmemory`, Redis 7.0 serves reads but queues no command.
    if (
      this.isAtomic &&
      all.some((reply) => reply instanceof ServerError && /\bOOM /.test(reply.message))
    ) {
      this.isAtomic = false;
      return await this.#readValues(group, report, changed);
    }
    return group.flatMap(({ key, type }, i): KeyRead[] => {
      const own = all.slice(i * commands[i].length, (i + 1) * commands[i].length);
      const executed = this.isAtomic ? own.at(-1) : undefined;
      const replies: ParsedReply[] = Array.isArray(executed) ? executed : own;
      const [typeNow, ttlBefore, reply, ttl] = replies;
      const error = replies.find((reply) => reply instanceof ServerError);
      if (typeNow === "none" || ttl === -2) return [];
      if (error !== undefined && !error.message.startsWith("WRONGTYPE")) {
        report(describeError(error), key);
        return [];
      }
      const isEmpty = reply === null || (Array.isArray(reply) && reply.length === 0);
      const isSameTtl = Number(ttl) < 0 ? ttlBefore === ttl : Number(ttlBefore) >= Number(ttl);
      if (typeNow !== type || error !== undefined || isEmpty || !(this.isAtomic || isSameTtl)) {
        changed.push(key);
        return [];
      }
      return [{ key, type, reply, ttlMs: ttl === -1 ? undefined : Number(ttl) }];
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

function asString(text: string): Pick<RedisValue, "value" | "contentType"> {
  const value = bytesFromLatin1(text);
  const contentType = isUtf8(value) ? TEXT_TYPE : BYTES_TYPE;
  return { value, contentType };
}

function asCollection(
  kind: Kind,
  reply: string[],
): Pick<RedisValue, "value" | "contentType" | "collection"> {
  const collection = COLLECTION_READERS[kind].collection(reply);
  const contentType = CONTENT_TYPES[kind];
  const texts = collection instanceof Stream
    ? collection.entries.slice().values().flatMap(({ values }) => values)
    : reply.values();
  const length = texts.reduce((sum, text) => sum + text.length, 0);
  const lengthMax = DOCUMENT_SIZE_FACTOR * REDIS_DOCUMENT_SIZE_BYTES_MAX;
  const document = length > lengthMax ? undefined : encodeCollection(collection);
  return document === undefined || document.length > lengthMax
    ? { value: new Uint8Array(), contentType, collection }
    : { value: bytesFromLatin1(document), contentType };
}
