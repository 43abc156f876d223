// The rows of ordinary traffic in the table of costs. Each has the requests of a common library or
// pattern, as a few application servers send them.

import type { Clients, Command } from "./operations.ts";

/** Random choices of one row. */
export interface Choices {
  /** Returns a uniformly distributed integer below `count`. */
  pick(count: number): number;
  /** Returns one of 10,000 IDs, with a Zipf distribution. */
  zipf(): number;
}

export interface TrafficShape {
  readonly name: string;
  /** The rate of an open loop, or the number of tasks of one server that each send in a loop. */
  readonly load: { readonly perSecond: number } | { readonly tasks: number };
  /** Number of watches, in all, that stay open on keys that nobody writes. */
  readonly idleWatches?: number;
  /** Serves one request on a server, whose concurrent requests share its clients. */
  serve(server: Clients, choices: Choices): Promise<unknown>;
}

const VALUE = "v".repeat(200);
const COUNT_IN_WINDOW = `local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], 60000) end
return {count, redis.call('PTTL', KEYS[1])}`;
const ADD_JOB = `local id = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[2], id, ARGV[1])
return redis.call('LPUSH', KEYS[3], id)`;
const TAKE_JOB = `local id = redis.call('RPOP', KEYS[2])
local job = redis.call('HGET', KEYS[1], id)
redis.call('HDEL', KEYS[1], id)
return job`;

const limit = (key: string): Command => ["EVAL", COUNT_IN_WINDOW, 1, key];
const announce = (id: number): Command[] => [["SET", `price:${id}`, id], ["PUBLISH", "prices", id]];

export const TRAFFIC_SHAPES: readonly TrafficShape[] = [{
  name: "cache, Zipf keys",
  load: { perSecond: 1000 },
  serve: ({ redis }, { pick, zipf }) =>
    redis([pick(5) > 0 ? ["GET", `page:${zipf()}`] : ["SET", `page:${zipf()}`, VALUE, "EX", 60]]),
}, {
  name: "counters, Zipf keys",
  load: { perSecond: 1000 },
  serve: ({ redis }, { zipf }) => redis([["INCR", `views:${zipf()}`], ["GET", `views:${zipf()}`]]),
}, {
  name: "sessions",
  load: { perSecond: 500 },
  async serve({ redis }, { pick }) {
    const key = `session:${pick(200)}`;
    await redis([["GET", key]]);
    await redis([pick(2) > 0 ? ["EXPIRE", key, 600] : ["SET", key, VALUE, "EX", 600]]);
  },
}, {
  name: "limiter, 50 keys",
  load: { perSecond: 1000 },
  serve: ({ redis }, { pick }) => redis([limit(`tenant:${pick(50)}`)]),
}, {
  name: "limiter, Zipf keys",
  load: { perSecond: 1000 },
  serve: ({ redis }, { zipf }) => redis([limit(`user:${zipf()}`)]),
}, {
  name: "limiter in MULTI",
  load: { perSecond: 500 },
  serve({ redis }, { zipf }) {
    const key = `address:${zipf()}`;
    return redis([["MULTI"], ["INCR", key], ["EXPIRE", key, 60], ["EXEC"]]);
  },
}, {
  name: "SET and PUBLISH",
  load: { perSecond: 1000 },
  serve: ({ redis }, { pick }) => redis(announce(pick(10_000))),
}, {
  name: "50 of those at once",
  load: { perSecond: 10 },
  serve: ({ redis }, { pick }) =>
    redis(Array.from({ length: 50 }, () => announce(pick(10_000))).flat()),
}, {
  name: "job, added and taken",
  load: { perSecond: 200 },
  async serve({ redis }) {
    await redis([["EVAL", ADD_JOB, 3, "mail:id", "mail:jobs", "mail:wait", VALUE]]);
    await redis([["EVAL", TAKE_JOB, 2, "mail:jobs", "mail:wait"]]);
  },
}, {
  name: "HTTP heartbeats",
  load: { perSecond: 500 },
  serve: ({ http }, { pick }) => http("PUT", `/key/alive/${pick(500)}?ttl=30`, VALUE),
}, {
  name: "SDK transfers",
  load: { perSecond: 200 },
  serve({ kv }, { pick }) {
    const keys = [`customer/${pick(1000)}`, `shop/${pick(100)}`];
    return kv.transact(async (tx) => {
      const [debit, credit] = await Promise.all(keys.map((key) => tx.get<number>(key)));
      tx.set(keys[0], (debit ?? 0) - 1);
      tx.set(keys[1], (credit ?? 0) + 1);
    });
  },
}, {
  name: "locks, 300 idle watches",
  load: { perSecond: 100 },
  idleWatches: 300,
  serve: async ({ kv }, { pick }) => (await kv.lock(`report-${pick(50)}`)).release(),
}, {
  name: "SET on one connection",
  load: { tasks: 20 },
  serve: ({ redis }, { pick }) => redis([["SET", `item:${pick(10_000)}`, VALUE]]),
}];
