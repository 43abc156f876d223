// Generates Redis requests from a grammar, for differential tests. Unlike the templates of
// `random_requests.ts`, these run on keys that were just filled, so that their counts, offsets and
// limits fall within the data, and they combine all options in any order.

import type { SeededRandom } from "../sim/world/random.ts";

/**
 * The syntax of each command. Lowercase words are placeholders, `a|b` is a choice, and `[…]` an
 * option. A leading `~` marks a reply whose order is unspecified, and `?` a random sample.
 */
export const GRAMMAR = `
  SET string|any member [NX|XX] [GET] [EX|PX ttl] [EXAT at] [KEEPTTL]
  GETEX string [EX|PX ttl] [EXAT at] [PERSIST]
  EXPIRE|PEXPIRE any ttl [NX] [XX] [GT] [LT]
  EXPIREAT any at [NX] [XX] [GT] [LT]
  COPY any any [REPLACE]
  RENAME|RENAMENX any any
  GETRANGE string index index
  SETRANGE string count member
  BITCOUNT string index index [BIT|BYTE]
  BITPOS string 0|1 index index [BIT|BYTE]
  BITOP AND|OR|XOR any string string string
  BITFIELD string [OVERFLOW SAT|FAIL|WRAP] [GET field count] [SET field count index] [INCRBY field count index]
  LCS string string [LEN] [IDX] [MINMATCHLEN small] [WITHMATCHLEN]

  LPOP|RPOP list count
  LRANGE|LTRIM list index index
  LINDEX list index
  LSET list index member
  LREM list signed member
  LINSERT list BEFORE|AFTER member member
  LPOS list member [RANK signed] [COUNT small] [MAXLEN count]
  LMOVE list list LEFT|RIGHT LEFT|RIGHT
  LMPOP 2 any list LEFT|RIGHT [COUNT count]
  SORT list|zset [LIMIT index index] [ASC|DESC] [ALPHA] [GET #] [GET weight-*] [GET hash0->m1] [STORE any]
  SORT list|zset BY nosort [LIMIT index index] [ASC|DESC] [GET weight-*] [STORE any]
  SORT|SORT_RO numbers|set [BY weight-*] [LIMIT index index] [ASC|DESC] [GET #] [GET weight-*]

  ~SINTER|SUNION|SDIFF set set set|any
  SINTERSTORE|SUNIONSTORE|SDIFFSTORE any set set
  SINTERCARD 2 set set [LIMIT count]
  ?SRANDMEMBER set index
  ?HRANDFIELD hash index
  ?ZRANDMEMBER zset index

  ZADD zset [NX|XX] [GT|LT] [CH] [INCR] score member
  ZADD zset [NX|XX] [GT|LT] [CH] score member score member score member
  ZRANGE zset index index [REV] [WITHSCORES]
  ZRANGE zset bound bound BYSCORE [REV] [LIMIT index index] [WITHSCORES]
  ZRANGE names name name BYLEX [REV] [LIMIT index index]
  ZRANGESTORE any zset index index [REV]
  ZRANGESTORE any zset bound bound BYSCORE [REV] [LIMIT index index]
  ZRANGESTORE any names name name BYLEX [REV] [LIMIT index index]
  ZRANGEBYSCORE|ZREVRANGEBYSCORE zset bound bound [LIMIT index index] [WITHSCORES]
  ZRANGEBYLEX|ZREVRANGEBYLEX names name name [LIMIT index index]
  ZREMRANGEBYRANK zset index index
  ZREMRANGEBYSCORE|ZCOUNT zset bound bound
  ZREMRANGEBYLEX|ZLEXCOUNT names name name
  ZPOPMIN|ZPOPMAX zset count
  ZMPOP 2 any zset MIN|MAX [COUNT count]
  ZUNION|ZINTER 3 zset zset zset|set [WEIGHTS score score score] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]
  ZUNIONSTORE|ZINTERSTORE any 2 zset zset|names [WEIGHTS score score] [AGGREGATE SUM|MIN|MAX]
  ZDIFF 2 zset zset|names [WITHSCORES]
  ZINTERCARD 2 zset zset|names [LIMIT count]

  XRANGE|XREVRANGE stream edge edge [COUNT count]
  XREAD [COUNT count] STREAMS stream stream id id
  XADD stream [NOMKSTREAM] [MAXLEN count] 99-* member member
  XADD stream MINID = id 99-* member member
  XTRIM stream MAXLEN =|~ count [LIMIT count]
  XTRIM stream MINID =|~ id [LIMIT count]
  XDEL stream id id id
  XACK stream g id id id
  XREADGROUP GROUP g consumer [COUNT count] [NOACK] STREAMS stream >|id
  XPENDING stream g [IDLE idle] edge edge count [consumer]
  XCLAIM stream g consumer idle id id id [RETRYCOUNT small] [FORCE] [JUSTID] [LASTID id]
  XAUTOCLAIM stream g consumer idle edge [COUNT small] [JUSTID]
  XGROUP SETID stream g id|$ [ENTRIESREAD count]
  XGROUP DELCONSUMER stream g consumer
`.split("\n").map((line) => line.trim()).filter((line) => line !== "");

/** Scans, which are compared after a complete iteration. */
export const SCANS = [
  "SCAN 0 [MATCH pattern] [COUNT small] [TYPE STRING|LIST|SET|ZSET|HASH|STREAM]",
  ..."SSCAN set,HSCAN hash,ZSCAN zset".split(",").map((scan) =>
    `${scan} 0 [MATCH pattern] [COUNT small]`
  ),
];

/** Largest number of elements of a key. Every count and index lies around it. */
const SIZE_MAX = 24;
const KINDS = ["string", "list", "numbers", "set", "hash", "zset", "names", "stream"];
/** Kinds that a command may overwrite. A range of names is undefined unless all scores are equal. */
const DESTINATIONS = KINDS.filter((kind) => kind !== "names");

const PLACEHOLDERS: Record<string, (random: SeededRandom) => string | number> = {
  ...Object.fromEntries(KINDS.map((kind) => [kind, (random) => kind + random.int(2)])),
  any: (random) => random.pick(["absent", random.pick(DESTINATIONS) + random.int(2)]),
  member: (random) => `m${random.int(SIZE_MAX)}`,
  small: (random) => 1 + random.int(4),
  signed: (random) => random.int(7) - 3,
  count: (random) => random.int(random.pick([4, SIZE_MAX])),
  index: (random) => random.pick([-1, random.int(5), random.int(2 * SIZE_MAX) - SIZE_MAX]),
  score: (random) => (random.int(20) - 4) / 2,
  bound: (random) => random.pick(["-inf", "+inf", `${random.int(8)}`, `(${random.int(8)}`]),
  name: (random) => random.pick(["-", "+", `[m${random.int(24)}`, `(m${random.int(24)}`]),
  id: (random) => `${random.int(SIZE_MAX)}-1`,
  edge: (random) => random.pick(["-", "+", `${random.int(SIZE_MAX)}`, `(${random.int(24)}-1`]),
  consumer: (random) => `c${random.int(3)}`,
  // The fake node's clock stands still, so only these thresholds have the same effect on both.
  idle: (random) => random.pick([0, 0, 1e9]),
  ttl: (random) => (1 + random.int(4)) * 1e9,
  at: (random) => 4e9 + random.int(4),
  field: (random) => random.pick(["u2", "i4", "u8", "i13"]),
  pattern: (random) => random.pick(["*1*", "m?", "m[0-4]*", "*[^1]", "s*"]),
};

/** Expands a line of the grammar. Adjacent options are shuffled. */
export function expand(syntax: string, random: SeededRandom): string[] {
  const fill = (text: string) =>
    text.split(" ").map((part) => {
      const word = random.pick(part.split("|"));
      return String(PLACEHOLDERS[word]?.(random) ?? word);
    });
  return syntax.replace(/^[~?]/, "").match(/(\[.*?\] ?)+|\S+/g)!.flatMap((part) => {
    if (!part.startsWith("[")) return fill(part);
    const chosen = part.match(/(?<=\[).*?(?=\])/g)!.filter(() => random.chance(0.5));
    const shuffled = chosen.map((option) => ({ option, place: random.float() }))
      .sort((a, b) => a.place - b.place);
    return shuffled.flatMap(({ option }) => fill(option));
  });
}

/** Returns requests that replace all data with two keys of each kind. */
export function fillKeys(random: SeededRandom): string[][] {
  const some = (syntax: string) =>
    Array.from({ length: 6 + random.int(SIZE_MAX - 6) }, () => expand(syntax, random));
  const weights = Array.from({ length: SIZE_MAX }, (_, i) => [`weight-${i}`, `${i * 7 % 24}`]);
  const keys = [0, 1].flatMap((i) => [
    ["SET", `string${i}`, some("member").join("")],
    ["RPUSH", `list${i}`, ...some("m1|m2|member").flat()],
    ["RPUSH", `numbers${i}`, ...some("count").flat()],
    ["SADD", `set${i}`, ...some("count").flat()],
    ["HSET", `hash${i}`, ...some("member member").flat()],
    ["ZADD", `zset${i}`, ...some("score member").flat()],
    ["ZADD", `names${i}`, ...some("0 member").flat()],
    ...some("member member").map((pair, j) => ["XADD", `stream${i}`, `${j + 1}-1`, ...pair]),
    ["XGROUP", "CREATE", `stream${i}`, "g", "0"],
    ...[0, 1, 2].map(() =>
      expand(`XREADGROUP GROUP g consumer COUNT small STREAMS stream${i} >`, random)
    ),
    expand(`XDEL stream${i} id id`, random),
    expand("EXPIRE any ttl", random),
  ]);
  return [["FLUSHALL"], ["MSET", ...weights.flat()], ...keys];
}

/** Returns requests that read everything about the keys of `request`, whatever their types. */
export function readKeys(request: readonly string[]): string[][] {
  const keys = request.filter((word) => word === "absent" || KINDS.includes(word.slice(0, -1)));
  const reads = "TTL,GET,LRANGE 0 -1,SMEMBERS,HGETALL,ZRANGE 0 -1 WITHSCORES,XRANGE - +," +
    "XPENDING g - + 99";
  return [...new Set(keys)].flatMap((key) => [
    ...reads.split(",").map((read) => read.split(" ").toSpliced(1, 0, key)),
    ["XINFO", "GROUPS", key],
  ]);
}
