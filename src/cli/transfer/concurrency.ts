// Bounded concurrency for the requests of the backup and migration commands.

/**
 * Calls `work` for each item, at most `limit` at a time. After a failure it starts no further call,
 * waits for those in flight, and throws.
 */
export async function forEachLimited<T>(
  items: Iterable<T>,
  limit: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const waiting = [...items].reverse();
  // Reach: FOLLOW_DUMP_CONCURRENCY, FOLLOW_POLL_CONCURRENCY, FOLLOW_REQUESTS_MAX
  const errors: unknown[] = [];
  await Promise.all(Array.from({ length: limit }, async () => {
    while (waiting.length > 0 && errors.length === 0) {
      await work(waiting.pop()!).catch((error) => errors.push(error));
    }
  }));
  if (errors.length > 0) throw errors[0];
}
