// The `tx` that `kv.transact` passes to its callback. It buffers writes until the commit, and
// overlays them on the reads of `snapshot_reader.ts`.

import { containsKey, type KeyRange, prefixEnd } from "../../base/key_ranges.ts";
import { TRANSACT_GUARDS_MAX, TRANSACT_OPERATIONS_MAX } from "../limits.ts";
import type { AtomicIncrementOptions, AtomicSetOptions } from "../atomic.ts";
import {
  encodeKeyFields,
  type Key,
  KEY_SIZE_BYTES_MAX,
  keyOfLatin1,
  latin1OfBound,
  latin1OfKey,
} from "../encoding/key.ts";
import { ttlSeconds } from "../encoding/records.ts";
import {
  type EncodedValue,
  encodeValue,
  encodeValueFields,
  isJsonType,
} from "../encoding/value.ts";
import { encodeIncrementFields } from "../increment.ts";
import { checkOptions, OPTIONS } from "../option_names.ts";
import type { Compare, TxnOperation } from "../txn.ts";
import type { ListOptions, ListSelector } from "../types.ts";
import { normalizeSelector } from "../validate_options.ts";
import type { SnapshotReader } from "./snapshot_reader.ts";
import type { MessageSink, Transaction } from "./types.ts";

/** Buffered state of a key: a value, a deletion, or a sum that only the commit computes. */
type Write = EncodedValue | "deleted" | "incremented";

const LAST_KEY = "\xff".repeat(KEY_SIZE_BYTES_MAX);

/** Returns the value that a read would return after the write. */
function readWrite(key: string, write: Write): unknown {
  if (write === "deleted") return undefined;
  if (write === "incremented") {
    throw new TypeError(`Cannot read ${keyOfLatin1(key)} after incrementing it: use get and set`);
  }
  const { body, contentType } = write;
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body.slice();
  const isJson = isJsonType(contentType);
  if (!isJson && !/^text\//i.test(contentType)) return bytes;
  let text: string;
  try {
    text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return bytes;
  }
  return isJson ? JSON.parse(text) : text;
}

/** Converts a selector to a range. Without an upper bound, it ends at the greatest possible key. */
function toRange({ prefix = "", start = "", end }: ListSelector): KeyRange {
  const head = latin1OfBound(prefix);
  const ends = [prefixEnd(head) ?? LAST_KEY, end === undefined ? LAST_KEY : latin1OfBound(end)];
  return { start: [head, latin1OfBound(start), "\0"].sort()[2], end: ends.sort()[0] };
}

function nextKey(key: string): string {
  return key.length < KEY_SIZE_BYTES_MAX ? `${key}\0` : prefixEnd(key) ?? LAST_KEY;
}

export class BufferedTransaction implements Transaction {
  readonly operations: TxnOperation[] = [];
  readonly guards: Compare[] = [];
  readonly #reader: SnapshotReader;
  readonly #writes = new Map<string, Write>();
  #hasEnded = false;

  constructor(reader: SnapshotReader) {
    this.#reader = reader;
  }

  end(): void {
    this.#hasEnded = true;
  }

  hasWritten(key: Key): boolean {
    return this.#writes.has(latin1OfKey(key));
  }

  get<T>(key: Key): Promise<T | undefined> {
    return this.#read(async () => {
      const name = latin1OfKey(key);
      const write = this.#writes.get(name);
      if (write !== undefined) return readWrite(name, write) as T;
      return structuredClone((await this.#reader.get(name)).value) as T;
    });
  }

  list<T>(
    selector: ListSelector | Key,
    options: Pick<ListOptions, "limit" | "reverse"> = {},
  ): Promise<{ key: Key; value: T }[]> {
    return this.#read(async () => {
      checkOptions(options, OPTIONS.transactList);
      const { limit = Infinity, reverse = false } = options;
      if (!(limit === Infinity || Number.isInteger(limit) && limit >= 0)) {
        throw new RangeError(`limit must be an integer of at least 0: got ${limit}`);
      }
      const range = toRange(normalizeSelector(selector));
      if (limit === 0 || range.start >= range.end) return [];
      const writes = new Map([...this.#writes].filter(([key]) => containsKey(range, key)));
      const deletedCount = [...writes.values()].filter((write) => write === "deleted").length;
      return await this.#reader.list(range, limit + deletedCount, reverse, (found) => {
        const all = [...new Set([...found.keys(), ...writes.keys()])]
          .filter((key) => writes.get(key) !== "deleted").sort();
        const keys = (reverse ? all.reverse() : all).slice(0, limit);
        const result = keys.map((key) => {
          const write = writes.get(key);
          const value = write ? readWrite(key, write) : structuredClone(found.get(key)!.value);
          return { key: keyOfLatin1(key), value: value as T };
        });
        // A full result does not depend on the keys beyond its last key.
        if (keys.length < limit) return { result, covered: range };
        const last = keys[limit - 1];
        const covered = reverse ? { ...range, start: last } : { ...range, end: nextKey(last) };
        return { result, covered };
      });
    });
  }

  set(key: Key, value: unknown, options: Omit<AtomicSetOptions, "lease"> = {}): void {
    checkOptions(options, OPTIONS.transactSet);
    const { body, contentType } = encodeValue(value, options);
    const encoded = { body: typeof body === "string" ? body : new Uint8Array(body), contentType };
    const ttl = options.ttlMs === undefined ? {} : { ttl: ttlSeconds(options.ttlMs) };
    this.#write(key, encoded, { op: "put", ...encodeValueFields(encoded), ...ttl });
  }

  delete(key: Key): void {
    this.#write(key, "deleted", { op: "delete" });
  }

  increment(
    key: Key,
    by: number | bigint = 1,
    options: Omit<AtomicIncrementOptions, "lease"> = {},
  ): void {
    checkOptions(options, OPTIONS.transactIncrement);
    this.#write(key, "incremented", { op: "increment", ...encodeIncrementFields(by, options) });
  }

  guard(held: { readonly guard: Compare }): void {
    this.#checkOpen();
    if (typeof held?.guard !== "object") {
      throw new TypeError(
        "Cannot use this guard: pass the result of kv.lock, kv.elect or kv.lease",
      );
    }
    if (this.guards.includes(held.guard)) return;
    if (this.guards.length >= TRANSACT_GUARDS_MAX) {
      throw new RangeError(`A transaction can have at most ${TRANSACT_GUARDS_MAX} guards`);
    }
    this.guards.push(held.guard);
  }

  enqueue<T>(queue: MessageSink<T>, value: T): string {
    const { id, key, stored } = queue.newMessage(value);
    this.set(key, stored);
    return id;
  }

  #checkOpen(): void {
    if (this.#hasEnded) throw new TypeError("Cannot use a transaction after its callback ended");
  }

  #read<T>(read: () => Promise<T>): Promise<T> {
    if (this.#hasEnded) return new Promise(() => this.#checkOpen());
    const result = read();
    // A conflict rejects every pending read, including those that the callback never awaits.
    result.catch(() => {});
    return result;
  }

  #write(key: Key, write: Write, operation: TxnOperation): void {
    this.#checkOpen();
    const name = latin1OfKey(key);
    if (this.operations.length >= TRANSACT_OPERATIONS_MAX) {
      throw new RangeError(`A transaction can make at most ${TRANSACT_OPERATIONS_MAX} writes`);
    }
    this.operations.push({ ...operation, ...encodeKeyFields(name) });
    this.#writes.set(name, write);
  }
}
