// Session guarantees (read your writes, monotonic reads) as lower bounds on applied indexes.
//
// A stale read normally requires the highest index that the client has seen in its partition, by
// any call. A copy of one prefix lags that index after every write of another key. So the client
// also keeps indexes by prefix, which only a change in the prefix raises. Two kinds of copy use
// them: an edge proxy always, and a cache during an outage (`docs/internals/sdk.md`). Offline,
// the client's own write of one key bounds only the reads that cover that key.

import { containsKey, type KeyRange } from "../../base/key_ranges.ts";
import { WRITTEN_KEYS_MAX } from "../limits.ts";
import { intersect, isSingleKey, type KeyAccess, toPrefixRange } from "./key_access.ts";
import type { PooledNode } from "./pooled_node.ts";
import { type Routing, UNKNOWN_PARTITION } from "./routing.ts";

/** Applied indexes by partition, as a response lists them. */
export type AppliedIndexes = Readonly<Record<string, number>>;

/** Returns the keys that a copy has in a range, or undefined if it cannot tell. */
export type ListCopiedKeys = (range: KeyRange) => readonly string[] | undefined;

function raise(indexes: Map<number, number>, partition: number, index = 0): void {
  if (index > (indexes.get(partition) ?? 0)) indexes.set(partition, index);
}

/** The indexes that a copy of a prefix needs, to have each change there that the client knows. */
export class PrefixIndexes {
  readonly range: KeyRange;
  readonly #routing: Routing;
  readonly #listCopiedKeys: ListCopiedKeys | undefined;
  /** The indexes of all changes but those in `#written`. */
  readonly #required: Map<number, number>;
  /** The client's latest writes of single keys, oldest first. */
  readonly #written = new Map<string, { readonly partition: number; readonly index: number }>();
  /** The highest indexes of those writes. */
  readonly #writtenIndexes = new Map<number, number>();
  /** Indexes of the reads that found no key absent which the copy had at that time. */
  readonly #agreed = new Map<number, number>();

  constructor(
    prefix: string,
    routing: Routing,
    initial: ReadonlyMap<number, number>,
    listCopiedKeys?: ListCopiedKeys,
  ) {
    this.range = toPrefixRange(prefix);
    this.#routing = routing;
    this.#required = new Map(initial);
    this.#listCopiedKeys = listCopiedKeys;
  }

  at(partition: number): number {
    return Math.max(this.#required.get(partition) ?? 0, this.#writtenIndexes.get(partition) ?? 0);
  }

  /** Works like `at`, but leaves out the client's writes of single keys outside `range`. */
  findOffline(partition: number, range: KeyRange): number {
    const required = this.#required.get(partition) ?? 0;
    if (required === this.at(partition)) return required;
    if (isSingleKey(range)) return Math.max(required, this.#written.get(range.start)?.index ?? 0);
    let highest = required;
    for (const [key, write] of this.#written) {
      if (write.partition !== partition || !containsKey(range, key)) continue;
      highest = Math.max(highest, write.index);
    }
    return highest;
  }

  /** Records a write that has changed only `key`. */
  noteWrite(key: string, applied: AppliedIndexes): void {
    if (!containsKey(this.range, key)) return;
    const partition = this.#routing.partitionOf(key);
    const index = Math.max(applied[partition] ?? 0, this.#written.get(key)?.index ?? 0);
    this.#written.delete(key);
    this.#written.set(key, { partition, index });
    raise(this.#writtenIndexes, partition, index);
    if (this.#written.size <= WRITTEN_KEYS_MAX) return;
    const [[oldestKey, oldest]] = this.#written;
    this.#written.delete(oldestKey);
    raise(this.#required, oldest.partition, oldest.index);
  }

  /** Records an access of a call that saw the partitions at the indexes `applied`. */
  note(access: KeyAccess, applied: AppliedIndexes): void {
    const range = intersect(access, this.range);
    if (range.start >= range.end) return;
    const routing = this.#routing;
    const isKey = isSingleKey(access);
    const partitions = isKey
      ? [routing.partitionOf(access.start)]
      : Object.keys(applied).map(Number);
    const raiseAll = (indexes: Map<number, number>) => {
      for (const partition of partitions) raise(indexes, partition, applied[partition]);
    };
    const { found } = access;
    if (found === undefined) return raiseAll(this.#required);
    for (const [key, revision] of found) {
      // Reading an own write back tells the client nothing new.
      if (!containsKey(range, key) || revision === this.#written.get(key)?.index) continue;
      raise(this.#required, routing.partitionOf(key), revision);
    }
    if (isKey && found.has(access.start)) return;
    // An absent key has no revision, so its deletion may be as late as the read.
    const copied = this.#listCopiedKeys?.(range);
    if (copied === undefined) return raiseAll(this.#required);
    raiseAll(this.#agreed);
    for (const key of copied) {
      if (found.has(key)) continue;
      const partition = routing.partitionOf(key);
      raise(this.#required, partition, applied[partition]);
    }
  }

  /**
   * Records that the copy has stored a key as it was at `index`. A read at a later index may have
   * found that key absent.
   */
  noteStored(partition: number, index: number): void {
    const agreed = this.#agreed.get(partition) ?? 0;
    if (index < agreed) raise(this.#required, partition, agreed);
  }
}

export class SeenIndexes {
  readonly #routing: Routing;
  readonly #byPartition = new Map<number, number>();
  /** The indexes of every open cache, and of every prefix of an edge proxy. */
  readonly #tracked = new Set<PrefixIndexes>();
  /** The indexes by prefix that edge proxies share. */
  readonly #ofProxies = new Map<string, PrefixIndexes>();
  readonly #prefixesByProxy = new Map<string, readonly string[]>();

  constructor(routing: Routing) {
    this.#routing = routing;
  }

  /** Returns the highest applied index that the client has seen in the partition, or 0. */
  at(partition: number): number {
    return this.#byPartition.get(partition) ?? 0;
  }

  /** Returns the lowest index at which `node` may serve a stale read of `range`, or 0. */
  findMinApplied(
    partition: number,
    node: PooledNode,
    range: () => KeyRange,
    isOffline = false,
  ): number {
    const seen = this.at(partition);
    const prefixes = this.#prefixesByProxy.get(node.url);
    if (prefixes === undefined) return seen;
    const { start, end } = range();
    const indexes = prefixes.map((prefix) => this.#ofProxies.get(prefix)!)
      .find(({ range }) => range.start <= start && end <= range.end);
    if (indexes === undefined) return seen;
    const required = isOffline
      ? indexes.findOffline(partition, { start, end })
      : indexes.at(partition);
    return Math.min(seen, required);
  }

  /** Whether any prefix is tracked. Otherwise calls need not describe their accesses. */
  get tracksPrefixes(): boolean {
    return this.#tracked.size > 0;
  }

  /** Records that the client has seen `partition` at this index. */
  notePartition(partition: number, index: number): void {
    if (partition !== UNKNOWN_PARTITION) raise(this.#byPartition, partition, index);
  }

  /**
   * Records the accesses of a call that saw the partitions at the indexes `applied`. `isKeyWrite`
   * says that the call is a write of one key, and no transaction.
   */
  noteAccesses(accesses: readonly KeyAccess[], applied: AppliedIndexes, isKeyWrite = false): void {
    for (const indexes of this.#tracked) {
      for (const access of accesses) {
        if (isKeyWrite && access.found === undefined && isSingleKey(access)) {
          indexes.noteWrite(access.start, applied);
        } else indexes.note(access, applied);
      }
    }
  }

  /** Starts to keep the indexes of a prefix. Every earlier call counts as a change in it. */
  track(prefix: string, listCopiedKeys?: ListCopiedKeys): PrefixIndexes {
    const indexes = new PrefixIndexes(prefix, this.#routing, this.#byPartition, listCopiedKeys);
    this.#tracked.add(indexes);
    return indexes;
  }

  untrack(indexes: PrefixIndexes): void {
    this.#tracked.delete(indexes);
  }

  /** Records the prefixes that `node` copies, or undefined if it is not an edge proxy. */
  setProxyPrefixes({ url }: PooledNode, prefixes: readonly string[] | undefined): void {
    if (prefixes === undefined) this.#prefixesByProxy.delete(url);
    else this.#prefixesByProxy.set(url, prefixes);
    const named = new Set([...this.#prefixesByProxy.values()].flat());
    for (const [prefix, indexes] of this.#ofProxies) {
      if (named.delete(prefix)) continue;
      this.#ofProxies.delete(prefix);
      this.untrack(indexes);
    }
    for (const prefix of named) this.#ofProxies.set(prefix, this.track(prefix));
  }
}
