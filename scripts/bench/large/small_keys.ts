// What the parts of `bench large` share: their result, and the loading of many small keys.

import { send, type Words } from "../stalls/redis_client.ts";

export interface Outcome {
  readonly rows: readonly Record<string, unknown>[];
  readonly holds: boolean;
}

export const KEY_PREFIX = "session:";
export const VALUE = "v".repeat(75);
const BATCH_SIZE = 2000;
const CONNECTIONS = 4;

/** Returns a key of 20 bytes. Consecutive numbers are far apart in key order, as real IDs are. */
export function formatKey(number: number): string {
  const scrambled = Math.imul(number, 0x9e3779b1) >>> 0;
  return `${KEY_PREFIX}${scrambled.toString(16).padStart(12, "0")}`;
}

/** Writes a file with one line for each of the first `count` keys. */
export function writeLines(path: string, count: number, format: (key: string) => string): void {
  for (let first = 0; first < count; first += BATCH_SIZE) {
    const length = Math.min(BATCH_SIZE, count - first);
    const lines = Array.from({ length }, (_, i) => format(formatKey(first + i)));
    Deno.writeTextFileSync(path, lines.join(""), { append: first > 0 });
  }
}

/** Sets the keys from `start` up to `end` through a Redis port. `options` follow each `SET`. */
export async function loadKeys(
  port: number,
  start: number,
  end: number,
  options: Words = [],
): Promise<void> {
  let next = start;
  await Promise.all(Array.from({ length: CONNECTIONS }, async () => {
    while (next < end) {
      const length = Math.min(BATCH_SIZE, end - next);
      const requests = Array.from({ length }, () => ["SET", formatKey(next++), VALUE, ...options]);
      const { error } = await send(port, requests);
      if (error !== undefined) throw new Error(`Cannot load keys: ${error}`);
    }
  }));
}
