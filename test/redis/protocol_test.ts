// Tests incremental parsing of RESP requests, and the encoding of replies in RESP2 and RESP3.

import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { bytesFromLatin1, latin1FromBytes } from "../../src/base/bytes.ts";
import {
  REDIS_INLINE_SIZE_BYTES_MAX,
  REDIS_READ_SIZE_BYTES_MIN,
  REDIS_REQUEST_SIZE_BYTES_MAX,
} from "../../src/base/limits.ts";
import {
  DoubleReply,
  ErrorReply,
  MapReply,
  NULL_ARRAY,
  OK,
  type Reply,
  SetReply,
  VerbatimReply,
} from "../../src/redis_data/resp/reply.ts";
import {
  ProtocolError,
  type Request,
  RequestParser,
} from "../../src/redis/protocol/request_parser.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { scale } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";
import { replyText } from "../../src/redis_data/resp/reply_encoder.ts";

/**
 * Parses all requests in `text`, feeding the parser chunks of the sizes that `pieceBytes` returns.
 */
function parse(
  text: string,
  pieceBytes = () => Infinity,
  parser = new RequestParser(),
): Request[] {
  const bytes = bytesFromLatin1(text);
  const requests: Request[] = [];
  for (let at = 0; at < bytes.length;) {
    const room = parser.freeSpace();
    const piece = bytes.subarray(at, at + Math.min(room.length, pieceBytes()));
    room.set(piece);
    parser.filled(piece.length);
    at += piece.length;
    for (let next = parser.next(); next !== undefined; next = parser.next()) requests.push(next);
  }
  return requests;
}

function wordsIn(text: string): (readonly string[])[] {
  return parse(text).map(({ words }) => words);
}

function encode(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

const anyWord = fc.uint8Array({ maxLength: 40 }).map(latin1FromBytes);

Deno.test("parsing does not depend on chunk boundaries", async () => {
  const words = fc.array(anyWord, { minLength: 1, maxLength: 6 });
  const long = fc.integer({ min: 1, max: 5 * REDIS_READ_SIZE_BYTES_MIN }).map((
    length,
  ) => ["x".repeat(length)]);
  const seed = testSeed();
  await fc.assert(
    fc.property(fc.array(fc.oneof({ weight: 5, arbitrary: words }, long)), fc.nat(), (all, cut) => {
      const random = new SeededRandom(cut);
      const most = random.pick([2, 50, 3000, 100_000]);
      const got = parse(all.map(encode).join(""), () => 1 + random.int(most));
      assertEquals(got.map(({ words }) => words), all);
    }),
    { seed, numRuns: scale(10, 100) },
  );
});

Deno.test("inline requests support whitespace, quotes and escapes", () => {
  assertEquals(wordsIn('\r\n  \r\nSET a "two words"\r\nget\ta\n'), [
    ["SET", "a", "two words"],
    ["get", "a"],
  ]);
  assertEquals(wordsIn(String.raw`echo "\x41\n\q" 'a\'b\n' c"d"` + "\r\n"), [
    ["echo", "A\nq", "a'b\\n", "cd"],
  ]);
  assertEquals(wordsIn("*0\r\n*-5\r\nPING\r\n"), [["PING"]]);
});

Deno.test("a malformed request throws a specific protocol error", () => {
  const cases: [string, string][] = [
    ["*1\r\n!3\r\nfoo\r\n", "expected '$', got '!'"],
    ["*99999999999\r\n", "invalid multibulk length"],
    ["*1x\r\n", "invalid multibulk length"],
    ["*01\r\n", "invalid multibulk length"],
    ["*1\r\n$-5\r\n", "invalid bulk length"],
    ["*1\r\n$536870913\r\n", "invalid bulk length"],
    ["*1\r\n$\r\n", "invalid bulk length"],
    ['SET a "b\r\n', "unbalanced quotes in request"],
    ['SET "a"b\r\n', "unbalanced quotes in request"],
    ["x".repeat(REDIS_INLINE_SIZE_BYTES_MAX + 2), "too big inline request"],
    ["*" + "1".repeat(REDIS_INLINE_SIZE_BYTES_MAX + 2), "too big mbulk count string"],
  ];
  for (const [text, message] of cases) assertThrows(() => parse(text), ProtocolError, message);
});

Deno.test("an unauthenticated client has lower request size limits", () => {
  const stranger = () => Object.assign(new RequestParser(), { isUnauthenticated: true });
  const attempt = (text: string) => () => parse(text, undefined, stranger());
  assertThrows(attempt("*11\r\n"), ProtocolError, "unauthenticated multibulk length");
  assertThrows(attempt("*1\r\n$16385\r\n"), ProtocolError, "unauthenticated bulk length");
  assertEquals(attempt(encode(["AUTH", "x".repeat(16384)]))().length, 1);
});

Deno.test("an oversized request is flagged and discarded, and the next request parses correctly", () => {
  const parser = new RequestParser();
  const word = "x".repeat(1_000_000);
  const count = Math.ceil(REDIS_REQUEST_SIZE_BYTES_MAX / word.length) + 2;
  const [long, next] = parse(
    encode(["SET", ...Array(count).fill(word)]) + "PING\r\n",
    undefined,
    parser,
  );
  assertEquals([long.tooLong, long.words[0]], [true, "SET"]);
  assertEquals(next, { words: ["PING"], tooLong: false });
});

Deno.test("every reply type is encoded in RESP2 and RESP3", () => {
  const cases: [Reply, string, string][] = [
    [OK, "+OK\r\n", "+OK\r\n"],
    ["a\r\nb", "$4\r\na\r\nb\r\n", "$4\r\na\r\nb\r\n"],
    [null, "$-1\r\n", "_\r\n"],
    [NULL_ARRAY, "*-1\r\n", "_\r\n"],
    [-7, ":-7\r\n", ":-7\r\n"],
    [2n ** 63n - 1n, ":9223372036854775807\r\n", ":9223372036854775807\r\n"],
    [["a", [1]], "*2\r\n$1\r\na\r\n*1\r\n:1\r\n", "*2\r\n$1\r\na\r\n*1\r\n:1\r\n"],
    [new ErrorReply("ERR a\r\nb"), "-ERR a b\r\n", "-ERR a b\r\n"],
    [new MapReply([["a", 1]]), "*2\r\n$1\r\na\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n"],
    [new SetReply([1]), "*1\r\n:1\r\n", "~1\r\n:1\r\n"],
    [new DoubleReply("1.5"), "$3\r\n1.5\r\n", ",1.5\r\n"],
    [new VerbatimReply("hi"), "$2\r\nhi\r\n", "=6\r\ntxt:hi\r\n"],
  ];
  for (const [reply, resp2, resp3] of cases) {
    assertEquals([replyText(reply, 2), replyText(reply, 3)], [resp2, resp3]);
  }
});
