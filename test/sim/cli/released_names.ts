// Translates the names of options and limits that released schedules and command lines contain.

const CURRENT_NAMES: ReadonlyMap<string, string> = new Map([
  // The next entry keeps the name of the random stream.
  ["WATCH_QUEUES_SIZE_BYTES_MAX", "RESPONSES_SIZE_BYTES_MAX"],
  ["ANSWERS_SIZE_BYTES_MAX", "RESPONSES_SIZE_BYTES_MAX"],
  ["ANSWERS_WAITING_MAX", "RESPONSES_WAITING_MAX"],
  ["ANSWER_CHUNK_SIZE_BYTES", "RESPONSE_CHUNK_SIZE_BYTES"],
  ["CALLS_ANSWER_LENGTH_MAX", "CALLS_RESPONSE_LENGTH_MAX"],
  ["EXPORT_PAGE_SIZE", "LIST_PAGE_SIZE_DEFAULT"],
  // The next entry keeps the name of the random stream.
  ["LIST_PAGE_SIZE_DEFAULT", "LIST_PAGE_SIZE_DEFAULT"],
  ["MOMENTS_PER_TOKEN_MAX", "SNAPSHOTS_PER_TOKEN_MAX"],
  ["REDIS_ANSWERS_SIZE_BYTES_MAX", "REDIS_READ_RESULTS_SIZE_BYTES_MAX"],
  ["SCAN_ANSWER_SIZE_BYTES_MAX", "SCAN_RESPONSE_SIZE_BYTES_MAX"],
  ["TOGETHER_HELD_MAX", "READ_MANY_HELD_MAX"],
  ["TXN_ANSWER_SIZE_BYTES_MAX", "TXN_RESPONSE_SIZE_BYTES_MAX"],
  ["TXN_FINISHED_TOGETHER_MAX", "TXN_RECOVERIES_MAX"],
  ["copiers", "cacheClients"],
  ["futileChance", "failingTxnChance"],
  ["spreaders", "listAppenders"],
]);
const RELEASED_NAMES = new Map(
  [...CURRENT_NAMES].map(([released, current]) => [current, released]),
);

/** Replaces each released name in a schedule or a list of limits by its current name. */
export function withCurrentNames(text: string): string {
  return text.replace(/\w+/g, (name) => CURRENT_NAMES.get(name) ?? name);
}

/** Returns the name of a limit's random stream, which renaming the limit does not change. */
export function toStreamName(limit: string): string {
  return RELEASED_NAMES.get(limit) ?? limit;
}
