// Wire format of a node's report to a leader about caches (`cluster/caches/cache_eviction.ts`).
//
//   kind u8 = 28 | share f64 | for each partition: ID u32 | applied index f64 | count u32
//   | hashes u32
//
// An item for the meta group, which has no cache entries, carries the least age of a victim in
// place of the applied index.

import { type BytesReader, BytesWriter } from "../../base/codec.ts";
import { META_PARTITION, type PartitionId, type Revision } from "../../base/ids.ts";
import { RequestKind } from "./peer_codec.ts";

export interface CacheReport {
  /** Fraction of the cache entries that the sender needs evicted. */
  readonly share: number;
  /** Time for which an entry must have been unused to be evicted. */
  readonly ageMsMin: number;
  readonly replicas: {
    readonly partition: PartitionId;
    readonly appliedIndex: Revision;
    /** Hashes of the keys that were read since the last report. */
    readonly hashes: readonly number[];
  }[];
}

/** The ages of a partition's cache entries, as its leader knows them. */
export interface CacheAges {
  readonly partition: PartitionId;
  readonly cacheBytes: number;
  /** Age of the youngest entry in each of several groups of equal memory, oldest group first. */
  readonly agesMs: readonly number[];
}

export interface CacheReportResponse {
  readonly ok: true;
  /** The ages in the partitions that can evict for the sender. */
  readonly ages?: readonly CacheAges[];
}

export function encodeCacheReport(
  { share, ageMsMin, replicas }: CacheReport,
): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter().u8(RequestKind.Cache).f64(share);
  if (ageMsMin > 0) writer.u32(META_PARTITION).f64(ageMsMin).u32(0);
  for (const { partition, appliedIndex, hashes } of replicas) {
    writer.u32(partition).f64(appliedIndex).u32(hashes.length);
    for (const hash of hashes) writer.u32(hash >>> 0);
  }
  return writer.take();
}

/** Decodes the body that follows the kind. Throws `CodecError`. */
export function readCacheReport(reader: BytesReader): CacheReport {
  const report = { share: reader.f64(), ageMsMin: 0, replicas: [] as CacheReport["replicas"] };
  while (reader.remaining > 0) {
    const [partition, appliedIndex, count] = [reader.u32(), reader.integer(), reader.u32()];
    const hashes: number[] = [];
    while (hashes.length < count) hashes.push(reader.u32());
    if (partition === META_PARTITION) report.ageMsMin = appliedIndex;
    else report.replicas.push({ partition, appliedIndex, hashes });
  }
  return report;
}
