// Range deletion for FLUSHDB and FLUSHALL: one paged pass over a partition. It is not atomic, so a
// key that is written behind the scan position survives.

import type { LogIndex, PartitionId } from "../base/ids.ts";
import { Level } from "../base/levels.ts";
import { TXN_OPERATIONS_MAX, TXN_OPERATIONS_MAX_FORMAT_1 } from "../base/limits.ts";
import type { RequestOutcome } from "../node/api/request_outcome.ts";
import type { Failure, NodeService, RequestOptions } from "../node/service.ts";
import { pageAfter, type PageQuery } from "../store/mod.ts";
import type { KeyRange } from "../redis_data/databases.ts";

const PAGE: Omit<PageQuery, "start" | "end" | "limit"> = {
  reverse: false,
  want: "keys",
  sizeBytesMax: 1024 * 1024,
};

/**
 * Deletes the keys in `ranges` and records each step in `outcome`. Returns the failure that stopped
 * it.
 */
export async function flushPartition(
  service: NodeService,
  partition: PartitionId,
  ranges: readonly KeyRange[],
  options: RequestOptions,
  outcome: RequestOutcome,
  onWrite?: (partition: PartitionId, index: LogIndex) => void,
): Promise<Failure | undefined> {
  const isExtended = service.levelOf(partition) >= Level.ExtendedTxn;
  const limit = isExtended ? TXN_OPERATIONS_MAX : TXN_OPERATIONS_MAX_FORMAT_1;
  const queries: PageQuery[] = ranges.map((range) => ({ ...PAGE, ...range, limit }));
  for (let query = queries.shift(); query !== undefined;) {
    const page = await service.scanPage(partition, query, undefined, options);
    if (!page.ok) return page;
    if (page.records.length > 0) {
      const then = page.records.map(({ key }) => ({ kind: "delete", key }) as const);
      const command = { kind: "txn", compares: [], then, else: [] } as const;
      const result = await service.write(command, undefined, options);
      if (!result.ok) {
        outcome.recordFailure(result);
        return result;
      }
      outcome.recordEffect();
      onWrite?.(partition, result.applied.appliedIndex);
    }
    query = page.resume === undefined ? queries.shift() : pageAfter(query, page.resume);
  }
  return undefined;
}
