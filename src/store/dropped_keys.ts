// A conservative summary of the changes that the watch history has dropped, similar to the
// timestamp cache of CockroachDB. It maps key prefixes to their last dropped change, and so can
// prove that a watcher has missed nothing (invariant: dropped-keys).
//
// The summary keeps whole keys at first. When there are too many, it shortens all keys to one
// length. It has two generations, so that a flood of keys does not blur it forever.

import { bytesFromLatin1, codeAt, latin1FromRange } from "../base/bytes.ts";
import { type BytesReader, type BytesWriter, CodecError } from "../base/codec.ts";
import {
  DROPPED_GENERATION_EVENTS,
  DROPPED_PREFIX_LENGTH_MAX,
  DROPPED_PREFIXES_MAX,
} from "../base/limits.ts";
import type { WatchFilter } from "./types.ts";
import { isAfter, type WatchPosition } from "./watch_position.ts";

/** A prefix, and the position of the last dropped change of a key that was shortened to it. */
interface Entry {
  readonly prefix: string;
  revision: number;
  subIndex: number;
}

/** Hashes are small integers, which a `Map` finds fastest. */
const HASH_MASK = 0x3fffffff;

function isSameText(text: string, bytes: Uint8Array, start: number, end: number): boolean {
  if (text.length !== end - start) return false;
  for (let i = start; i < end; i++) if (codeAt(text, i - start) !== bytes[i]) return false;
  return true;
}

/** The summary of consecutive dropped changes. */
class Generation {
  /** Position of the last change that was dropped before this generation. */
  readonly start: WatchPosition;
  eventCount = 0;
  /** Length to which keys are shortened. A shorter entry is a whole key. */
  #length = DROPPED_PREFIX_LENGTH_MAX;
  /**
   * Entries by the hash of their prefix, with linear probing. Nearly every write drops a change,
   * and a map of strings would have to decode each key.
   */
  #entries = new Map<number, Entry>();

  constructor(start: WatchPosition) {
    this.start = start;
  }

  /** Records a change of the key in `bytes` from `start` to `end`. */
  add(bytes: Uint8Array, start: number, end: number, revision: number, subIndex: number): void {
    end = Math.min(end, start + this.#length);
    let hash = 0;
    for (let i = start; i < end; i++) hash = (Math.imul(hash, 257) + bytes[i]) & HASH_MASK;
    for (let entry; (entry = this.#entries.get(hash)) !== undefined; hash++) {
      if (!isSameText(entry.prefix, bytes, start, end)) continue;
      if (isAfter(entry, { revision, subIndex })) return;
      entry.revision = revision;
      entry.subIndex = subIndex;
      return;
    }
    this.#entries.set(hash, { prefix: latin1FromRange(bytes, start, end), revision, subIndex });
    if (this.#entries.size > DROPPED_PREFIXES_MAX) this.#shorten();
  }

  #addEntry({ prefix, revision, subIndex }: Entry): void {
    this.add(bytesFromLatin1(prefix), 0, prefix.length, revision, subIndex);
  }

  /** Shortens the prefixes just enough to merge at least two of them. */
  #shorten(): void {
    const entries = [...this.#entries.values()];
    const prefixes = entries.map(({ prefix }) => prefix).sort();
    this.#length = 0;
    for (let i = 1; i < prefixes.length; i++) {
      const [a, b] = [prefixes[i - 1], prefixes[i]];
      while (a.length > this.#length && b.startsWith(a.slice(0, this.#length + 1))) this.#length++;
    }
    this.#entries = new Map();
    for (const entry of entries) this.#addEntry(entry);
  }

  mayMatch(filter: WatchFilter, position: WatchPosition): boolean {
    const wanted = (filter.kind === "key" ? filter.key : filter.prefix).slice(0, this.#length);
    return this.#entries.values().some((entry) =>
      isAfter(entry, position) &&
      (filter.kind === "key" ? entry.prefix === wanted : entry.prefix.startsWith(wanted))
    );
  }

  clone(): Generation {
    const copy = new Generation(this.start);
    copy.eventCount = this.eventCount;
    copy.#length = this.#length;
    for (const [hash, entry] of this.#entries) copy.#entries.set(hash, { ...entry });
    return copy;
  }

  write(writer: BytesWriter): void {
    writer.f64(this.start.revision).u32(this.start.subIndex).u32(this.eventCount);
    writer.u8(this.#length).u16(this.#entries.size);
    for (const { prefix, revision, subIndex } of this.#entries.values()) {
      writer.u8(prefix.length).latin1(prefix).f64(revision).u32(subIndex);
    }
  }

  static read(reader: BytesReader): Generation {
    const generation = new Generation({ revision: reader.integer(), subIndex: reader.u32() });
    generation.eventCount = reader.u32();
    generation.#length = reader.u8();
    const count = reader.u16();
    for (let i = 0; i < count; i++) {
      const prefix = reader.latin1(reader.u8());
      generation.#addEntry({ prefix, revision: reader.integer(), subIndex: reader.u32() });
    }
    if (generation.#entries.size === count) return generation;
    throw new CodecError("Cannot load state: the dropped keys have duplicate or too many prefixes");
  }
}

const GENERATIONS_MAX = 2;

/** The keys of a partition's latest dropped changes. */
export class DroppedKeys {
  /** The generations, oldest first. There is none until a change is recorded. */
  #generations: Generation[] = [];

  /**
   * Records a dropped change of the key in `bytes` from `start` to `end`. `previous` is the
   * position of the change that was dropped before it.
   */
  add(
    bytes: Uint8Array,
    start: number,
    end: number,
    { revision, subIndex }: WatchPosition,
    previous: WatchPosition,
  ): void {
    let newest = this.#generations.at(-1);
    if (newest === undefined || newest.eventCount >= DROPPED_GENERATION_EVENTS) {
      newest = new Generation(previous);
      this.#generations = [...this.#generations, newest].slice(-GENERATIONS_MAX);
    }
    newest.eventCount++;
    newest.add(bytes, start, end, revision, subIndex);
  }

  /** Returns false only if no dropped change after `position` matches `filter`. */
  mayMatch(filter: WatchFilter, position: WatchPosition): boolean {
    const [oldest] = this.#generations;
    if (oldest === undefined || isAfter(oldest.start, position)) return true;
    return this.#generations.some((generation) => generation.mayMatch(filter, position));
  }

  clone(): DroppedKeys {
    const copy = new DroppedKeys();
    copy.#generations = this.#generations.map((generation) => generation.clone());
    return copy;
  }

  write(writer: BytesWriter): void {
    writer.u8(this.#generations.length);
    for (const generation of this.#generations) generation.write(writer);
  }

  /** Decodes the output of `write`. Throws `CodecError`. */
  static read(reader: BytesReader): DroppedKeys {
    const length = reader.u8();
    if (length > GENERATIONS_MAX) {
      throw new CodecError("Cannot load state: the dropped keys have too many generations");
    }
    const dropped = new DroppedKeys();
    dropped.#generations = Array.from({ length }, () => Generation.read(reader));
    return dropped;
  }
}
