// Tests the commands on ranges of sorted sets. The expected replies are those of Redis 7.0.

import { defineEdits } from "./fake_collections.ts";

Deno.test(defineEdits("a range is read in either direction, and within its LIMIT", [
  ["ZADD z 1 a 2 b 3 c 4 d", 4, "z"],
  ["ZRANGE z 1 2", ["b", "c"]],
  ["ZRANGE z 0 0 REV WITHSCORES", ["d", "4"]],
  ["ZREVRANGE z 1 -2", ["c", "b"]],
  ["ZRANGE z (1 3 BYSCORE", ["b", "c"]],
  ["ZRANGE z (4 2 BYSCORE REV", ["c", "b"]],
  ["ZRANGE z 3 2 BYSCORE", []],
  ["ZRANGEBYSCORE z -inf inf LIMIT 1 2 WITHSCORES", ["b", "2", "c", "3"]],
  ["ZRANGEBYSCORE z -inf inf LIMIT 0 0", []],
  ["ZRANGEBYSCORE z -inf inf LIMIT 1 -1", ["b", "c", "d"]],
  ["ZRANGEBYSCORE z 2 inf LIMIT -1 2", []],
  ["ZRANGEBYSCORE z 1 2 LIMIT 3 1", []],
  ["ZREVRANGEBYSCORE z inf -inf LIMIT 1 2", ["c", "b"]],
  ["ZREVRANGEBYSCORE z inf -inf LIMIT 0 0", []],
  ["ZREVRANGEBYSCORE z inf -inf LIMIT 1 -1", ["c", "b", "a"]],
  ["ZCOUNT z 2 (4", 2],
  ["ZCOUNT z 4 1", 0],
]));

Deno.test(defineEdits("a lexicographic range includes or excludes each bound", [
  ["ZADD z 0 a 0 b 0 c 0 d", 4, "z"],
  ["ZRANGE z [b (d BYLEX", ["b", "c"]],
  ["ZRANGEBYLEX z (b [d", ["c", "d"]],
  ["ZRANGEBYLEX z - + LIMIT 1 1", ["b"]],
  ["ZRANGEBYLEX z + -", []],
  ["ZREVRANGEBYLEX z [c -", ["c", "b", "a"]],
  ["ZLEXCOUNT z (a (c", 1],
  ["ZLEXCOUNT z a +", "error: ERR min or max not valid string range item"],
  ["ZREMRANGEBYLEX z (a (b", 0],
  ["ZREMRANGEBYLEX z [b [c", 2, "z"],
  ["ZRANGE z 0 -1", ["a", "d"]],
]));

Deno.test(defineEdits("a range command rejects the options that its form does not have", [
  [
    "ZRANGE z 0 1 LIMIT 0 1",
    "error: ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
  ],
  ["ZRANGE z 0 1 BYSCORE LIMIT 0", "error: ERR syntax error"],
  ["ZRANGE z 0 1 OTHER", "error: ERR syntax error"],
  ["ZRANGE z 0 1 OTHER 0 1", "error: ERR syntax error"],
  [
    "ZRANGE z - + BYLEX WITHSCORES",
    "error: ERR syntax error, WITHSCORES not supported in combination with BYLEX",
  ],
  ["ZRANGEBYSCORE z 0 1 REV", "error: ERR syntax error"],
  ["ZREVRANGE z 0 1 BYSCORE", "error: ERR syntax error"],
  ["ZRANGESTORE d z 0 1 WITHSCORES", "error: ERR syntax error"],
  ["ZRANGEBYSCORE z x 1", "error: ERR min or max is not a float"],
]));

Deno.test(defineEdits("storing or removing a range changes a key only if it had or gains members", [
  ["ZADD z 1 a 2 b 3 c 4 d", 4, "z"],
  ["ZRANGESTORE d z 3 2 BYSCORE REV", 2, "d"],
  ["ZRANGE d 0 -1 WITHSCORES", ["b", "2", "c", "3"]],
  ["ZRANGESTORE d none 0 -1", 0, "d"],
  ["ZREMRANGEBYRANK z 2 1", 0],
  ["ZREMRANGEBYSCORE z 4 1", 0],
  ["ZREMRANGEBYSCORE z (2 (3", 0],
  ["ZREMRANGEBYRANK z -1 -1", 1, "z"],
  ["ZREMRANGEBYSCORE z (1 2", 1, "z"],
  ["ZRANGE z 0 -1", ["a", "c"]],
]));
