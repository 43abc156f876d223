// Records of the cold tier, whose metadata is in memory and whose values are read on access.

import { assert } from "../../base/assert.ts";
import type { Revision } from "../../base/ids.ts";
import { COLD_RUN_RECORDS_MAX, COLD_RUN_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { BytesReader } from "../../base/codec.ts";
import { copyRecord, plainRecord, type StoredRecord } from "../records/record_page.ts";
import { isMarked, resolveExpiry, type StoredExpiry } from "../stored_expiry.ts";
import type { Key, PartitionTimeMs, RecordView } from "../types.ts";
import {
  type CommandValue,
  isCollectionMarker,
  readCommandValue,
  type StoredValue,
  toStoredValue,
  valueHeadLength,
} from "../value.ts";
import type { EntryBody } from "./leaf.ts";
import type { ColdValue, ValueFetch, ValueLog } from "./value_log.ts";

/**
 * Copy of a cold index entry. Only `load`, `value`, `commandValue`, `copy` and `view` without an
 * argument read the value. During a trial run that misses, they return zeros of the stored size.
 */
export class ColdRecord implements StoredRecord {
  readonly key: Key;
  readonly contentType: string;
  readonly revision: Revision;
  readonly createRevision: Revision;
  expiresAtMs: PartitionTimeMs | undefined;
  readonly storedExpiry: StoredExpiry;
  /** Location of the value, or undefined if the index holds it inline. */
  readonly location: ColdValue | undefined;
  readonly isCompressed: boolean;
  readonly #storedLength: number;
  readonly #values: ValueLog;
  #loaded: CommandValue | undefined;
  #value: StoredValue | undefined;

  constructor(key: Key, body: EntryBody, contentType: string, values: ValueLog, queueAheadMs = 0) {
    const { revision, storedLength, address } = body;
    this.key = key;
    this.contentType = contentType;
    this.revision = revision;
    this.createRevision = body.createRevision;
    this.storedExpiry = body.expiresAtMs === Infinity ? 0 : body.expiresAtMs;
    this.expiresAtMs = resolveExpiry(this.storedExpiry, queueAheadMs) || undefined;
    this.isCompressed = body.isCompressed;
    this.#storedLength = storedLength;
    this.#values = values;
    if (body.isInline) this.#loaded = body.bytes.slice(body.valueAt, body.valueAt + storedLength);
    else {
      const length = valueHeadLength(body.isCompressed) + storedLength;
      this.location = { key, revision, address, length };
    }
  }

  /** Reads the value, which the record then owns. Returns false if a trial run missed it. */
  load(): boolean {
    if (this.#loaded !== undefined) return true;
    const encoded = this.#values.valueOf(this.location!);
    if (encoded !== undefined) this.#loaded = readCommandValue(new BytesReader(encoded));
    return encoded !== undefined;
  }

  get commandValue(): CommandValue {
    return this.load() ? this.#loaded! : new Uint8Array(this.#storedLength);
  }

  get value(): StoredValue {
    if (!this.load()) return "\0".repeat(this.#storedLength);
    return this.#value ??= toStoredValue(this.#loaded!);
  }

  get isAbsolute(): boolean {
    return isMarked(this.storedExpiry);
  }

  get sizeBytes(): number {
    return this.key.length + this.#storedLength;
  }

  get keyLength(): number {
    return this.key.length;
  }

  view(value = this.value): RecordView {
    return plainRecord(this, value);
  }

  copy(): RecordView {
    return copyRecord(this, this.commandValue);
  }
}

/** Returns whether a record is a large collection, without reading a cold value. */
export function holdsCollection(record: RecordView | undefined): record is RecordView {
  return !(record instanceof ColdRecord) && isCollectionMarker(record?.value);
}

/**
 * Yields `items` in order, and a `ValueFetch` ahead of each bounded run that has values in files.
 * Only the step that follows a fetch reads values. The items must come from a frozen state.
 */
export function* withFetches<Item>(items: Iterable<Item>): Generator<Item | ValueFetch, void> {
  let run: Item[] = [];
  let sizeBytes = 0;
  for (const item of items) {
    run.push(item);
    if (item instanceof ColdRecord) sizeBytes += item.sizeBytes;
    if (run.length < COLD_RUN_RECORDS_MAX && sizeBytes < COLD_RUN_SIZE_BYTES_MAX) continue;
    yield* fetchRun(run);
    run = [];
    sizeBytes = 0;
  }
  yield* fetchRun(run);
}

function* fetchRun<Item>(run: readonly Item[]): Generator<Item | ValueFetch, void> {
  const cold = run.filter((item) => item instanceof ColdRecord) as ColdRecord[];
  const fetch = cold.map(({ location }) => location).filter((location) => location !== undefined);
  if (fetch.length > 0) yield { fetch };
  for (const record of cold) assert(record.load(), "a fetched run must not be read in a trial");
  yield* run;
}
