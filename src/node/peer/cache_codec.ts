// Wire format of a node's report to a leader about caches (`cluster/cache_eviction.ts`).
//
//   kind u8 = 28 | share f64 | for each partition: ID u32 | applied index f64 | count u32
//   | hashes u32

import { type BytesReader, BytesWriter } from "../../base/codec.ts";
import type { PartitionId, Revision } from "../../base/ids.ts";
import { RequestKind } from "./peer_codec.ts";

export interface CacheReport {
  /** Fraction of the cache entries that the sender needs evicted. */
  readonly share: number;
  readonly replicas: {
    readonly partition: PartitionId;
    readonly appliedIndex: Revision;
    /** Hashes of the keys that were read since the last report. */
    readonly hashes: readonly number[];
  }[];
}

export function encodeCacheReport({ share, replicas }: CacheReport): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter().u8(RequestKind.Cache).f64(share);
  for (const { partition, appliedIndex, hashes } of replicas) {
    writer.u32(partition).f64(appliedIndex).u32(hashes.length);
    for (const hash of hashes) writer.u32(hash >>> 0);
  }
  return writer.take();
}

/** Decodes the body that follows the kind. Throws `CodecError`. */
export function readCacheReport(reader: BytesReader): CacheReport {
  const report: CacheReport = { share: reader.f64(), replicas: [] };
  while (reader.remaining > 0) {
    const [partition, appliedIndex, count] = [reader.u32(), reader.integer(), reader.u32()];
    const hashes: number[] = [];
    while (hashes.length < count) hashes.push(reader.u32());
    report.replicas.push({ partition, appliedIndex, hashes });
  }
  return report;
}
