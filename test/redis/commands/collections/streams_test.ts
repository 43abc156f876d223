// Tests the commands on stream entries. The expected replies are those of Redis 7.0.

import { defineEdits } from "./fake_collections.ts";

Deno.test(defineEdits("XADD needs complete pairs, and an ID above the last one", [
  ["XADD s NOMKSTREAM 1 f v", null],
  ["XADD s 0-0 f v", "error: ERR The ID specified in XADD must be greater than 0-0"],
  ["XADD s 1 f v g", "error: ERR wrong number of arguments for 'xadd' command"],
  ["XADD s MAXLEN 1 1", "error: ERR wrong number of arguments for 'xadd' command"],
  ["XADD s 1 f v g w", "1-0", "s"],
  ["XADD s NOMKSTREAM 1-* f v", "1-1", "s"],
  [
    "XADD s 1-1 f v",
    "error: ERR The ID specified in XADD is equal or smaller than the target stream top item",
  ],
  [
    "XADD s MAXLEN 2 18446744073709551615-18446744073709551615 f v",
    "18446744073709551615-18446744073709551615",
    "s",
  ],
  [
    "XADD s * f v",
    "error: ERR The stream has exhausted the last possible ID, unable to add more items",
  ],
  ["XRANGE s - +", [
    ["1-1", ["f", "v"]],
    ["18446744073709551615-18446744073709551615", [
      "f",
      "v",
    ]],
  ]],
]));

Deno.test(defineEdits("ranges and deletions address entries by ID", [
  ["XRANGE s - + COUNT 0", []],
  ["XDEL s 1", 0],
  ["XTRIM s MAXLEN 0", 0],
  ["XADD s 1 f v", "1-0", "s"],
  ["XADD s 2 f v", "2-0", "s"],
  ["XADD s 3 f v", "3-0", "s"],
  ["XRANGE s - + COUNT 0", null],
  ["XRANGE s - + COUNT -1", null],
  ["XRANGE s - + COUNT 9 COUNT 1", [["1-0", ["f", "v"]]]],
  ["XRANGE s - + COUNT", "error: ERR syntax error"],
  ["XRANGE s - + LIMIT 1", "error: ERR syntax error"],
  ["XREVRANGE s 2 - COUNT 1", [["2-0", ["f", "v"]]]],
  ["XDEL s 9", 0],
  ["XDEL s 1 x", "error: ERR Invalid stream ID specified as stream command argument"],
  ["XDEL s 2 2", 1, "s"],
  ["XTRIM s MAXLEN 2", 0],
  ["XTRIM s MINID 3", 1, "s"],
  ["XLEN s", 1],
]));

Deno.test(defineEdits("XSETID accepts the stream's own values, and keeps omitted ones", [
  ["XSETID s 1", "error: ERR no such key"],
  ["XADD s 1 f v", "1-0", "s"],
  ["XADD s 5 f v", "5-0", "s"],
  [
    "XSETID s 4",
    "error: ERR The ID specified in XSETID is smaller than the target stream top item",
  ],
  [
    "XSETID s 5 ENTRIESADDED 1",
    "error: ERR The entries_added specified in XSETID is smaller than the target stream length",
  ],
  ["XSETID s 5 ENTRIESADDED 2 MAXDELETEDID 5", "OK", "s"],
  [
    "XSETID s 5 MAXDELETEDID 6",
    "error: ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
  ],
  ["XSETID s 5 ENTRIESADDED -1", "error: ERR entries_added must be positive"],
  ["XSETID s 5 ENTRIESADDED", "error: ERR syntax error"],
  ["XSETID s 5 MAXDELETEDID", "error: ERR syntax error"],
  ["XSETID s 5 OTHER 1", "error: ERR syntax error"],
  ["XSETID s 7 ENTRIESADDED 9", "OK", "s"],
  ["XSETID s 8", "OK", "s"],
  ["XINFO STREAM s", [
    "length",
    2,
    "radix-tree-keys",
    0,
    "radix-tree-nodes",
    0,
    "last-generated-id",
    "8-0",
    "max-deleted-entry-id",
    "5-0",
    "entries-added",
    9,
    "recorded-first-entry-id",
    "1-0",
    "groups",
    0,
    "first-entry",
    ["1-0", ["f", "v"]],
    "last-entry",
    ["5-0", ["f", "v"]],
  ]],
  ["XTRIM s MAXLEN 0", 2, "s"],
  ["XSETID s 6 ENTRIESADDED 0", "OK", "s"],
  ["XADD s 6-* f v", "6-1", "s"],
]));
