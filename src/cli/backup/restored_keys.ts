// Lists the keys that exist at a restore point, each once and with its last value.
//
// The dumps and the changes form one log, whose writes are identified by their position in the
// file. A first pass finds the last write of each changed key. Later passes read only those writes.

import {
  BlockType,
  type Content,
  ContentSum,
  decodeRecords,
  recordHash,
} from "../../backup/mod.ts";
import { bytesFromLatin1, utf8TextOrUndefined } from "../../base/bytes.ts";
import {
  isLocalKey,
  namedObjectPrefixes,
  parseClockAdjustmentMs,
  parseQueueName,
} from "../../base/lock_keys.ts";
import { DATABASES, prefixOfDatabase, splitDatabaseKey } from "../../redis_data/databases.ts";
import type { RecordView, WatchEvent } from "../../store/types.ts";
import { type InlineValue, isCollectionMarker, plainValue } from "../../store/value.ts";
import { findValidType } from "../transfer/broken_json.ts";
import {
  findCollections,
  hashCollection,
  type LongValue,
  replayCollections,
  type RestoredKey,
} from "./collections.ts";
import { Bitmap, findLastWrites, REMOVED, type Write } from "./last_writes.ts";
import { isLivePut } from "./restore_point.ts";
import { AS_RECORDED, chooseExpiry, computeTtlMs, type ExpiryPolicy } from "./restored_expiry.ts";
import {
  type CurrentBlock,
  readCurrentBlocks,
  readWrites,
  type TargetState,
} from "./target_state.ts";

/** Time within which a healthy partition removes an expired key. */
const REAP_LAG_MS_MAX = 2000;

/** The keys to restore, and the prefix that replaces theirs. Both have one character per byte. */
export interface Selection {
  readonly prefix: string;
  readonly toPrefix: string;
}

/** A key with a value that is not a large collection. */
export interface PlainValue extends RestoredKey {
  readonly value: InlineValue;
}

/** Returns the position of a block's first write. Each later write has the next position. */
function findFirstPosition({ endBytes, payload }: CurrentBlock): number {
  return endBytes - payload.length;
}

/** Returns the prefix as the keys of the other Redis databases have it. */
function listInOtherDatabases(prefix: string): string[] {
  const { database, name } = splitDatabaseKey(prefix);
  const all = Array.from({ length: DATABASES }, (_, other) => prefixOfDatabase(other) + name);
  return name === "" ? [] : all.toSpliced(database, 1);
}

/**
 * Returns the prefixes of a tenant's other keys: those with its hash tag, its queues, and those in
 * other Redis databases.
 */
function listRelatedPrefixes(prefix: string): string[] {
  const name = utf8TextOrUndefined(bytesFromLatin1(prefix));
  const named = name === undefined ? [] : namedObjectPrefixes(name);
  const queues = named.filter((one) => one.startsWith("{queue/"));
  return [
    `{${prefix}`,
    `{${prefix.replace(/[/:]$/, "")}}`,
    ...queues,
    ...listInOtherDatabases(prefix),
  ];
}

export class RestoredKeys {
  /**
   * Number of keys that `values` has left out as expired, although their partition kept them. A
   * backup that does not mark leased keys loses them in this way once their lease is renewed.
   */
  overdueCount = 0;
  /** Number of keys that `values` has left out, because they have expired since. */
  passedCount = 0;
  /** The related prefixes under which `values` has left out a key. */
  readonly omittedPrefixes = new Set<string>();
  /** Whether values have the types that a restore gives them (`broken_json.ts`), at a cost in time. */
  hasValidTypes = false;
  readonly targetState: TargetState;
  /** For each queue whose keys `blocks` has yielded, the distance of its clock from the wall clock. */
  readonly queueClocksMs = new Map<string, number>();
  readonly #selection: Selection;
  /** The selected prefix, followed by the related ones. */
  readonly #prefixes: readonly string[];
  readonly #lastWrites = new Bitmap();
  readonly #policy: ExpiryPolicy;

  /** Reduces the recorded changes. Throws `OutputError`. */
  constructor(
    targetState: TargetState,
    selection: Selection = { prefix: "", toPrefix: "" },
    policy: ExpiryPolicy = AS_RECORDED,
  ) {
    this.#policy = policy;
    this.targetState = targetState;
    this.#selection = selection;
    this.#prefixes = [selection.prefix, ...listRelatedPrefixes(selection.prefix)];
    if (targetState.hasChanges) findLastWrites(this.#readLog(), this.#lastWrites);
  }

  #mayHaveChanged(key: string): boolean {
    return this.targetState.hasChanges && this.targetState.state.changedKeys.mayHave(key);
  }

  #findPrefix(key: string): string | undefined {
    return this.#prefixes.find((prefix) => key.startsWith(prefix));
  }

  /** Returns a live key under its name in the target, or undefined if the key is not selected. */
  #select<Value extends RestoredKey>(value: Value): Value | undefined {
    const { prefix, toPrefix } = this.#selection;
    const found = this.#findPrefix(value.key);
    if (found !== prefix) {
      if (found !== undefined) this.omittedPrefixes.add(found);
      return undefined;
    }
    if (prefix === toPrefix) return value;
    return { ...value, key: toPrefix + value.key.slice(prefix.length) };
  }

  /** Yields the writes of the changed keys. The dumps go first, although the file mixes both. */
  *#readLog(): Generator<Write> {
    for (const type of [BlockType.Records, BlockType.Changes]) {
      for (const block of readCurrentBlocks(this.targetState, type)) {
        let position = findFirstPosition(block);
        for (const { key, value } of readWrites(block)) {
          const isChanged = type === BlockType.Changes || this.#mayHaveChanged(key);
          const isWanted = isChanged && this.#findPrefix(key) !== undefined;
          if (isWanted) yield [key, value === undefined ? REMOVED : position];
          position++;
        }
      }
    }
  }

  #readLastWrites(block: CurrentBlock): Iterable<RecordView | WatchEvent> {
    const first = findFirstPosition(block);
    const isDump = block.type === BlockType.Records;
    if (isDump && !this.targetState.hasChanges) return decodeRecords(block.payload);
    if (!isDump && !this.#lastWrites.mayIntersect(first, block.endBytes)) return [];
    return readWrites(block).filter(({ key }, index) =>
      this.#lastWrites.has(first + index) || isDump && !this.#mayHaveChanged(key)
    );
  }

  /** Yields the values of each block that ends after `startBytes`, with the end of that block. */
  *blocks(startBytes = 0): Generator<{ values: PlainValue[]; endBytes: number }> {
    this.overdueCount = this.passedCount = 0;
    for (const block of readCurrentBlocks(this.targetState, BlockType.Records, BlockType.Changes)) {
      const { endBytes, restorePoint } = block;
      if (endBytes <= startBytes) continue;
      const values: PlainValue[] = [];
      for (const write of this.#readLastWrites(block)) {
        const { key, value = "", contentType: stored = "" } = write;
        if (this.#findPrefix(key) === undefined || isCollectionMarker(value)) continue;
        if ("kind" in write && !isLivePut(write)) continue;
        const expiry = chooseExpiry(write, restorePoint, this.#policy);
        if (expiry === undefined) {
          this.#noteExpired(key, computeTtlMs(write, restorePoint)!);
          continue;
        }
        const { ttlMs, wallDeadlineMs } = expiry;
        const contentType = this.hasValidTypes ? findValidType(stored, plainValue(value)) : stored;
        const selected = this.#select({ key, value, contentType, ttlMs, wallDeadlineMs });
        if (selected !== undefined) values.push(selected);
      }
      for (const value of values) this.#noteQueue(value, restorePoint.queueAheadMs);
      yield { values, endBytes };
    }
  }

  #noteExpired(key: string, recordedTtlMs: number): void {
    if (recordedTtlMs < -REAP_LAG_MS_MAX) this.overdueCount++;
    else if (recordedTtlMs > 0 && key.startsWith(this.#selection.prefix)) this.passedCount++;
  }

  #noteQueue({ key, value }: PlainValue, queueAheadMs = 0): void {
    const name = parseQueueName(key);
    if (name === undefined) return;
    if (isLocalKey(key)) this.queueClocksMs.set(name, queueAheadMs + parseClockAdjustmentMs(value));
    else if (!this.queueClocksMs.has(name)) this.queueClocksMs.set(name, queueAheadMs);
  }

  collections(): LongValue[] {
    // A TTL by the wall clock has shrunk while the other keys were written.
    const passed = new Set<string>();
    const found = findCollections(this.targetState, this.#policy, undefined, passed);
    for (const key of passed) if (key.startsWith(this.#selection.prefix)) this.passedCount++;
    return replayCollections(this.targetState, found.flatMap((one) => this.#select(one) ?? []));
  }

  /** Yields all keys: first the plain values, then the large collections. */
  *values(): Generator<PlainValue | LongValue> {
    for (const { values } of this.blocks()) yield* values;
    yield* this.collections();
  }

  /** Computes the content hash of the keys under their names in the target. */
  computeContent(): Content {
    const { state, hasChanges } = this.targetState;
    const { prefix, toPrefix } = this.#selection;
    const copied = state.content();
    const isAsCopied = !hasChanges && !state.hasLong && copied.expiring.count === 0;
    if (isAsCopied && prefix + toPrefix === "" && !this.hasValidTypes) return copied;
    const sum = new ContentSum();
    for (const value of this.values()) {
      const hash = "lists" in value ? hashCollection(value) : recordHash(value);
      sum.addHash(hash, value.ttlMs !== undefined);
    }
    return sum.content();
  }
}
