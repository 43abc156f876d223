// Tests Lua's `struct` library. The expected results are those of Redis 7.0.

import { assert, assertEquals } from "@std/assert";
import { countPortions, defineResults, evaluate } from "./evaluate.ts";

Deno.test(defineResults("struct packs integers and floats in either byte order", [
  [
    "return struct.pack('b B h >h <i3 >i', -1, 2, 3, 4, 5, 6)",
    "\xff\x02\x03\x00\x00\x04\x05\x00\x00\x00\x00\x00\x06",
  ],
  ["return struct.pack('>i10', -2)", "\x00\x00\xff\xff\xff\xff\xff\xff\xff\xfe"],
  [
    "return struct.pack('<f >f >d', 1.5, 1.5, -2)",
    "\x00\x00\xc0??\xc0\x00\x00\xc0\x00\x00\x00\x00\x00\x00\x00",
  ],
  ["return {struct.unpack('b B h >H <i3 >I2', '\\255\\255\\254\\255\\0\\4\\5\\0\\0\\1\\0')}", [
    -1,
    255,
    -2,
    4,
    5,
    256,
    12,
  ]],
  ["return {struct.unpack('<i10', '\\254\\255\\255\\255\\255\\255\\255\\255\\1\\1')}", [-2, 11]],
  [
    "local a, b, c = struct.unpack('<f >f >d', struct.pack('<f >f >d', 1.5, 2.5, -2)) return a .. b .. c",
    "1.52.5-2",
  ],
]));

Deno.test(defineResults("struct packs strings of fixed, given or terminated length", [
  ["return struct.pack('c c2 c3 c0 s x', 'ab', 'cd', 'efgh', 'ij', 'kl')", "acdefgijkl\x00\x00"],
  ["return struct.pack('c3', 'ab')", "error: bad argument #3 to 'pack' (string too short)"],
  ["return {struct.unpack('c c2 s x b', 'abcde\\0?\\7')}", ["a", "bc", "de", 7, 9]],
  ["return {struct.unpack('b c0 b c0', '\\2ab\\0')}", ["ab", "", 5]],
  ["return {struct.unpack('s', '\\0')}", ["", 2]],
  ["return struct.unpack('s', 'ab')", "error: unfinished string in data"],
  ["return struct.unpack('c0', 'ab')", "error: format 'c0' needs a previous size"],
  ["return struct.unpack('c c0', 'ab')", "error: format 'c0' needs a previous size"],
  [
    "return struct.unpack('b c0', '\\3ab')",
    "error: bad argument #2 to 'unpack' (data string too short)",
  ],
  [
    "return struct.unpack('b c0', '\\255ab')",
    "error: bad argument #2 to 'unpack' (data string too short)",
  ],
]));

Deno.test(defineResults("struct aligns numbers, but not strings, up to the given alignment", [
  [
    "return {struct.size('b i'), struct.size('! b d'), struct.size('!2 b i'), struct.size('!4 b c4')}",
    [5, 16, 6, 5],
  ],
  ["return {struct.size('l L T i32'), struct.size('b\\0d'), struct.size('')}", [56, 1, 0]],
  ["return struct.pack('!4 b h s', 1, 2, 'a')", "\x01\x00\x02\x00a\x00"],
  ["return {struct.unpack('!4 b h s', '\\1?\\2\\0a\\0')}", [1, 2, "a", 7]],
  ["return struct.size('!0')", "error: alignment 0 is not a power of 2"],
  ["return struct.size('!3')", "error: alignment 3 is not a power of 2"],
]));

Deno.test(defineResults("struct rejects unknown formats, large sizes and short data", [
  ["return struct.pack('q', 1)", "error: bad argument #1 to 'pack' (invalid format option 'q')"],
  ["return struct.size('i33')", "error: integral size 33 is larger than limit of 32"],
  ["return struct.size('c2147483647')", 2147483647],
  ["return struct.size('c2147483648')", "error: integral size overflow"],
  ["return struct.size('s')", "error: bad argument #1 to 'size' (option 's' has no fixed size)"],
  ["return struct.size('c0')", "error: bad argument #1 to 'size' (option 'c0' has no fixed size)"],
  ["return {struct.unpack('b', '\\7\\8', 2)}", [8, 3]],
  [
    "return struct.unpack('b', '\\7\\8', 3)",
    "error: bad argument #2 to 'unpack' (data string too short)",
  ],
  [
    "return struct.unpack('b', '\\7\\8', 0)",
    "error: bad argument #3 to 'unpack' (offset must be 1 or greater)",
  ],
  [
    "return struct.unpack('b', '\\7\\8', -1)",
    "error: bad argument #2 to 'unpack' (data string too short)",
  ],
  [
    "return struct.unpack('h', '\\7')",
    "error: bad argument #2 to 'unpack' (data string too short)",
  ],
]));

Deno.test("struct unpacks no more values than fit on the stack", () => {
  assertEquals(
    evaluate("return struct.unpack(ARGV[1], ARGV[1])", { values: ["c".repeat(8100)] }),
    "error: too many results to unpack",
  );
});

Deno.test("struct charges each letter of a format, so that the time limit can end it", () => {
  assert(countPortions("struct.size(ARGV[1])", " ".repeat(100_000)) >= 5);
});
