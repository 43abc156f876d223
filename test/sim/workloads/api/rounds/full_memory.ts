// Checks a cluster whose memory is full (invariant: full-node-drains). It must reject each way of
// storing more without any effect, serve each way of reading and removing, and accept writes again
// once it has memory.

import { assert, assertEquals } from "@std/assert";
import { TIMEOUT_MS } from "../environment.ts";
import { Interrupted, Round as RedisRound } from "../redis/round.ts";
import { expectEventually, NodeClient, type Round } from "./round.ts";

/** Redis requests that need memory, on the keys that `FILLING` creates. `@` is their prefix. */
const GROWING = ("SET @new v|APPEND @text more|SETRANGE @text 40 v|SETBIT @text 400 1|INCR @new|" +
  "MSET @new v @newer v|RPUSH @list more|HSET @hash more v|SADD @set more|ZADD @zset 3 more|" +
  "XADD @new * f v|COPY @text @new|SUNIONSTORE @new @set|EVAL return(redis.call('set',KEYS[1],1)) 1 @new")
  .split("|");
const FILLING = [
  "SET @text value",
  "RPUSH @list a b",
  "HSET @hash a 1 b 2",
  "SADD @set a b",
  "ZADD @zset 1 a 2 b",
];
/** Redis requests that need no memory, and their replies. */
const DRAINING = [
  ["GET @text", "value"],
  ["LPOP @list", "a"],
  ["HDEL @hash a", 1],
  ["SREM @set a", 1],
  ["ZREM @zset a", 1],
  ["PEXPIRE @text 100000", 1],
  ["SET @text v", "OK"],
  ["GETDEL @text", "v"],
  ["LLEN @list", 1],
  ["DEL @list @hash", 2],
  ["EXISTS @new", 0],
] as const;

async function play(round: Round, redis: RedisRound, setFull: (isFull: boolean) => void) {
  const { env: { random }, kv, name } = round;
  const prefix = random.pick([`${name}/`, `{${name}}`]);
  const fill = (request: string) => request.replaceAll("@", prefix);
  const [http, session] = [await NodeClient.find(round), await redis.connect()];
  for (const request of FILLING) await session.call(fill(request));
  const queue = kv.queue(name);
  await queue.send(1);
  let probeCount = 0;
  const put = async (key: string) =>
    JSON.parse(
      (await http.send(
        { method: "PUT", path: `/key/${encodeURIComponent(key)}`, body: "v" },
        201,
        503,
      )).text,
    );
  const isRejected = async () =>
    (await put(`${prefix}probe${++probeCount}`)).code === "memory-full";

  setFull(true);
  await expectEventually(round, "the full cluster rejected a put", isRejected);
  // All leaders have heard of a full follower by then.
  await round.env.sleep(1000);
  for (const request of GROWING.filter(() => random.chance(0.5))) {
    const [reply] = await session.send([fill(request)]);
    if (!/OOM /.test(String(reply))) redis.endIfFailed(reply);
    assert(/OOM /.test(String(reply)), `${request} returned ${reply}`);
  }
  const then = ["text", "new"].map((key) => ({ op: "append", key: prefix + key, value: "more" }));
  const problem = await http.post("/txn", { then }, 503);
  if (problem.status === 503 && problem.code !== "memory-full") http.fail(problem);
  assertEquals([problem.code, problem.outcome], ["memory-full", "none"]);
  for (const [request, reply] of DRAINING) await session.expect([fill(request), reply]);
  assertEquals(await (await queue.tryReceive())?.done(), true);
  await kv.clear(prefix, { timeoutMs: TIMEOUT_MS });
  assertEquals(await kv.count(prefix), 0);

  setFull(false);
  await expectEventually(
    round,
    "the cluster accepted a put again",
    async () => !await isRejected(),
  );
}

export async function checkFullMemory(round: Round, setFull: (isFull: boolean) => void) {
  using redis = new RedisRound(round.env, round.name, true);
  try {
    await play(round, redis, setFull);
  } catch (error) {
    if (!(error instanceof Interrupted)) throw error;
  } finally {
    setFull(false);
  }
}
