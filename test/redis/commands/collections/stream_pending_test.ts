// Tests XPENDING, XCLAIM and XAUTOCLAIM.

import { assertEquals } from "@std/assert";
import { REDIS_PENDING_PIECE_LENGTH } from "../../../../src/base/limits.ts";
import { Cost } from "../../../../src/redis_data/budget.ts";
import { countTo, defineEdits, defineWork, FakeCollections } from "./fake_collections.ts";

const setUp = (count) => [
  ...countTo(count).map((n) => `XADD s ${Number(n) + 1} f v`),
  "XGROUP CREATE s g 0",
];

/** Creates four entries. At the time 100, a has had two for 100 ms, and b one for 60 ms. */
function createGroup() {
  const collections = new FakeCollections([
    ...setUp(4),
    "XREADGROUP GROUP g a COUNT 2 STREAMS s >",
  ]);
  collections.timeMs = 40;
  collections.run("XREADGROUP GROUP g b COUNT 1 STREAMS s >");
  collections.timeMs = 100;
  return collections;
}

Deno.test(defineEdits("the commands on pending entries reject malformed options", [
  ["XGROUP CREATE s g 0 MKSTREAM", "OK", "s"],
  ["XPENDING s other", "error: NOGROUP No such key 's' or consumer group 'other'"],
  ["XPENDING s g - +", "error: ERR syntax error"],
  ["XPENDING s g IDLE 1 - +", "error: ERR syntax error"],
  ["XPENDING s g IDLE 1 - + 1 c x", "error: ERR syntax error"],
  ["XPENDING s g IDLE x - + 1", "error: ERR value is not an integer or out of range"],
  ["XCLAIM s g c x 1", "error: ERR Invalid min-idle-time argument for XCLAIM"],
  ["XCLAIM s g c 0 1 IDLE", "error: ERR Unrecognized XCLAIM option 'IDLE'"],
  ["XCLAIM s g c 0 1 OTHER 1", "error: ERR Unrecognized XCLAIM option 'OTHER'"],
  ["XCLAIM s g c 0 1 IDLE x", "error: ERR Invalid IDLE option argument for XCLAIM"],
  ["XCLAIM s g c 0 1 TIME x", "error: ERR Invalid TIME option argument for XCLAIM"],
  ["XCLAIM s g c 0 1 RETRYCOUNT x", "error: ERR Invalid RETRYCOUNT option argument for XCLAIM"],
  [
    "XCLAIM s g c 0 1 LASTID x",
    "error: ERR Invalid stream ID specified as stream command argument",
  ],
  ["XAUTOCLAIM s g c x 0", "error: ERR Invalid min-idle-time argument for XAUTOCLAIM"],
  ["XAUTOCLAIM s g c 0 0 COUNT", "error: ERR syntax error"],
  ["XAUTOCLAIM s g c 0 0 OTHER 1", "error: ERR syntax error"],
  ["XAUTOCLAIM s g c 0 0 COUNT 0", "error: ERR COUNT must be > 0"],
  ["XAUTOCLAIM s g c 0 0 COUNT 976460752303423488", "error: ERR COUNT must be > 0"],
]));

Deno.test("XPENDING filters by range, count, consumer and idle time", () => {
  const [first, second, third] = [["1-0", "a", 100, 1], ["2-0", "a", 100, 1], ["3-0", "b", 60, 1]];
  createGroup().check([
    ["XGROUP CREATECONSUMER s g idle", 1, "s"],
    ["XPENDING s g", [3, "1-0", "3-0", [["a", "2"], ["b", "1"]]]],
    ["XPENDING s g - + 2", [first, second]],
    ["XPENDING s g - + -1", []],
    ["XPENDING s g 2 2-0 9", [second]],
    ["XPENDING s g - + 9 b", [third]],
    ["XPENDING s g IDLE 60 2 + 9", [second, third]],
    ["XPENDING s g IDLE 61 2 + 9", [second]],
    ["XPENDING s g IDLE 1 - + 9 b", [third]],
  ]);
});

Deno.test("an entry that was delivered after the time of a read has been idle for 0 ms", () => {
  const collections = createGroup();
  collections.timeMs = 30;
  collections.check([
    ["XPENDING s g 3 + 9", [["3-0", "b", 0, 1]]],
    ["XCLAIM s g c 0 3 JUSTID", ["3-0"], "s"],
  ]);
  collections.timeMs = 20;
  collections.check([["XAUTOCLAIM s g d 0 3 JUSTID", ["0-0", ["3-0"], []], "s"]]);
});

Deno.test("XPENDING lists more entries than it reads at a time", () => {
  const count = REDIS_PENDING_PIECE_LENGTH + 1;
  const collections = new FakeCollections([...setUp(count), "XREADGROUP GROUP g a STREAMS s >"]);
  assertEquals(collections.run(`XPENDING s g - + ${2 * count}`).length, count);
});

Deno.test("XCLAIM takes the entries that have been idle long enough, and counts a delivery", () => {
  createGroup().check([
    ["XCLAIM s g c 61 3 4", []],
    ["XCLAIM s g c 60 3", [["3-0", ["f", "v"]]], "s"],
    ["XCLAIM s g c 0 2 JUSTID", ["2-0"], "s"],
    ["XCLAIM s g c 500 4 9 FORCE JUSTID", ["4-0"], "s"],
    ["XPENDING s g - + 9 c", [["2-0", "c", 0, 1], ["3-0", "c", 0, 2], ["4-0", "c", 0, 1]]],
    ["XPENDING s g", [4, "1-0", "4-0", [["a", "1"], ["c", "3"]]]],
  ]);
});

Deno.test("XCLAIM sets the delivery time within the past, and any delivery count from 0", () => {
  const collections = createGroup();
  for (
    const [options, idleMs, deliveries] of [
      ["IDLE 30 RETRYCOUNT 5", 30, 5],
      ["IDLE 100", 100, 6],
      ["IDLE 101 RETRYCOUNT -1", 0, 7],
      ["TIME 30 RETRYCOUNT 0", 70, 0],
      ["TIME 101", 0, 1],
    ]
  ) {
    collections.timeMs = 100;
    collections.run(`XCLAIM s g c 0 1 ${options}`);
    collections.timeMs = 110;
    collections.check([["XPENDING s g 1 1 1", [["1-0", "c", idleMs + 10, deliveries]]]]);
  }
});

Deno.test("XCLAIM releases deleted entries, and moves the group's last ID only forward", () => {
  createGroup().check([
    ["XDEL s 1", 1, "s"],
    ["XCLAIM s g c 0 9", []],
    ["XCLAIM s g c 0 1 9", [], "s"],
    ["XPENDING s g - 1 9", []],
    ["XCLAIM s g c 0 9 LASTID 2", []],
    ["XCLAIM s g c 0 9 LASTID 3", []],
    ["XCLAIM s g c 0 9 LASTID 4", [], "s"],
    ["XREADGROUP GROUP g c STREAMS s >", null],
  ]);
});

Deno.test("XAUTOCLAIM claims idle entries up to COUNT, and returns where to go on", () => {
  createGroup().check([
    ["XAUTOCLAIM s g c 101 0", ["0-0", [], []]],
    ["XAUTOCLAIM s g c 100 0 COUNT 1", ["2-0", [["1-0", ["f", "v"]]], []], "s"],
    ["XDEL s 2", 1, "s"],
    ["XAUTOCLAIM s g c 1 0 COUNT 1", ["3-0", [], ["2-0"]], "s"],
    ["XAUTOCLAIM s g d 60 (1 JUSTID", ["0-0", ["3-0"], []], "s"],
    ["XPENDING s g - + 9", [["1-0", "c", 0, 2], ["3-0", "d", 0, 1]]],
    ["XPENDING s g", [2, "1-0", "3-0", [["c", "1"], ["d", "1"]]]],
  ]);
});

Deno.test("XAUTOCLAIM examines ten entries for each that it may claim", () => {
  new FakeCollections([...setUp(12), "XREADGROUP GROUP g a STREAMS s >"]).check([
    ["XAUTOCLAIM s g c 1 0 COUNT 1", ["11-0", [], []]],
  ]);
});

Deno.test("XAUTOCLAIM claims fewer entries for a consumer whose name fills a log entry", () => {
  const request = ["XAUTOCLAIM", "s", "g", "c".repeat(2 ** 20), "0", "0", "COUNT", "9", "JUSTID"];
  assertEquals(createGroup().run(request), ["3-0", ["1-0", "2-0"], []]);
});

const { search, step, streamId } = Cost;

Deno.test(defineWork("the commands on pending entries can pause at each entry", [
  ...setUp(2),
  "XREADGROUP GROUP g a STREAMS s >",
], [
  ["XPENDING s g - + 9", 2 * streamId, 2],
  // The option is also tried as an ID.
  ["XCLAIM s g c 0 1 2 JUSTID", (3 + 2) * streamId + 2 * search, 2 + 2],
  ["XAUTOCLAIM s g c 0 0 JUSTID", 2 * (step + search), 1 + 2],
]));
