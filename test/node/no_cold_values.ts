// Stand-in for the value files of a node whose stores have no cold tier.

import type { ValueReader } from "../../src/node/serving/value_reads.ts";
import type { FetchScope } from "../../src/values/mod.ts";

export const NO_COLD_VALUES: ValueReader = {
  read: (action) => action(),
  createScope: () => ({ sizeBytes: 0, release() {} }) as FetchScope,
};
