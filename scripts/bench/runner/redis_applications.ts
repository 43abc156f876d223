// The Redis commands of common web applications, sent by ioredis with one connection per request
// in flight.

import { Redis } from "ioredis";
import { createPool } from "../support/http_connection.ts";
import { type Client, KEY_COUNT, pick, TEXT } from "./clients.ts";

export const APPLICATION_WORKLOADS = ["session", "rate-limit", "mset-10", "mget-10"] as const;

const SESSION_TTL_S = 86_400;
const SESSION_CHANGE_SHARE = 0.1;
const LIMITED_USER_COUNT = 1000;
const WINDOW_MS = 60_000;

/** A fixed-window rate limiter, which returns the count and the rest of the window. */
const RATE_LIMIT = `local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return {count, redis.call('PTTL', KEYS[1])}`;

const pickKeys = (count: number) => Array.from({ length: count }, () => `k${pick(KEY_COUNT)}`);

export function connectAsApplications(port: number, stack: AsyncDisposableStack): Client {
  const lend = createPool(["127.0.0.1"], (host) => {
    const redis = new Redis(port, host);
    stack.defer(() => redis.disconnect());
    return Promise.resolve({ redis, close: () => redis.disconnect() });
  });
  const using = (send: (redis: Redis) => Promise<unknown>) => () =>
    lend(({ redis }) => send(redis).then(() => true));
  let digest: unknown;
  return {
    // As session middleware does, a request reads its session, and then saves or touches it.
    "session": using(async (redis) => {
      const key = `sess:${pick(KEY_COUNT)}`;
      const isKept = await redis.get(key) !== null && Math.random() >= SESSION_CHANGE_SHARE;
      await (isKept ? redis.expire(key, SESSION_TTL_S) : redis.set(key, TEXT, "EX", SESSION_TTL_S));
    }),
    "rate-limit": using(async (redis) => {
      digest ??= await redis.script("LOAD", RATE_LIMIT);
      await redis.evalsha(String(digest), 1, `limit:${pick(LIMITED_USER_COUNT)}`, WINDOW_MS);
    }),
    "mset-10": using((redis) => redis.mset(pickKeys(10).flatMap((key) => [key, TEXT]))),
    "mget-10": using((redis) => redis.mget(pickKeys(10))),
  } satisfies Record<typeof APPLICATION_WORKLOADS[number], unknown>;
}
