// The limits that a seed may shrink, like FoundationDB's randomized knobs. Only capacity limits
// belong here: with any of these values, the product must return correct results or clean errors.

import type { SeededRandom } from "../random.ts";

export const SMALL_VALUES = {
  HISTORY_EVENTS_MAX: [1, 2, 4, 16],
  HISTORY_BYTES_MAX: [256, 2048],
  TXN_KEPT_SIZE_BYTES_MAX: [0, 100, 300],
  TXN_ANSWER_SIZE_BYTES_MAX: [2048, 8192],
  TXN_WORK_SIZE_BYTES_MAX: [4096, 16_384],
  TXN_OPERATIONS_MAX: [12, 24],
  PREPARED_TRANSACTIONS_MAX: [1, 2],
  LOCKED_RANGES_MAX: [1, 2],
  COMMITS_REMEMBERED_MAX: [4, 32],
  TXN_FORGET_BATCH_MAX: [1, 2],
  LOCK_QUEUE_WAITERS_MAX: [1, 3],
  LOCK_QUEUE_SIZE_BYTES_MAX: [256],
  TXN_BATCH_MEMBERS_MAX: [2, 3],
  TXN_BATCH_SIZE_BYTES_MAX: [512, 2048],
  TXN_COMBINER_WAITING_MAX: [2, 4],
  TXN_COMBINER_SIZE_BYTES_MAX: [1024],
  READ_RECORDS_MAX: [12, 24],
  TOGETHER_PIECE_BYTES: [128, 1024],
  TOGETHER_HELD_MAX: [1, 2],
  IDEMPOTENCY_OUTCOMES_MAX: [16, 64],
  IDEMPOTENCY_BYTES_MAX: [8192, 32_768],
  CLEARINGS_MAX: [1, 3],
  CLEAR_BATCH_KEYS: [1, 2],
  EXPIRE_BATCH_KEYS: [1, 2],
  APPEND_SIZE_BYTES_MAX: [64, 512],
  APPEND_INFLIGHT_MAX: [2, 4],
  UNCOMMITTED_SIZE_BYTES_MAX: [2048, 8192],
  COMMITTED_SIZE_PER_READY_BYTES_MAX: [64, 512],
  REQUESTS_IN_FLIGHT_MAX: [6, 16],
  PROPOSAL_QUEUE_BYTES_MAX: [8192],
  ITEMS_PAGE_SIZE_BYTES_MAX: [32, 512],
  SCAN_EXAMINED_MAX: [2, 5],
  SCAN_ANSWER_SIZE_BYTES_MAX: [64, 512],
  SCAN_PAGE_SIZE_BYTES_MIN: [64],
  SCAN_PAGE_SIZE_BYTES_MAX: [64, 512],
  WATCH_EXAMINED_MAX: [1, 3],
  WATCH_BATCH_EVENTS_MAX: [1, 3],
  WATCH_BATCH_SIZE_BYTES_MAX: [64],
  ANSWER_CHUNK_SIZE_BYTES: [64, 512],
  BODY_WHOLE_SIZE_BYTES_MAX: [16, 256],
  REDIS_PIPELINE_MAX: [1, 2, 5],
  REDIS_ANSWERS_SIZE_BYTES_MAX: [16, 256],
  REDIS_BATCH_SIZE_BYTES_MAX: [16, 256],
  REDIS_CONFLICTS_MAX: [1, 3],
  REDIS_ITEMS_CHANGED_MAX: [1, 2],
  REDIS_DOCUMENT_SIZE_BYTES_MAX: [1, 24, 64, 512],
  REDIS_KEPT_SIZE_BYTES_MAX: [64, 1024],
  REDIS_TRY_MS_MAX: [0],
  REDIS_OFFLOAD_CONFLICTS_MIN: [1],
  REDIS_CONTENDED_MS: [5, 50],
  REDIS_CONTENDED_KEYS_MAX: [1, 3],
  REDIS_LANE_BATCH_COMMANDS_MAX: [1, 2],
  REDIS_LANE_STALL_MS: [2, 10, 30],
  REDIS_LANE_RETURNS_MAX: [1],
} as const;

/** Values that replace the production limits in one run. */
export type LimitOverrides = { readonly [Name in keyof typeof SMALL_VALUES]?: number };

/** Shrinks a random subset of the limits, because one small limit can mask another. */
export function drawLimits(random: SeededRandom): LimitOverrides {
  const share = random.pick([0.1, 0.3, 0.6]);
  const limits: Record<string, number> = {};
  for (const [name, values] of Object.entries(SMALL_VALUES)) {
    // Each limit has its own stream, so that adding a limit does not change the others.
    const own = random.stream(name);
    if (own.chance(share)) limits[name] = own.pick<number>(values);
  }
  return limits;
}
