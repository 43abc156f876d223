// Mutants of the eviction of cache entries.

import type { Mutant } from "../types.ts";

const BUDGET = { theme: "eviction", file: "src/node/hosting/cache/cache_budget.ts" };
const SWEEP = { theme: "eviction", file: "src/node/hosting/cache/lru_sweep.ts" };

export const EVICTION_MUTANTS: readonly Mutant[] = [
  {
    ...SWEEP,
    name: "evicts-a-durable-key",
    breaks: "only cache entries are evicted",
    target: "return isCacheEntry(this.#rules, record) &&",
    replacement: "return (isCacheEntry(this.#rules, record) || record.key.length > 0) &&",
  },
  {
    ...BUDGET,
    name: "evicts-without-a-shortage",
    breaks: "only a shortage of memory causes eviction",
    target: "const budgetBytes = CACHE_DATA_SHARE *",
    replacement: "const budgetBytes = CACHE_DATA_SHARE / 2 *",
  },
  {
    ...BUDGET,
    name: "full-beside-cache-entries",
    breaks: "no write is rejected while cache entries can make room",
    target: "hasCaches && !this.isExhausted;",
    replacement: "hasCaches && excessBytes <= 0;",
  },
];
