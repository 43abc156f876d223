// Tests the XINFO subcommands.

import { assertEquals } from "@std/assert";
import { countTo, defineEdits, FakeCollections } from "./fake_collections.ts";

Deno.test(defineEdits("XINFO describes an empty stream, and validates its options", [
  ["XINFO STREAM s", "error: ERR no such key"],
  ["XINFO GROUPS s", "error: ERR no such key"],
  ["XINFO CONSUMERS s b", "error: ERR no such key"],
  ["XGROUP CREATE s b 0 MKSTREAM", "OK", "s"],
  ["XGROUP CREATE s c 0", "OK", "s"],
  ["XGROUP CREATE s a 0", "OK", "s"],
  ["XINFO STREAM s", [
    "length",
    0,
    "radix-tree-keys",
    0,
    "radix-tree-nodes",
    0,
    "last-generated-id",
    "0-0",
    "max-deleted-entry-id",
    "0-0",
    "entries-added",
    0,
    "recorded-first-entry-id",
    "0-0",
    "groups",
    3,
    "first-entry",
    null,
    "last-entry",
    null,
  ]],
  ["XINFO GROUPS s", [[
    "name",
    "a",
    "consumers",
    0,
    "pending",
    0,
    "last-delivered-id",
    "0-0",
    "entries-read",
    null,
    "lag",
    0,
  ], [
    "name",
    "b",
    "consumers",
    0,
    "pending",
    0,
    "last-delivered-id",
    "0-0",
    "entries-read",
    null,
    "lag",
    0,
  ], [
    "name",
    "c",
    "consumers",
    0,
    "pending",
    0,
    "last-delivered-id",
    "0-0",
    "entries-read",
    null,
    "lag",
    0,
  ]]],
  ["XINFO CONSUMERS s other", "error: NOGROUP No such consumer group 'other' for key name 's'"],
  [
    "XINFO stream s OTHER",
    "error: ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.",
  ],
  [
    "XINFO stream s OTHER COUNT x",
    "error: ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.",
  ],
  [
    "XINFO stream s FULL COUNT",
    "error: ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.",
  ],
  [
    "XINFO stream s FULL LIMIT 1",
    "error: ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.",
  ],
  [
    "XINFO stream s FULL COUNT 1 1",
    "error: ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.",
  ],
  ["XINFO stream s FULL COUNT x", "error: ERR value is not an integer or out of range"],
]));

/** Creates a stream of eleven entries, which a consumer has read at the time 5. */
function createStream() {
  const adds = countTo(11).map((n) => `XADD s 1-${n} f v`);
  const collections = new FakeCollections([...adds, "XGROUP CREATE s g 0"]);
  collections.timeMs = 5;
  collections.run("XREADGROUP GROUP g c STREAMS s >");
  return collections;
}

Deno.test("XINFO STREAM FULL lists the entries, the groups and their consumers", () => {
  const consumer = ["name", "c", "seen-time", 5, "pel-count", 11, "pending", [["1-0", 5, 1]]];
  assertEquals(createStream().run("XINFO STREAM s FULL COUNT 1").slice(-4), [
    ...["entries", [["1-0", ["f", "v"]]]],
    "groups",
    [[
      ...["name", "g", "last-delivered-id", "1-10", "entries-read", 11, "lag", 0],
      ...["pel-count", 11, "pending", [["1-0", "c", 5, 1]], "consumers", [consumer]],
    ]],
  ]);
});

Deno.test("XINFO STREAM FULL lists ten entries by default, and all with COUNT 0", () => {
  const collections = createStream();
  const lengths = ["", " COUNT 0", " COUNT -1", " COUNT 2"]
    .map((option) => collections.run(`XINFO STREAM s FULL${option}`).at(-3).length);
  assertEquals(lengths, [10, 11, 10, 2]);
});

Deno.test("a consumer is idle since it was created or has last read", () => {
  const collections = createStream();
  collections.timeMs = 7;
  collections.run("XGROUP CREATECONSUMER s g b");
  collections.timeMs = 10;
  assertEquals(collections.run("XINFO CONSUMERS s g"), [
    ["name", "b", "pending", 0, "idle", 3],
    ["name", "c", "pending", 11, "idle", 5],
  ]);
});
