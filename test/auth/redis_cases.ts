// One valid request for every Redis command, on the keys that `SEED` creates. The isolation tests
// send each with tokens that must not access those keys. A command without a case fails those
// tests.

/** Seed data. Anything that a request does not name itself contains SECRET or the digits 424. */
export const SEED = [
  "set v/str SECRET",
  "set v/num 424500",
  "set v/{str}SECRET-name 1",
  "set redis-select-3/SECRET-name 1",
  "hset v/hash f SECRET n 424500 SECRET x",
  "rpush v/list SECRET-1 SECRET-2 m",
  "sadd v/set SECRET-1 SECRET-2 SECRET-3",
  "zadd v/zset 1 SECRET-1 2 SECRET-2 3 SECRET-3 424500 m",
  "xadd v/stream 1-1 f SECRET",
  "xadd v/stream 2-1 f SECRET",
  "xgroup create v/stream g 0",
  "xreadgroup GROUP g SECRET-consumer COUNT 1 STREAMS v/stream >",
];

/** Commands that name no key and reveal nothing about other principals' data. */
const WITHOUT_DATA = `
  ping; echo x; auth nobody; hello 3; quit; reset; select 3; client id; client getname;
  client setname x; client setinfo lib-name x; client info; client reply on; client no-evict on;
  client caching yes; client trackinginfo; client getredir; config get *; config set save x;
  slowlog get; slowlog len; slowlog reset; latency latest; lolwut;
  config resetstat; time; role; wait 0 0; save; bgsave; bgrewriteaof; lastsave; shutdown; debug x;
  command; command count; command info get; command docs get; command getkeys get x; command list;
  cluster slots; cluster shards; cluster nodes; cluster info; cluster myid; cluster keyslot x;
  readonly; readwrite; asking; multi; exec; discard; unwatch; function list; function flush;
  function load x; function restore x; function delete x; function dump; function stats;
  function kill; fcall f 0; fcall_ro f 0; module list; acl whoami; memory stats;
  script load return; script exists x; script flush; script kill; script debug no; unsubscribe;
  punsubscribe; sunsubscribe; sentinel get-master-addr-by-name x; sentinel masters;
  sentinel master x; sentinel sentinels x; sentinel replicas x; sentinel slaves x;
  sentinel ckquorum x; sentinel myid`;

/** Commands that concern keys, channels or connections without naming them as keys. */
const WITHOUT_KEYS = `
  info keyspace; monitor; client list; client kill id $VICTIM; client unblock $VICTIM;
  client tracking on bcast prefix v/; client tracking on redirect $VICTIM; scan 0 count 1;
  scan 0 match v/* count 100; keys *; dbsize; randomkey; flushall; flushdb;
  cluster countkeysinslot $SLOT; cluster getkeysinslot $SLOT 10; subscribe v/channel; psubscribe v/*;
  psubscribe *; ssubscribe v/channel; psubscribe __key*; subscribe __keyevent@0__:set;
  subscribe __keyspace@0__:v/str; publish v/channel x; spublish v/channel x; pubsub channels;
  pubsub shardchannels; pubsub numsub v/channel; pubsub shardnumsub v/channel; pubsub numpat`;

const WITH_KEYS = `
  get v/str; set v/str x; set v/str x get; setnx v/new x; setex v/str 9 x; psetex v/str 9000 x;
  getset v/str x; getdel v/str; getex v/str ex 9; mget v/str far; mset v/str x far x;
  msetnx v/new x; strlen v/str; getrange v/str 0 -1; substr v/str 0 -1; append v/str x;
  setrange v/str 0 x; setbit v/str 0 1; getbit v/str 1; bitcount v/str; bitpos v/str 1;
  pfadd v/new a; pfcount v/new; pfcount v/new own/y; pfmerge own/y v/new;
  bitop or own/x v/str; lcs v/str v/str; incr v/num; decr v/num; incrby v/num 2; decrby v/num 2;
  incrbyfloat v/num 0.5; expire v/str 9; pexpire v/str 9000; expireat v/str 9999999999;
  pexpireat v/str 9999999999000; ttl v/str; pttl v/str; expiretime v/str; pexpiretime v/str;
  persist v/str; del v/str; unlink v/str; exists v/str; touch v/str; type v/str; watch v/str;
  rename v/str own/x; renamenx v/str own/x; copy v/str own/x; copy v/str own/x db 3;
  memory usage v/str; object encoding v/str; object refcount v/str; object idletime v/str;
  object freq v/str; bitfield v/str set u8 0 1; bitfield_ro v/str get u8 0;
  set v/str x ifne y get; delex v/str; delex v/str ifne x; msetex 2 own/x x v/str x; dump v/str;
  dump v/hash; restore v/str 0 $PAYLOAD replace; hgetdel v/hash fields 1 f; hscan v/hash 0 novalues;
  zrank v/zset m withscore;

  geoadd v/zset 1 1 x; geopos v/zset m; geohash v/zset m; geodist v/zset m m;
  geosearch v/zset frommember m byradius 9 km; geosearchstore own/x v/zset frommember m bybox 9 9 km;
  georadius v/zset -180 -85 99 km; georadius own/x 0 0 1 m store v/zset; georadius_ro v/zset -180 -85 99 km;
  georadiusbymember v/zset m 9 km storedist own/x; georadiusbymember_ro v/zset m 9 km;

  hset v/hash f x; hmset v/hash f x; hsetnx v/hash g x; hget v/hash f; hmget v/hash f;
  hgetall v/hash; hkeys v/hash; hvals v/hash; hlen v/hash; hexists v/hash f; hstrlen v/hash f;
  hdel v/hash f; hincrby v/hash n 1; hincrbyfloat v/hash n 1; hrandfield v/hash 9; hscan v/hash 0;

  lpush v/list x; rpush v/list x; lpushx v/list x; rpushx v/list x; lpop v/list; rpop v/list 9;
  llen v/list; lrange v/list 0 -1; lindex v/list 0; lset v/list 0 x; linsert v/list before m x;
  lrem v/list 0 m; ltrim v/list 0 0; lpos v/list m; lmove v/list own/x left left;
  rpoplpush v/list own/x; lmpop 1 v/list left; blpop v/list 0.01; brpop v/list 0.01;
  blmpop 0.01 1 v/list left; blmove v/list own/x left left 0.01; brpoplpush v/list own/x 0.01;
  sort v/list alpha; sort v/list alpha store own/x; sort_ro v/list alpha;
  sort own/list by nosort get v/*; sort_ro own/list by nosort get v/*;

  sadd v/set x; srem v/set x; smembers v/set; sismember v/set x; smismember v/set x; scard v/set;
  spop v/set; srandmember v/set; smove v/set own/x x; sinter v/set; sunion v/set; sdiff v/set;
  sinterstore own/x v/set; sunionstore own/x v/set; sdiffstore own/x v/set; sintercard 1 v/set;
  sscan v/set 0;

  zadd v/zset 1 x; zadd v/zset ch incr 1 m; zincrby v/zset 1 m;
  zrem v/zset x; zcard v/zset; zscore v/zset x;
  zmscore v/zset x; zrank v/zset x; zrevrank v/zset x; zpopmin v/zset; zpopmax v/zset;
  zmpop 1 v/zset min; bzpopmin v/zset 0.01; bzpopmax v/zset 0.01; bzmpop 0.01 1 v/zset min;
  zrandmember v/zset; zscan v/zset 0; zrange v/zset 0 -1; zrevrange v/zset 0 -1;
  zrangebyscore v/zset 0 9; zrevrangebyscore v/zset 9 0; zrangebylex v/zset - +;
  zrevrangebylex v/zset + -; zrangestore own/x v/zset 0 -1; zcount v/zset 0 9; zlexcount v/zset - +;
  zremrangebyrank v/zset 0 0; zremrangebyscore v/zset 0 1; zremrangebylex v/zset - +;
  zunion 1 v/zset; zinter 1 v/zset; zdiff 1 v/zset; zintercard 1 v/zset; zunionstore own/x 1 v/zset;
  zinterstore own/x 1 v/zset; zdiffstore own/x 1 v/zset;

  xadd v/stream * f x; xlen v/stream; xrange v/stream - +; xrevrange v/stream + -; xdel v/stream 1-1;
  xtrim v/stream maxlen 0; xsetid v/stream 9-9; xread streams v/stream 0;
  xread block 10 streams v/stream 0; xreadgroup group g c streams v/stream >;
  xgroup create v/stream h 0; xgroup setid v/stream g 0; xgroup destroy v/stream g;
  xgroup createconsumer v/stream g c; xgroup delconsumer v/stream g c; xack v/stream g 1-1;
  xpending v/stream g; xclaim v/stream g c 0 1-1; xautoclaim v/stream g c 0 0; xinfo stream v/stream;
  xinfo groups v/stream; xinfo consumers v/stream g;

  eval return(redis.call('getset','v/str','x')) 0; eval_ro return(redis.call('get','v/str')) 0;
  evalsha $SHA 1 v/str; evalsha_ro $SHA 1 v/str`;

/** The script whose hash replaces `$SHA`. */
export const SCRIPT = "return redis.call('get', KEYS[1])";

function parse(requests: string): string[] {
  return requests.split(";").map((request) => request.trim());
}

export const CASES = {
  withoutData: parse(WITHOUT_DATA),
  withoutKeys: parse(WITHOUT_KEYS),
  withKeys: parse(WITH_KEYS),
};
