// Generates random Redis requests from templates, for differential tests.

import type { SeededRandom } from "../sim/world/random.ts";

/**
 * Request templates. The placeholders are `K` (key), `B` (bit offset), `M` (member or field), `N`
 * (small integer), `S` (score), `V` (string), `L` (sorted set whose scores are all 0), `X` (stream)
 * and `I` (stream entry ID). `a|b` picks one alternative, and an empty alternative omits the
 * argument. A leading `~` marks a command whose reply is unordered.
 */
export const REQUESTS_BY_FAMILY = `
  set K V |nx|xx |get|keepttl|nx   get K   getset K V   getdel K   append K V   setrange K N V   getrange K N N   strlen K
  incrbyfloat K S   mget K K K   msetnx K V K V   type K   del K|M K   exists K K   rename K K   renamenx K K
  setbit K B 0|1|1   getbit K B   bitcount K   bitcount K N N |bit|byte   bitpos K 0|1   bitpos K 0|1 N
  bitpos K 0|1 N N |bit   bitop and|or|xor K K K   bitop not K K   lcs K K |len   lcs K K idx |withmatchlen

  bitfield K get u3|i5|u16|i33 B|#N   bitfield K set u3|i5|u8|i40 B|#1 N|200|-200   bitfield K incrby u2|i3|i17 B N get u8 0
  bitfield K overflow sat|fail|wrap|x set|incrby u2|i2|u7 B N incrby i4 B N   bitfield K |get |u64|i0|i8
  bitfield_ro K get u4|i9|x B   bitfield_ro K overflow|set sat|u1 |0 |1

  copy K K |replace   expire K 1000   persist K   getex K |persist

  hset K M V M V   hset K M V M   hmset K M V   hsetnx K M V   hget K M   hmget K M M   ~hgetall K   ~hkeys K   ~hvals K
  hlen K   hexists K M   hstrlen K M   hdel K M M   hincrby K M N   hincrbyfloat K M S   ~hscan K 0   ~hscan K 0 match a*

  lpush K V V   rpush K V V   lpushx K V   rpushx K V   lpop K |N   rpop K |N   llen K   lrange K N N   lindex K N
  lset K N V   linsert K before|after|x V V   lrem K N V   ltrim K N N   lpos K V   lpos K V rank|count|maxlen N
  lpos K V rank N count N maxlen N   rpoplpush K K   lmove K K left|right left|right|up   lmpop 2 K K left|right|x
  lmpop 2 K K left|right count N

  sadd K M M M   srem K M M   ~smembers K   sismember K M   smismember K M M   scard K   smove K K M   ~sinter K K
  ~sunion K K   ~sdiff K K   sinterstore K K K   sunionstore K K K   sdiffstore K K K   sintercard 2 K K
  sintercard 2 K K limit 1   ~sscan K 0 count 100

  zadd K S M S M   zadd K nx|xx|gt|lt|ch |ch|gt S M S M   zadd K |nx|xx|gt|lt incr S M   zincrby K S M   zrem K M M
  zcard K   zscore K M   zmscore K M M   zrank K M   zrevrank K M   zpopmin K |N   zpopmax K |N   zmpop 2 K K min|max
  zmpop 1 K min|max count N   zrange K N N |withscores   zrange K N N rev |withscores|limit   zrevrange K N N |withscores
  zrange K S S byscore |withscores   zrange K (S +inf byscore limit N N   zrange K S S byscore rev |withscores
  zrangebyscore K -inf|S|(S S|(S|+inf |withscores   zrangebyscore K S +inf limit N N   zcount K S|(S|x S|+inf
  zrevrangebyscore K +inf|S S|(S |withscores   zremrangebyrank K N N   zremrangebyscore K S S|(S   zrangestore K K N N |rev
  ~zscan K 0   zunion 2 K K |withscores   zinter 2 K K |withscores   zdiff 2 K K |withscores   zintercard 2 K K
  zunionstore K 2 K K   zunionstore K 2 K K aggregate max|min|sum   zinterstore K 2 K K weights N S   zdiffstore K 2 K K

  zadd L 0 M 0 M   zadd L 0 M 0 M   zrange L [M (M bylex   zrange L - + bylex rev limit N N   zrangebylex L [M|(M|- [M|(M|+|x
  zrevrangebylex L [M|(M|+ [M|(M|-   zlexcount L [M|- (M|+   zremrangebylex L [M (M

  blpop K K 0.001|x   brpop K 0.001|-1   blmove K K left right 0.001   brpoplpush K K 0.001   bzpopmin K K 0.001
  bzpopmax K 0.001   blmpop 0.001 2 K K left|right |count N   bzmpop 0.001 1|x K min|max   lmpop 1|x K left count N|x

  sort K |desc   sort K alpha|x |desc   sort K alpha limit N N   ~sort K by none |desc   ~sort K alpha by k* get # get k*
  ~sort K by k*->M get k*->M|#   sort K alpha store K   sort K alpha get k* store K   sort_ro K alpha |desc|store

  xadd X I M V   xadd X I M V M V   xadd X N-* M V   xadd X I M   xadd X |nomkstream maxlen |= N I M V   xadd X minid I I M V
  xadd X |nomkstream I M V   xadd X maxlen N limit N I M V   xadd X maxlen ~ N minid I I M V   xlen X   type X
  xrange X -|I|(I +|I|(I   xrange X -|x + count N   xrevrange X +|I|(I -|I|(I   xrevrange X + - count N   xdel X I I
  xtrim X maxlen |= N   xtrim X minid|x |= I   xtrim X maxlen ~ N limit N|x   xsetid X I   xsetid X I entriesadded N
  xsetid X I entriesadded N maxdeletedid I   xread |noack streams X X|K I|$ I   xread count N streams X I|$|>|x
  xread block 1|x|-1 streams X 0|$   xread streams X   object encoding X   copy X X |replace   rename X X   del X|M
  xgroup create X g|h I|$|0|x |mkstream   xgroup create X g|h 0 |mkstream entriesread N   xgroup setid X g|h I|$|-
  xgroup destroy X g|h   xgroup createconsumer X g|h a|b   xgroup delconsumer X g|h a|b   xgroup setid X g 0 x
  xreadgroup group g|h a|b |noack streams X >|0|I|$   xreadgroup group g|h a|b count N streams X >|>|0
  xreadgroup group g|h a|b block 1 streams X X > >|I   xack X|K g|h I I|I|x   xpending X g|h   xpending X g|h I + 0 a
  xclaim X|K g|h a|b 0 I I |justid|force|x   xclaim X g|h a|b 0 I force |justid   xclaim X g a 0 I retrycount N lastid I
  xclaim X g a 0 I time|idle N force   xautoclaim X g|h a|b 0|0|x -|I|(I |justid|x   xautoclaim X g|h a|b 0 - count N
  xinfo stream X   xinfo groups X   xinfo stream X full|x |count|x   xinfo consumers X none   xgroup x X   xinfo x
`.split(/ {3}|\n */).map((text) => text.trim()).filter((text) => text !== "");

const MEMBERS = ["a", "b", "c", "aa", "", "é", "5", "10", "b\\u"];
const SCORES = ["0", "1", "2.5", "-1", "3", "1e3", "-0.5", "inf", "-inf", "10"];
/**
 * String values. Appending any of them to 1.5 yields a non-number or a number with few binary
 * digits, which matters because Redis adds other numbers inexactly.
 */
const VALUES = ["x", "y", "0", "-3", "1.5", "x\r\ny"];

function fill(part: string, random: SeededRandom): string {
  return part.replace(/[BIKLMNSVX]/g, (kind) => {
    if (kind === "L") return "texts";
    if (kind === "B") return String(random.int(20));
    if (kind === "K") return `k${random.int(5)}`;
    if (kind === "X") return `stream${random.int(2)}`;
    if (kind === "I") return `${random.int(9)}${random.pick(["", "-0", "-1", "-2", "-3"])}`;
    if (kind === "N") return String(random.int(7) - 2);
    return random.pick(kind === "M" ? MEMBERS : kind === "S" ? SCORES : VALUES);
  });
}

export function generateRequest(template: string, random: SeededRandom): string[] {
  return template.replace("~", "").split(" ").flatMap((part) => {
    const choice = random.pick(part.split("|"));
    return choice === "" ? [] : [fill(choice, random)];
  });
}
