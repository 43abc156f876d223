// The most expensive inputs of every Redis command, as templates.
//
//   @name     the key of a fixture
//   $name     a long word of `TEXTS`
//   #         the size, which the benchmark lowers until the node accepts the request
//   [ … ]     words that are repeated `#` times; `%` is the number of the repetition, shuffled
//   ( … ; … ) the same for whole requests
//   ;         separates the requests of a pipeline

import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import type { Words } from "./redis_client.ts";
import { REDIS_WORDS_MAX } from "../../../src/base/limits.ts";

const MiB = 1024 * 1024;

function noise(length: number): string {
  return Array.from(
    { length },
    () => String.fromCharCode(48 + Math.floor(Math.random() * 75)),
  ).join("");
}

const TEXTS: Readonly<Record<string, string>> = {
  noise: noise(8 * MiB),
  half: noise(MiB / 2),
  large: noise(7 * MiB),
  zeros1m: "\0".repeat(MiB),
  zeros: "\0".repeat(8 * MiB),
  medium: "\x01".repeat(16_000),
  huge: "7".repeat(15 * MiB) + "x",
  digits: "1".repeat(4900),
  lcs: noise(4090),
  a4k: "a".repeat(4000),
  a500k: "a".repeat(500_000),
  class: `*[${"q".repeat(200_000)}]`,
  backtrack: `*${"a".repeat(2000)}b*`,
  loop: "while true do end",
  calls: "while true do redis.call('get',KEYS[1]) end",
  upper: "local s=('x'):rep(2^23) while true do s:upper() end",
  writes: "for i=1,20000 do redis.call('hset','written'..i,'f',i) end",
  // With several partitions, these two commit by two-phase commit, with the largest possible part.
  compares: "for i=1,64990 do redis.call('exists','{a}'..i) end redis.call('mset','{a}',1,'{b}',1)",
  spans: "for i=1,19990 do redis.call('set','{a}w'..i,i) end redis.call('set','{b}',1)",
  scans: "for _,k in ipairs(redis.call('keys','k1*')) do redis.call('exists',k) end",
  giant: "local s,t=('x'):rep(1e6),{} for i=1,2000 do t[i]=s end return t",
  source: "local a=1 " + "a=a+1 ".repeat(MiB),
  library: "#!lua name=l\nfor i=1,200 do redis.register_function('f'..i,function() end) end " +
    "redis.register_function{function_name='size',flags={'no-writes'}," +
    "callback=function(keys) return redis.call('zcard',keys[1]) end}",
  endless: "#!lua name=e\nwhile true do end",
  copier: "return redis.call('restore',KEYS[2],0,redis.call('dump',KEYS[1]),'replace')",
};

/** Data that inputs refer to. It is loaded on first use, and again after a command has shrunk it. */
export interface Fixture {
  /** The template that is sent for each batch. */
  readonly load: string;
  readonly size: number;
  readonly batch: number;
  /** The template that follows the batches. */
  readonly finish?: string;
}

function members(load: string, size = 100_000, batch = 10_000): Fixture {
  return { load, size, batch };
}

function single(load: string): Fixture {
  return { load, size: 1, batch: 1 };
}

export const FIXTURES: Readonly<Record<string, Fixture>> = {
  noise: single("SET @ $noise"),
  sketch: single(`PFADD @ ${Array.from({ length: 4000 }, (_, i) => i).join(" ")}`),
  zeros: single("SET @ $zeros"),
  lcs: single("SET @ $lcs"),
  medium: single("SET @ $medium"),
  compressed: members("MSET [ z% $zeros1m ]", 300, 4),
  number: single("SET @ 1"),
  hash: members("HSET @ [ m% v% ]"),
  set: members("SADD @ [ m% ]"),
  zset: members("ZADD @ [ %.5 m% ]", 100_000, 5000),
  places: members("GEOADD @ [ 1.% 2.% m% ]", 100_000, 5000),
  library: single("FUNCTION LOAD REPLACE $library ; ZADD @ 1 m"),
  list: members("RPUSH @ [ % ]"),
  ones: members("RPUSH @ [ 0 1 ]", 500_000),
  fat: members("RPUSH @ [ $half ]", 140, 4),
  short: members("SADD @ [ % ]", 2000, 2000),
  fatset: single("SADD @ $a500k"),
  fathash: single("HSET @ $a500k v f $half"),
  fatzset: single("ZADD @ 1 $a500k"),
  stream: {
    ...members("( XADD @ * f % )", 100_000, 1000),
    finish: "XGROUP CREATE @ g 0 ; XGROUP CREATE @ p 0" +
      " ; XREADGROUP GROUP p c COUNT 5000 STREAMS @ >".repeat(20),
  },
  ids: {
    ...members("( XADD @ 1-* f v )", 30_000, 1000),
    finish: "XGROUP CREATE @ p 0" + " ; XREADGROUP GROUP p c COUNT 5000 STREAMS @ >".repeat(6),
  },
  consumers: {
    ...members("( XGROUP CREATE @ g% 0 MKSTREAM ; XGROUP CREATECONSUMER @ g0 c% )", 5000, 250),
  },
  keys: { ...members("MSET [ k% v ]", 1_000_000), finish: "MSET $a4k v" },
};

/** Commands whose work does not depend on the data, each with arguments that it accepts. */
const CONSTANT = (
  "ping,echo x,auth x,hello 3,quit,reset,select 1,client id,client getname,client setname x," +
  "client setinfo lib-name x,client info,client list,client kill id 0,client unblock 0," +
  "client reply on,client no-evict on,client caching yes,client trackinginfo,client getredir,info all," +
  "slowlog get -1,slowlog len,slowlog reset,latency latest," +
  "config set save x,config resetstat,time,role,wait 0 0,save,bgsave,bgrewriteaof,lastsave," +
  "shutdown abort,debug x,command,command count,command list,cluster slots,cluster shards," +
  "cluster nodes,cluster info,cluster myid,cluster keyslot x,readonly,readwrite,asking,multi," +
  "discard,unwatch,lolwut,function list,function flush,script flush,script kill,script debug no," +
  "sentinel get-master-addr-by-name x,sentinel masters,sentinel master x,sentinel sentinels x," +
  "sentinel replicas x,sentinel slaves x,sentinel ckquorum x,sentinel myid," +
  "function dump,function stats,function kill,function delete x,module list,acl whoami,memory stats," +
  "pubsub numpat,evalsha x 0,evalsha_ro x 0"
).split(",");

const SCRIPTS = [
  "$loop 0",
  "$calls 1 @number",
  "$upper 0",
  "$writes 0",
  "$compares 0",
  "$spans 0",
  "$scans 0 @keys",
  "$giant 0",
  "$source 0",
];
const ALGEBRA = ["@set @set", "@set @short", "[ @short ]", "[ k% ]"];
const SORTED_ALGEBRA = ["2 @zset @zset", "2 @zset @set", "# [ @short ]", "# [ k% ]"];
const SORTS = [
  "@list",
  "@set ALPHA",
  "@list BY k* GET k*",
  "@short [ GET x ]",
  "@fat ALPHA",
  "@short BY x GET $a500k*",
];

/** The arguments of commands, by the names of the commands that share them. */
const ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  "client|tracking": ["on bcast [ prefix p%: ]"],
  "config|get": ["[ *%* ]", "$class"],
  "command|info command|docs": ["[ get ]"],
  "command|getkeys": ["mget [ k% ]"],
  "cluster|countkeysinslot": ["@keys 1"],
  "cluster|getkeysinslot": ["@keys 1 1000000"],
  "get strlen getdel getex bitcount type ttl pttl expiretime pexpiretime persist": ["@zeros"],
  "set setnx getset": ["@number $noise"],
  "setex psetex": ["x 100000 $noise"],
  "mget": ["[ k% ]", "[ @zeros ]", "[ @noise ]"],
  "mset msetnx": ["[ n% v ]", "[ b% $half ]"],
  "msetex": ["# [ n% v ] EX 1000"],
  "delex": ["@noise IFEQ $large"],
  "dump": ["@noise", "@zset", "@stream"],
  "restore": ["out 0 $large REPLACE"],
  "hgetdel": ["@hash FIELDS # [ m% ]"],
  "geoadd": ["out [ 1.% 2.% m% ]", "@places [ 1.% 2.% m% ]"],
  "geopos geohash": ["@places [ m% ]"],
  "geodist": ["@places m1 m2"],
  "geosearch": [
    "@places FROMLONLAT 1.5 2.5 BYRADIUS 900 km COUNT # WITHCOORD WITHDIST",
    "@places FROMLONLAT 1.5 2.5 BYBOX 900 900 km COUNT # ANY",
  ],
  "geosearchstore": ["out @places FROMLONLAT 1.5 2.5 BYRADIUS 900 km COUNT # ANY"],
  "georadius georadius_ro": ["@places 1.5 2.5 900 km COUNT # ANY"],
  "georadiusbymember georadiusbymember_ro": ["@places m1 0 m"],
  "fcall fcall_ro": ["size 1 @library"],
  "function|load": ["REPLACE $library", "$endless"],
  "function|restore": ["$large"],
  "getrange substr": ["@zeros 0 -1"],
  "append": ["@number $large"],
  "setrange": ["@zeros 1 $large"],
  "setbit": ["@zeros 8000000 1"],
  "getbit bitpos": ["@zeros 1"],
  "bitop": ["xor out [ @noise ]", "not out @noise", "and out [ k% ]"],
  "bitfield": ["@noise [ incrby u8 % 1 ]"],
  "bitfield_ro": ["@noise [ get i64 % ]"],
  "pfadd": ["out [ % ]", "out [ $half ]"],
  "pfcount pfmerge": ["[ n% ]", "[ @sketch ]"],
  "lcs": ["@lcs @lcs IDX"],
  "incr decr": ["@number"],
  "incrby decrby": ["@number 1"],
  "incrbyfloat": ["float $digits"],
  "expire pexpire expireat pexpireat": ["@noise 9000000000000"],
  "del unlink": ["[ n% ]", "@ones"],
  "exists touch watch": ["[ k% ]", "[ @noise ]", "@ids ".repeat(19) + "@ids"],
  "rename renamenx": ["@hash out"],
  "copy": ["@zset out REPLACE", "@ones out REPLACE"],
  "hset hmset": ["out [ f% v ]", "@hash [ m% w ]"],
  "hsetnx": ["@hash f $half"],
  "hget hexists hstrlen": ["@fathash f"],
  "hmget": ["@hash [ m% ]", "@fathash [ f ]"],
  "hgetall hkeys hvals hlen": ["@hash"],
  "hdel": ["@hash [ m% ]"],
  "hincrby": ["out f 1"],
  "hincrbyfloat": ["out f $digits"],
  "hrandfield": ["@hash -# WITHVALUES", "@hash # WITHVALUES", "@fathash -# WITHVALUES"],
  "hscan": ["@hash 0 COUNT # MATCH $class", "@fathash 0 MATCH $backtrack"],
  "lpush rpush": ["out [ % ]", "@list [ % ]"],
  "lpushx rpushx": ["@list [ % ]"],
  "lpop rpop": ["@list #", "@fat #"],
  "llen": ["@ones"],
  "lrange": ["@ones 0 #", "@fat 0 #"],
  "lindex": ["@fat 70"],
  "lset": ["@fat 70 $half"],
  "linsert": ["@ones before x y", "@fat before $half y"],
  "lrem": ["@ones # 1"],
  "ltrim": ["@ones 1 1"],
  "lpos": ["@ones 1 COUNT #", "@ones x"],
  "lmove": ["@fat @fat left right"],
  "rpoplpush": ["@fat @fat"],
  "lmpop": ["1 @list left count #", "# [ n% ] left"],
  "blpop brpop bzpopmin bzpopmax": ["[ n% ] 0.01"],
  "blmpop": ["0.01 1 @list left count #"],
  "blmove": ["@fat @fat left right 1"],
  "brpoplpush": ["@fat @fat 1"],
  "bzmpop": ["0.01 1 @zset min count #"],
  "sadd": ["out [ m% ]", "@set [ n% ]"],
  "srem smismember": ["@set [ m% ]"],
  "smembers scard": ["@set"],
  "sismember": ["@fatset $a500k"],
  "spop": ["@set #"],
  "srandmember": ["@set -#", "@set #", "@short -#", "@fatset -#"],
  "smove": ["@fatset out $a500k"],
  "sinter sunion sdiff": ALGEBRA,
  "sinterstore sunionstore sdiffstore": ALGEBRA.map((sets) => `out ${sets}`),
  "sintercard": ["2 @set @set", "# [ @short ]"],
  "sscan": ["@set 0 COUNT # MATCH $class", "@fatset 0 MATCH $backtrack"],
  "zadd": ["out [ % m% ]", "@zset [ % m% ]"],
  "zincrby": ["@fatzset 1 $a500k"],
  "zrem zmscore": ["@zset [ m% ]"],
  "zcard": ["@zset"],
  "zscore zrank zrevrank": ["@fatzset $a500k"],
  "zpopmin zpopmax": ["@zset #"],
  "zmpop": ["1 @zset min count #"],
  "zrandmember": ["@zset -# WITHSCORES", "@zset # WITHSCORES", "@fatzset -#"],
  "zscan": ["@zset 0 COUNT #", "@fatzset 0 MATCH $backtrack"],
  "zrange zrevrange zrangebyscore": ["@zset 0 # WITHSCORES"],
  "zrevrangebyscore": ["@zset # 0 WITHSCORES"],
  "zrangebylex zlexcount zremrangebylex": ["@zset - +"],
  "zrevrangebylex": ["@zset + -"],
  "zrangestore": ["out @zset 0 #"],
  "zcount zremrangebyrank zremrangebyscore": ["@zset 0 #"],
  "zunion zinter zdiff zintercard": SORTED_ALGEBRA,
  "zunionstore zinterstore zdiffstore": SORTED_ALGEBRA.map((sets) => `out ${sets}`),
  "sort": [...SORTS, "@list LIMIT 0 # STORE out"],
  "sort_ro": SORTS,
  "xadd": ["out * [ f% v ]", "@ids MAXLEN 1 * f v"],
  "xlen": ["@consumers"],
  "xrange": ["@stream - + COUNT #"],
  "xrevrange": ["@stream + - COUNT #"],
  "xdel": ["@ids [ 1-% ]"],
  "xtrim": ["@ids MAXLEN 1"],
  "xsetid": ["@consumers 9-9"],
  "xread": ["COUNT # STREAMS @stream 0", "STREAMS [ n% ] [ 0 ]"],
  "xreadgroup": ["GROUP g c COUNT # STREAMS @stream >", "GROUP p c COUNT # STREAMS @stream 0"],
  "xgroup|create": ["@consumers new 0"],
  "xgroup|setid": ["@ids p 0"],
  "xgroup|destroy": ["@ids p"],
  "xgroup|createconsumer": ["@ids p $half"],
  "xgroup|delconsumer": ["@ids p c"],
  "xack": ["@ids p [ 1-% ]"],
  "xpending": ["@stream p - + #", "@stream p - + 1 nobody", "@consumers g0"],
  "xclaim": ["@ids p d 0 [ 1-% ]"],
  "xautoclaim": ["@stream p d 0 0 COUNT #"],
  "xinfo|stream": ["@stream FULL COUNT #", "@consumers FULL"],
  "xinfo|groups": ["@consumers"],
  "xinfo|consumers": ["@consumers g0"],
  "memory|usage object|encoding object|refcount object|idletime object|freq": ["@zset"],
  "scan": ["@keys 0 COUNT #", "@keys 0 COUNT # MATCH $class"],
  "keys": ["@keys *", "@keys $class", "@keys $backtrack"],
  "dbsize randomkey flushall flushdb": ["@keys"],
  "eval eval_ro": SCRIPTS,
  "script|load": ["$source"],
  "script|exists": ["[ % ]"],
  "subscribe ssubscribe unsubscribe sunsubscribe pubsub|numsub pubsub|shardnumsub": ["[ c% ]"],
  "psubscribe punsubscribe": ["[ *%* ]", "$class"],
  "publish spublish": ["c $half"],
  "pubsub|channels pubsub|shardchannels": ["$backtrack"],
};

/** Inputs that consist of several requests. */
const PIPELINES: Readonly<Record<string, readonly string[]>> = {
  exec: [
    "SET n% v",
    "RPUSH out %",
    "GET @zeros",
    "BITCOUNT @noise",
    "SETBIT @noise % 1",
    "LCS @lcs @lcs",
    "SMEMBERS @short",
    "SMEMBERS @set",
    "HGET @fathash f",
    "SADD out % ; TYPE out",
    "COMMAND",
  ].map((request) => `MULTI ; ( ${request} ) ; EXEC`),
  restore: ["EVAL $copier 2 @zset out", "EVAL $copier 2 @stream out", "EVAL $copier 2 @noise out"],
  monitor: ["MONITOR ; RESET"],
  publish: ["PSUBSCRIBE [ *%a$a4k* ] ; HELLO 3 ; PUBLISH $a4k x"],
};

/** Requests of several milliseconds each. Repeating them more often only uses up the time limit. */
const SLOW_REQUEST = /BITCOUNT|LCS|SMEMBERS @set|COMMAND/;

/** Fixtures that consist of many keys. An input names them only to have them loaded. */
const UNNAMED = new Set(["@keys"]);

/** Returns the templates by command name. Throws if a command of the table has none. */
export function redisInputs(): Map<string, string[]> {
  const inputs = new Map<string, string[]>();
  const add = (name: string, template: string) =>
    inputs.set(name, [...inputs.get(name) ?? [], template]);
  for (const template of CONSTANT) {
    const [first, second] = template.split(" ");
    const name = COMMAND_TABLE.named(`${first}|${second}`) ? `${first}|${second}` : first;
    add(name, `${template} ; `.repeat(99) + template);
  }
  for (const [names, templates] of Object.entries(ARGUMENTS)) {
    for (const name of names.split(" ")) {
      for (const template of templates) add(name, `${name.replace("|", " ")} ${template}`);
    }
  }
  for (const [name, templates] of Object.entries(PIPELINES)) {
    for (const template of templates) add(name, template);
  }
  for (const { name, arity } of COMMAND_TABLE.all()) {
    if (!inputs.has(name)) throw new Error(`Cannot measure ${name}: add it to redis_inputs.ts`);
    // Every command also gets the longest word that a request may have, first and last.
    const words = name.split("|");
    const count = Math.abs(arity) - words.length;
    for (let at = 0; at < count; at++) {
      const rest = Array.from({ length: count }, (_, i) => i === at ? "$huge" : "1");
      const isBlocking = COMMAND_TABLE.named(name)!.flags.includes("blocking");
      if (at === count - 1 || at === 0 && !isBlocking) add(name, [...words, ...rest].join(" "));
    }
  }
  return inputs;
}

export function fixturesOf(template: string): string[] {
  return [...new Set(template.match(/(?<=@)\w+/g))];
}

/** Returns the largest size worth trying, or 1 if the template has no size. */
export function largestSize(template: string): number {
  const tokens = template.split(" ");
  if (tokens.includes("(")) return SLOW_REQUEST.test(template) ? 200 : 10_000;
  if (!tokens.includes("[")) return template.includes("#") ? 1_000_000 : 1;
  const sizeBytes = (size: number) =>
    expand(template, size).flat().reduce((sum, word) => sum + word.length + 32, 0);
  const wordCount = (size: number) => expand(template, size).flat().length;
  return Math.floor(Math.min(
    15 * MiB / (sizeBytes(2) - sizeBytes(1) + 5),
    (REDIS_WORDS_MAX - 10) / (wordCount(2) - wordCount(1)),
  ));
}

/** Returns the requests of a template. `offset` is added to the number of each repetition. */
export function expand(template: string, size: number, offset = 0): Words[] {
  const requests: string[][] = [[]];
  const emit = (token: string, index: number) => {
    if (token === ";") return void requests.push([]);
    if (UNNAMED.has(token)) return;
    const word = token.includes("%") ? token.replace("%", String(index)) : token;
    requests.at(-1)!.push(
      /[#$]/.test(word)
        ? word.replace("#", String(size)).replace(/\$(\w+)/, (_, name) => TEXTS[name])
        : word,
    );
  };
  const tokens = template.split(" ");
  for (let at = 0; at < tokens.length; at++) {
    const closing = { "[": "]", "(": ")" }[tokens[at]];
    if (closing === undefined) {
      emit(tokens[at], 0);
      continue;
    }
    const group = tokens.slice(at + 1, at = tokens.indexOf(closing, at));
    for (let i = 0; i < size; i++) {
      if (i > 0 && closing === ")") requests.push([]);
      // 1,000,003 is a prime, so this visits every number below `size` once.
      for (const token of group) emit(token, offset + i * 1_000_003 % size);
    }
  }
  return requests;
}
