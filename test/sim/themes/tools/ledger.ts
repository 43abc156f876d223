// Ghost state: every version of each partition of a cluster, read from the store of the first
// replica that applies an entry. It uses none of the dumps, histories and hashes that tools use.

import {
  decodeStoredCollection,
  encodeCollection,
  kindOf,
} from "../../../../src/redis_data/codec.ts";
import type { Replica } from "../../../../src/replica/replica.ts";
import { itemsAfter } from "../../../../src/store/collections/layouts.ts";
import { isBatchedEntry } from "../../../../src/store/entries/batched_entry.ts";
import { decodeEnvelope } from "../../../../src/store/entries/envelope.ts";
import type { Store, StoreMachine } from "../../../../src/store/mod.ts";
import type { RecordView } from "../../../../src/store/types.ts";
import { isCollectionMarker, plainValue } from "../../../../src/store/value.ts";
import { envelopesOf } from "../../drivers/batched_entry.ts";
import { inspect } from "../tiering/inspection.ts";

/** The last write of a key. It stays after its expiry, so that its TTL can still be checked. */
export interface Item {
  /** The bytes of the value, or the canonical JSON of a collection. */
  readonly value: string;
  readonly contentType: string;
  readonly revision: number;
  readonly expiresAtMs?: number | undefined;
  /** An absolute deadline as a Unix time. `expiresAtMs` is in the partition's own time. */
  readonly wallDeadlineMs?: number | undefined;
  /** TTL at the time when `expiresAtMs` was set. */
  readonly ttlMs?: number | undefined;
}

export type Items = ReadonlyMap<string, Item>;

export interface Version {
  readonly items: Items;
  readonly revision: number;
  /** Wall clock time at which the version was first applied. */
  readonly atMs: number;
}

const ALL_KEYS = {
  start: "",
  end: undefined,
  reverse: false,
  want: "records",
  limit: 0,
  sizeBytesMax: 0,
} as const;
const WHOLE = { itemsMax: Infinity, sizeBytesMax: Infinity };

function sortFields(_: string, value: unknown): unknown {
  const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
  return isObject ? Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1).flat() : value;
}

/** Renders a value. A collection has the same text whether it is stored inline or as items. */
function render(store: Store, { key, value, contentType }: RecordView): string {
  const text = isCollectionMarker(value)
    ? itemsAfter(contentType, store.lists(key)!, undefined, WHOLE)!.document
    : plainValue(value);
  const kind = kindOf(contentType);
  const collection = kind && decodeStoredCollection(kind, text);
  if (collection === undefined) return text;
  const isUnordered = collection instanceof Map || collection instanceof Set;
  if (isUnordered) return JSON.stringify([...collection].sort());
  const document = encodeCollection(collection);
  return kind === "stream" ? JSON.stringify(JSON.parse(document), sortFields) : document;
}

/**
 * Returns the partition time of each write in a batched entry, which advances from `startMs` as the
 * writes are applied. All writes of any other entry have one time.
 */
function findWriteTimes(entry: Uint8Array, startMs: number): Map<string, number> {
  const timesMs = new Map<string, number>();
  let nowMs = startMs;
  for (const envelope of isBatchedEntry(entry) ? envelopesOf(entry) : []) {
    const { command, timeMs } = decodeEnvelope(envelope);
    nowMs = Math.max(nowMs, timeMs);
    if ("key" in command) timesMs.set(command.key, nowMs);
  }
  return timesMs;
}

/**
 * Returns the items of `store`, which held `before` earlier. Returns `before` if they are equal.
 *
 * @param writeTimesMs times of the writes that did not happen at the store's current time
 */
export function readItems(
  store: Store,
  before: Items,
  writeTimesMs?: ReadonlyMap<string, number>,
): Items {
  const { timeMs } = store;
  const live = new Set<string>();
  let items: Map<string, Item> | undefined;
  for (const stored of Iterator.from(store.recordsIn(ALL_KEYS))) {
    const record = store.get(stored.key);
    if (record === undefined) continue;
    const { key, revision, contentType, expiresAtMs } = record;
    live.add(key);
    const old = before.get(key);
    const hasSameExpiry = old !== undefined && old.expiresAtMs === expiresAtMs;
    if (hasSameExpiry && old.revision === revision) continue;
    const writtenMs = writeTimesMs?.get(key) ?? timeMs;
    const ttlMs = hasSameExpiry ? old.ttlMs : expiresAtMs && expiresAtMs - writtenMs;
    const item = { value: render(store, record), contentType, revision, expiresAtMs, ttlMs };
    const wallDeadlineMs = record.isAbsolute ? expiresAtMs! - store.wallOffsetMs : undefined;
    (items ??= new Map(before)).set(key, { ...item, wallDeadlineMs });
  }
  for (const [key, { expiresAtMs = Infinity }] of before) {
    if (!live.has(key) && expiresAtMs > timeMs) (items ??= new Map(before)).delete(key);
  }
  return items ?? before;
}

export class Ledger {
  readonly #versions = new Map<number, Version[]>();
  readonly #wallMs: () => number;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  /** Starts recording the entries that a data replica applies. */
  tap(replica: Replica): void {
    const machine = replica.machine as StoreMachine;
    const apply = machine.apply.bind(machine);
    const record = (index: number, writeTimesMs?: ReadonlyMap<string, number>) => {
      const versions = this.versions(replica.group);
      const last = versions.at(-1)!;
      const revision = index + machine.store.revisionOffset;
      if (revision <= last.revision) return;
      const items = inspect(() => readItems(machine.store, last.items, writeTimesMs));
      versions.push({ items, revision, atMs: this.#wallMs() });
    };
    if (replica.serving) record(replica.appliedIndex);
    machine.apply = (index, term, data, ...rest) => {
      const writeTimesMs = findWriteTimes(data, machine.store.timeMs);
      const result = apply(index, term, data, ...rest);
      record(index, writeTimesMs);
      return result;
    };
  }

  /** Returns the versions of a partition, oldest first. */
  versions(partition: number): Version[] {
    return this.#versions.getOrInsert(partition, [{ items: new Map(), revision: 0, atMs: 0 }]);
  }

  /** Returns the versions that were current at some time from `fromMs` to `toMs`. */
  during(partition: number, fromMs: number, toMs: number): Version[] {
    return this.versions(partition).filter(({ atMs }, i, all) =>
      atMs <= toMs && (all[i + 1]?.atMs ?? Infinity) >= fromMs
    );
  }

  /** Returns the current items of all partitions. */
  items(): Items {
    return new Map([...this.#versions.values()].flatMap((all) => [...all.at(-1)!.items]));
  }

  get highestRevision(): number {
    return Math.max(0, ...[...this.#versions.values()].map((all) => all.at(-1)!.revision));
  }
}
