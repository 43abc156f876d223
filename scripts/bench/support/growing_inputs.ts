// Redis requests of real programs, each with a size that `largest.ts` varies. The templates use the
// notation of `../stalls/redis_inputs.ts`.

export interface GrowingInput {
  /** Template of the request, or the label of a script. */
  readonly request: string;
  /** Source of a script, which gets the size as its only argument. */
  readonly script?: string;
  /** Templates that load the data, separated by `&&`. They grow with the size too. */
  readonly load?: string;
  /** Whether the request leaves the loaded data as it is. */
  readonly keepsData?: boolean;
  /** Largest size worth trying, at which a request or a stored value reaches its own limit. */
  readonly sizeMax: number;
}

const JOB = "j".repeat(150);
const BITMAP = "SETBIT bits 8000000 1";
const SETS = "SADD a [ m% ] && SADD b [ m%0 ]";
const SORTED_SETS = "ZADD a [ % m% ] && ZADD b [ % m%0 ]";
const STREAM = "( XADD a 1-* user u% action a page p ) && XGROUP CREATE a g 0";
const PENDING = `${STREAM} && ( XREADGROUP GROUP g c COUNT 1 STREAMS a > )`;
const KEYS = "MSET [ k% v ]";

function reads(load: string, sizeMax: number, ...requests: string[]): GrowingInput[] {
  return requests.map((request) => ({ request, load, sizeMax, keepsData: true }));
}

function writes(load: string, sizeMax: number, ...requests: string[]): GrowingInput[] {
  return requests.map((request) => ({ request, load, sizeMax }));
}

function inMulti(...commands: string[]): string[] {
  return commands.map((command) => `MULTI ; ( ${command} ) ; EXEC`);
}

function loop(load: string, sizeMax: number, body: string): GrowingInput {
  const script = `local t = {} for i = 1, tonumber(ARGV[1]) do ${body} end`;
  return { request: `script: ${body}`, script, load, sizeMax };
}

export const GROWING_INPUTS: readonly GrowingInput[] = [
  ...writes("", 130_000, "SADD a [ m% ]", "RPUSH a [ m% ]", "LPUSH a [ m% ]"),
  ...writes("", 65_000, "HSET a [ f% v ]", "ZADD a [ % m% ]", "XADD a * [ f% v ]", KEYS),
  ...writes("", 30_000, `ZADD a [ 1 ${JOB}% ]`, "MSETNX [ k% v ]"),
  ...reads(KEYS, 130_000, "MGET [ k% ]", "EXISTS [ k% ]"),
  ...writes(KEYS, 130_000, "DEL [ k% ]"),
  ...reads(
    SETS,
    100_000,
    ...["SMEMBERS a", "SMISMEMBER a [ m% ]", "SRANDMEMBER a #", "SSCAN a 0 COUNT # MATCH m*"],
    ...["SUNION a b", "SINTER a b", "SDIFF a b", "SUNIONSTORE out a b", "SORT a ALPHA STORE out"],
  ),
  ...writes(SETS, 100_000, "SADD a [ n% ]", "SREM a [ m% ]", "SPOP a #"),
  ...reads(
    SORTED_SETS,
    100_000,
    ...["ZRANGE a 0 -1 WITHSCORES", "ZMSCORE a [ m% ]", "ZRANDMEMBER a # WITHSCORES"],
    ...["ZSCAN a 0 COUNT #", "ZUNION 2 a b WITHSCORES", "ZUNIONSTORE out 2 a b"],
    ...["ZINTERSTORE out 2 a b", "ZDIFFSTORE out 2 a b", "ZRANGESTORE out a 0 -1"],
  ),
  ...writes("ZADD a [ % m% ]", 65_000, "ZADD a [ 1% m% ]", "ZREM a [ m% ]", "ZPOPMIN a #"),
  ...reads("HSET a [ f% v% ]", 100_000, "HGETALL a", "HMGET a [ f% ]", "HRANDFIELD a # WITHVALUES"),
  ...writes("HSET a [ f% v% ]", 100_000, "HDEL a [ f% ]", "COPY a b"),
  ...reads(
    `RPUSH a [ % ] && ${KEYS}`,
    100_000,
    "LRANGE a 0 -1",
    "SORT a",
    "SORT a BY nosort GET k*",
  ),
  ...writes("RPUSH a [ 0 1 ]", 400_000, "LREM a 0 1"),
  ...reads("( SADD s% a b c % )", 10_000, "SUNION [ s% ]", "ZUNIONSTORE out # [ s% ]"),
  ...reads(STREAM, 100_000, "XRANGE a - +", "XREAD STREAMS a 0", "XINFO STREAM a FULL COUNT 0"),
  ...writes(STREAM, 100_000, "XDEL a [ 1-% ]"),
  ...reads(PENDING, 50_000, "XREADGROUP GROUP g c STREAMS a 0", "XPENDING a g - + #"),
  ...reads(PENDING, 50_000, "XCLAIM a g d 0 [ 1-% ]"),
  ...writes(PENDING, 50_000, "XACK a g [ 1-% ]", "XGROUP DELCONSUMER a g c"),
  ...writes(
    "",
    20_000,
    ...inMulti("SET k% v", "INCR n", "HSET h% f v ; EXPIRE h% 100", "ZADD a % m%"),
    ...inMulti(`RPUSH a ${JOB}`, "XADD a * f %", "SADD a m% ; EXPIRE a 100", "APPEND a %"),
  ),
  ...writes(KEYS, 20_000, ...inMulti("GET k%", "DEL k%", "EXPIRE k% 100")),
  ...writes(
    BITMAP,
    5_000,
    ...inMulti("GETBIT bits %00", "SETBIT bits %00 1", "BITFIELD bits INCRBY u8 %00 1"),
    ...inMulti("GETRANGE bits % %", "BITCOUNT bits % %", "STRLEN bits"),
  ),
  loop("", 20_000, "redis.call('SET', 'k' .. i, 'v')"),
  loop(KEYS, 20_000, "redis.call('DEL', 'k' .. i)"),
  loop("", 20_000, `redis.call('HSET', 'job' .. i, 'data', ('x'):rep(200))`),
  loop("", 100_000, "redis.call('ZADD', 'a', i, 'm' .. i)"),
  loop("RPUSH a [ % ]", 100_000, "redis.call('RPOPLPUSH', 'a', 'b')"),
  loop(BITMAP, 100_000, "redis.call('SETBIT', 'bits', i * 70, 1)"),
  loop("", 200_000, "t[i] = cjson.encode({ id = i })"),
  loop("", 50_000_000, "t[1] = i"),
];
