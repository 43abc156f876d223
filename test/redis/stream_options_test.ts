// Tests the options of stream commands at their bounds, and their errors.
// The expected replies are those of Redis 7.0.

import { defineExchanges } from "./exchanges.ts";

Deno.test(defineExchanges("XADD and XTRIM validate trimming options and IDs", [
  ["XADD s MAXLEN -1 1 f v", "error: ERR The MAXLEN argument must be >= 0."],
  [
    "XADD s MAXLEN 1 MINID 1 1 f v",
    "error: ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
  ],
  [
    "XADD s LIMIT 1 1 f v",
    "error: ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
  ],
  [
    "XADD s MAXLEN 1 LIMIT 1 1 f v",
    "error: ERR syntax error, LIMIT cannot be used without the special ~ option",
  ],
  ["XADD s MAXLEN ~ 1 LIMIT -1 1 f v", "error: ERR The LIMIT argument must be >= 0."],
  ["XADD s 0-0 f v", "error: ERR The ID specified in XADD must be greater than 0-0"],
  ["XADD s 0-* f v", "0-1"],
  ["XADD s MAXLEN 0 2 f v", "2-0"],
  ["XADD s MAXLEN ~ 0 LIMIT 0 3 f v", "3-0"],
  ["XADD s 3-* f v", "3-1"],
  [
    "XADD s 2-* f v",
    "error: ERR The ID specified in XADD is equal or smaller than the target stream top item",
  ],
  ["XADD s 4 f v g", "error: ERR wrong number of arguments for 'xadd' command"],
  ["XTRIM s LIMIT 0", "error: ERR syntax error, XTRIM must be called with a trimming strategy"],
  [
    "XTRIM s LIMIT 1",
    "error: ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
  ],
  ["XTRIM s MAXLEN ~", "error: ERR value is not an integer or out of range"],
  ["XTRIM s MAXLEN 1 LIMIT", "error: ERR syntax error"],
  ["XTRIM s NOMKSTREAM 1", "error: ERR syntax error"],
  ["XTRIM s MAXLEN = 1", 0],
  ["XTRIM s MINID 3-1", 0],
  ["XTRIM s MINID 3-2", 1],
  [
    "XADD s 18446744073709551615-18446744073709551615 f v",
    "18446744073709551615-18446744073709551615",
  ],
  [
    "XADD s * f v",
    "error: ERR The stream has exhausted the last possible ID, unable to add more items",
  ],
  [
    "XRANGE s (18446744073709551615-18446744073709551615 +",
    "error: ERR invalid start ID for the interval",
  ],
  ["XRANGE s - (0-0", "error: ERR invalid end ID for the interval"],
  ["XRANGE s ( +", "error: ERR Invalid stream ID specified as stream command argument"],
  ["XRANGE s - + COUNT", "error: ERR syntax error"],
  ["XRANGE s - + COUNT 0", null],
]));

Deno.test(defineExchanges("XSETID keeps the last ID and the counters consistent", [
  ["XSETID s 1", "error: ERR no such key"],
  ["XADD s 1 f v", "1-0"],
  ["XADD s 5 f v", "5-0"],
  [
    "XSETID s 4",
    "error: ERR The ID specified in XSETID is smaller than the target stream top item",
  ],
  ["XSETID s 5", "OK"],
  [
    "XSETID s 6 ENTRIESADDED 1",
    "error: ERR The entries_added specified in XSETID is smaller than the target stream length",
  ],
  ["XSETID s 6 ENTRIESADDED 2", "OK"],
  ["XSETID s 6 ENTRIESADDED -1", "error: ERR entries_added must be positive"],
  ["XSETID s 6 ENTRIESADDED", "error: ERR syntax error"],
  [
    "XSETID s 6 MAXDELETEDID 7",
    "error: ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
  ],
  ["XSETID s 6 MAXDELETEDID 6", "OK"],
  ["XSETID s 6 MAXDELETEDID", "error: ERR syntax error"],
  ["XADD s 6-* f v", "6-1"],
]));

Deno.test(defineExchanges("XREAD and XREADGROUP validate their options", [
  ["XADD s 1 f v", "1-0"],
  ["XADD s 2 f v", "2-0"],
  ["XREAD COUNT 0 STREAMS s 0", [["s", [["1-0", ["f", "v"]], ["2-0", ["f", "v"]]]]]],
  ["XREAD COUNT 1 STREAMS s 0", [["s", [["1-0", ["f", "v"]]]]]],
  [
    "XREAD GROUP g c STREAMS s 0",
    "error: ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.",
  ],
  [
    "XREAD NOACK STREAMS s 0",
    "error: ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.",
  ],
  ["XREAD BLOCK -1 STREAMS s 0", "error: ERR timeout is negative"],
  ["XREAD BLOCK x STREAMS s 0", "error: ERR timeout is not an integer or out of range"],
  ["XREAD COUNT 1 STREAMS", "error: ERR syntax error"],
  ["XREAD COUNT 1 BLOCK", "error: ERR syntax error"],
  ["XREAD COUNT 1 COUNT", "error: ERR syntax error"],
  [
    "XREAD STREAMS s s 0",
    "error: ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
  ],
  [
    "XREAD STREAMS s >",
    "error: ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
  ],
  ["XREADGROUP COUNT 1 NOACK STREAMS s 0", "error: ERR Missing GROUP option for XREADGROUP"],
  [
    "XREADGROUP GROUP g c STREAMS s >",
    "error: NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
  ],
  ["XREADGROUP COUNT 1 COUNT 1 GROUP g", "error: ERR syntax error"],
]));

Deno.test(defineExchanges("consumer group commands validate their options", [
  [
    "XGROUP CREATE s g 0",
    "error: ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
  ],
  ["XADD s 1 f v", "1-0"],
  ["XADD s 2 f v", "2-0"],
  ["XADD s 3 f v", "3-0"],
  ["XGROUP create s g 0 ENTRIESREAD -2", "error: ERR value for ENTRIESREAD must be positive or -1"],
  [
    "XGROUP create s g 0 ENTRIESREAD",
    "error: ERR unknown subcommand or wrong number of arguments for 'create'. Try XGROUP HELP.",
  ],
  ["XGROUP create s g 0 ENTRIESREAD -1", "OK"],
  ["XGROUP create s g $", "error: BUSYGROUP Consumer Group name already exists"],
  ["XGROUP setid s h 0", "error: NOGROUP No such consumer group 'h' for key name 's'"],
  [
    "XGROUP setid s g 0 MKSTREAM",
    "error: ERR unknown subcommand or wrong number of arguments for 'setid'. Try XGROUP HELP.",
  ],
  ["XREADGROUP GROUP g a COUNT 2 STREAMS s >", [["s", [["1-0", ["f", "v"]], ["2-0", ["f", "v"]]]]]],
  ["XPENDING s g -", "error: ERR syntax error"],
  ["XPENDING s g - +", "error: ERR syntax error"],
  ["XPENDING s g IDLE 1 - +", "error: ERR syntax error"],
  ["XPENDING s g IDLE x - + 1", "error: ERR value is not an integer or out of range"],
  ["XPENDING s g IDLE 9999999 - + 9", []],
  ["XPENDING s g - + 0", []],
  ["XPENDING s g - + -1", []],
  ["XPENDING s g - + 1 nobody", []],
  ["XCLAIM s g b x 1", "error: ERR Invalid min-idle-time argument for XCLAIM"],
  ["XCLAIM s g b 0 1 IDLE", "error: ERR Unrecognized XCLAIM option 'IDLE'"],
  ["XCLAIM s g b 0 1 IDLE x", "error: ERR Invalid IDLE option argument for XCLAIM"],
  ["XCLAIM s g b 0 1 TIME x", "error: ERR Invalid TIME option argument for XCLAIM"],
  ["XCLAIM s g b 0 1 RETRYCOUNT x", "error: ERR Invalid RETRYCOUNT option argument for XCLAIM"],
  [
    "XCLAIM s g b 0 1 LASTID x",
    "error: ERR Invalid stream ID specified as stream command argument",
  ],
  ["XCLAIM s g b 0 1 OTHER 1", "error: ERR Unrecognized XCLAIM option 'OTHER'"],
  ["XCLAIM s g b 9999999 1", []],
  ["XCLAIM s g b 0 3 JUSTID", []],
  ["XCLAIM s g b 0 3 FORCE JUSTID", ["3-0"]],
  ["XCLAIM s g b 0 9 FORCE", []],
  ["XAUTOCLAIM s g c x 0", "error: ERR Invalid min-idle-time argument for XAUTOCLAIM"],
  ["XAUTOCLAIM s g c 0 0 COUNT 0", "error: ERR COUNT must be > 0"],
  ["XAUTOCLAIM s g c 0 0 COUNT", "error: ERR syntax error"],
  ["XAUTOCLAIM s g c 0 0 COUNT 1 JUSTID", ["2-0", ["1-0"], []]],
  ["XAUTOCLAIM s g c 0 (1 JUSTID", ["0-0", ["2-0", "3-0"], []]],
  ["XDEL s 2", 1],
  ["XAUTOCLAIM s g a 0 0 JUSTID", ["0-0", ["1-0", "3-0"], ["2-0"]]],
  ["XPENDING s g", [2, "1-0", "3-0", [["a", "2"]]]],
  ["XINFO CONSUMERS s h", "error: NOGROUP No such consumer group 'h' for key name 's'"],
  ["XINFO stream none", "error: ERR no such key"],
  [
    "XINFO stream s FULL COUNT",
    "error: ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.",
  ],
  [
    "XINFO stream s FULL x 1",
    "error: ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.",
  ],
]));
