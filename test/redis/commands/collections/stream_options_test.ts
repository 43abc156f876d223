// Tests the parser of the options of XADD and XTRIM.

import { assertEquals } from "@std/assert";
import { REDIS_STREAM_TRIMMED_MAX } from "../../../../src/base/limits.ts";
import { parseStreamOptions } from "../../../../src/redis/commands/collections/stream_options.ts";
import { defineEdits } from "./fake_collections.ts";

function parse(options, streamPieceLength = 100) {
  const words = `xadd s ${options} f v`.split(" ");
  return parseStreamOptions({
    words,
    context: { encodings: { streamPieceLength, streamPieceSizeBytes: 4096 } },
  }, true);
}

Deno.test("the options of XADD end with the ID", () => {
  assertEquals(parse("*"), { needsStream: false, newId: "*", end: 3 });
  assertEquals(parse("NOMKSTREAM 5"), { needsStream: true, newId: "5-0", end: 4 });
  assertEquals(parse("LIMIT 0 5-*"), { needsStream: false, newId: { milliseconds: "5" }, end: 5 });
});

Deno.test("trimming is exact, or with ~ in whole pieces up to a limit", () => {
  for (
    const [options, keeps, pieceLength, countMax] of [
      ["MAXLEN 0", 0, 1, Infinity],
      ["MAXLEN = 5", 5, 1, Infinity],
      ["MINID 5", "5-0", 1, Infinity],
      ["MAXLEN ~ 5", 5, 100, 10_000],
      ["LIMIT 7 MINID ~ 5-1", "5-1", 100, 7],
      ["MAXLEN ~ 5 LIMIT 0", 5, 100, Infinity],
    ]
  ) {
    const { pieceSizeBytes, ...trimming } = parse(`${options} *`).trimming;
    assertEquals(trimming, { keeps, pieceLength, countMax }, options);
    assertEquals(pieceSizeBytes, options.includes("~") ? 4096 : undefined, options);
  }
  assertEquals(parse("MAXLEN ~ 5 *", Infinity).trimming.countMax, REDIS_STREAM_TRIMMED_MAX);
});

Deno.test(defineEdits("incomplete or conflicting trimming options are rejected", [
  ["XTRIM s MAXLEN ~", "error: ERR value is not an integer or out of range"],
  ["XTRIM s MAXLEN -1", "error: ERR The MAXLEN argument must be >= 0."],
  [
    "XTRIM s MAXLEN 1 MINID 1",
    "error: ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
  ],
  ["XTRIM s MAXLEN 1 MINID", "error: ERR syntax error"],
  ["XTRIM s MAXLEN ~ 1 LIMIT", "error: ERR syntax error"],
  ["XTRIM s MAXLEN ~ 1 LIMIT -1", "error: ERR The LIMIT argument must be >= 0."],
  [
    "XTRIM s MAXLEN 1 LIMIT 0",
    "error: ERR syntax error, LIMIT cannot be used without the special ~ option",
  ],
  ["XTRIM s MAXLEN 1 NOMKSTREAM", "error: ERR syntax error"],
  [
    "XTRIM s LIMIT 1",
    "error: ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
  ],
  ["XTRIM s LIMIT 0", "error: ERR syntax error, XTRIM must be called with a trimming strategy"],
  [
    "XADD s LIMIT 1 * f v",
    "error: ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
  ],
  ["XADD s x-* f v", "error: ERR Invalid stream ID specified as stream command argument"],
]));
