// Checks the Redis commands that act on an entire database. They would involve every group of keys,
// so they run once, at the end of a run.

import { assertEquals } from "@std/assert";
import type { RedisUser } from "./redis_user.ts";

/** With shrunk batch sizes, a flush takes a log entry for every key or two. */
const TIMEOUT_MS = 60_000;

/** Requests and their replies. The key `foo` is in slot 12182. */
export const KEYSPACE_STEPS: readonly (readonly [request: string, reply: unknown])[] = [
  ["SELECT 1", "OK"],
  ["SET a 1", "OK"],
  ["RANDOMKEY", "a"],
  ["MSET b 2 c 3", "OK"],
  ["DBSIZE", 3],
  ["FLUSHDB", "OK"],
  ["DBSIZE", 0],
  ["SET a abcd", "OK"],
  ["SET b abxd", "OK"],
  ["LCS a b IDX MINMATCHLEN 2", ["matches", [[[0, 1], [0, 1]]], "len", 3]],
  ["RPUSH c 2 1", 2],
  ["SORT c DESC ASC", ["1", "2"]],
  ["FLUSHDB ASYNC", "OK"],
  ["SELECT 0", "OK"],
  ["FLUSHALL SYNC", "OK"],
  ["RANDOMKEY", null],
  ["SET foo 1", "OK"],
  ["CLUSTER COUNTKEYSINSLOT 12182", 1],
  ["CLUSTER GETKEYSINSLOT 12182 5", ["foo"]],
];

/** Runs the steps, which delete all keys, until a limit causes a rejection. */
export async function checkKeyspace(user: RedisUser): Promise<void> {
  for (const [request, expected] of KEYSPACE_STEPS) {
    const [reply] = await user.send([request.split(" ")], TIMEOUT_MS);
    if (reply instanceof Error) return user.env.onError(reply.message);
    assertEquals(reply, expected, request);
  }
}
