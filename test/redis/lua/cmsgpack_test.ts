// Tests Lua's MessagePack library. The expected results are those of Redis 7.0, except for the
// binary formats, which follow the specification.

import { assert, assertEquals } from "@std/assert";
import {
  createHost,
  createShortSlices,
  defineResults,
  engine,
  evaluate,
  toScript,
} from "./evaluate.ts";

/** Lua expressions, and the first byte and the size that the specification gives them. */
const FORMATS = [
  ...[["127", 0x7f, 1], ["128", 0xcc, 2], ["255", 0xcc, 2], ["256", 0xcd, 3], ["2^16-1", 0xcd, 3]],
  ...[["2^16", 0xce, 5], ["2^32-1", 0xce, 5], ["2^32", 0xcf, 9], ["2^63", 0xca, 5], ["0", 0, 1]],
  ...[["-32", 0xe0, 1], ["-33", 0xd0, 2], ["-128", 0xd0, 2], ["-129", 0xd1, 3], ["-2^15", 0xd1, 3]],
  ...[["-2^15-1", 0xd2, 5], ["-2^31", 0xd2, 5], ["-2^31-1", 0xd3, 9], ["-2^63", 0xd3, 9]],
  ...[["0.5", 0xca, 5], ["0.1", 0xcb, 9], ["true", 0xc3, 1], ["false", 0xc2, 1], ["nil", 0xc0, 1]],
  ...[
    ["text(0)", 0xa0, 1],
    ["text(31)", 0xbf, 32],
    ["text(32)", 0xd9, 34],
    ["text(255)", 0xd9, 257],
  ],
  ...[["text(256)", 0xda, 259], ["text(65535)", 0xda, 65538], ["text(65536)", 0xdb, 65541]],
  ...[["fill(1, 0)", 0x90, 1], ["fill(1, 15)", 0x9f, 16], ["fill(1, 16)", 0xdc, 19]],
  ...[["fill(0, 0)", 0x81, 3], ["fill(2, 16)", 0x8f, 31], ["fill(2, 17)", 0xde, 35]],
];
const PRELUDE = `local function text(n) return ('x'):rep(n) end
  local function fill(from, to) local t = {} for i = from, to do t[i] = i end return t end
  local function same(a, b)
    if type(a) ~= 'table' then return a == b end
    for k, v in pairs(a) do if b[k] ~= v then return false end end
    return #a == #b
  end`;

Deno.test("cmsgpack chooses the smallest format, and decodes it again", () => {
  for (const [expression, tag, size] of FORMATS) {
    const script = `${PRELUDE} local value = ${expression} local packed = cmsgpack.pack(value)
      return {packed:byte(1), #packed, same(value, cmsgpack.unpack(packed))}`;
    assertEquals(evaluate(script), [tag, size, 1], `${expression}`);
  }
});

Deno.test("cmsgpack unpacks from any offset up to the end of its input", () => {
  const script = `local ok, next, value = pcall(cmsgpack.unpack_one, '\\7\\8', tonumber(ARGV[1]))
    return ok and {next, value} or 'failed'`;
  const replies = [-1, 0, 1, 2, 3].map((at) => evaluate(script, { values: [String(at)] }));
  assertEquals(replies, ["failed", [1, 7], [-1, 8], [-1], "failed"]);
});

Deno.test(defineResults("cmsgpack packs several values, nested tables, and nil for other types", [
  ["return cmsgpack.pack(1, 'a', {2, {3}, 4}, tostring)", "\x01\xa1a\x93\x02\x91\x03\x04\xc0"],
  ["return cmsgpack.pack({[{1}] = {2}}, 3)", "\x81\x91\x01\x91\x02\x03"],
  [
    "return cmsgpack.pack({[1.5] = 1}, {[-1] = 1}, {[2] = 1}, {['1'] = 1})",
    "\x81\xca?\xc0\x00\x00\x01\x81\xff\x01\x81\x02\x01\x81\xa11\x01",
  ],
  ["return cmsgpack.pack({[0.5] = 0, [2] = 0}):sub(1, 1)", "\x82"],
  ["return cmsgpack.pack({[0] = 0, [2] = 0}):sub(1, 1)", "\x82"],
  ["return cmsgpack.pack(-2^64, 1/0)", "\xca\xdf\x80\x00\x00\xca\x7f\x80\x00\x00"],
  [
    "local t = {} t[1] = t return cmsgpack.pack(t)",
    "\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\xc0",
  ],
  ["return cmsgpack.pack()", "error: bad argument #0 to 'pack' (MessagePack pack needs input.)"],
]));

Deno.test(defineResults("cmsgpack unpacks every width of numbers, strings, lists and maps", [
  [
    "return {cmsgpack.unpack('\\127\\224\\255\\204\\255\\205\\1\\0\\206\\0\\1\\0\\0\\207\\0\\0\\0\\1\\0\\0\\0\\2')}",
    [127, -32, -1, 255, 256, 65536, 4294967298],
  ],
  [
    "return {cmsgpack.unpack('\\208\\255\\209\\255\\0\\210\\255\\255\\0\\0\\211\\255\\255\\255\\255\\0\\0\\0\\0')}",
    [-1, -256, -65536, -4294967296],
  ],
  ["return {cmsgpack.unpack('\\160\\217\\1a\\218\\0\\1b\\219\\0\\0\\0\\1c')}", ["", "a", "b", "c"]],
  ["return {cmsgpack.unpack('\\196\\1a\\197\\0\\1b\\198\\0\\0\\0\\1c')}", ["a", "b", "c"]],
  ["return {cmsgpack.unpack('\\128\\144\\220\\0\\1\\145\\7\\221\\0\\0\\0\\1\\8')}", [
    [],
    [],
    [[7]],
    [8],
  ]],
  [
    "local a, b = cmsgpack.unpack('\\222\\0\\1\\1\\145\\2\\223\\0\\0\\0\\1\\1\\3') return {a[1], b[1]}",
    [[2], 3],
  ],
  ["return {next(cmsgpack.unpack('\\129\\145\\1\\145\\2'))}", [[1], [2]]],
  ["return {select('#', cmsgpack.unpack('\\192\\192')), select('#', cmsgpack.unpack(''))}", [2, 0]],
]));

Deno.test(defineResults("cmsgpack rejects truncated input, and formats that Lua has no value for", [
  ["return cmsgpack.unpack('\\162a')", "error: Missing bytes in input."],
  ["return cmsgpack.unpack('\\146\\1')", "error: Missing bytes in input."],
  ["return cmsgpack.unpack('\\193')", "error: Bad data format in input."],
  ["return cmsgpack.unpack('\\199\\0\\0')", "error: Bad data format in input."],
  ["return cmsgpack.unpack('\\201\\0\\0\\0\\0\\0')", "error: Bad data format in input."],
  ["return cmsgpack.unpack('\\212\\0\\0')", "error: Bad data format in input."],
  ["return cmsgpack.unpack('\\216\\0\\0')", "error: Bad data format in input."],
]));

Deno.test(defineResults("a partial unpack returns the next offset, followed by the values", [
  ["return {cmsgpack.unpack_one('\\7\\8')}", [1, 7]],
  ["return {cmsgpack.unpack_limit('\\7\\8\\9', 2)}", [2, 7, 8]],
  ["return {cmsgpack.unpack_limit('\\7\\8\\9', 5, 1)}", [-1, 8, 9]],
  ["return {cmsgpack.unpack_limit('\\7\\8\\9', 0, 1)}", [1]],
  [
    "return cmsgpack.unpack_limit('\\7\\8', -1)",
    "error: Invalid request to unpack with offset of 0 and limit of 2.",
  ],
  ["return cmsgpack.unpack_one('\\7\\8', 3)", "error: Start offset 3 greater than input length 2."],
]));

Deno.test("cmsgpack skips the pairs of a map whose key is nil or NaN", () => {
  const map = String.raw`'\131\192\5\202\127\192\0\0\6\1\7'`;
  assertEquals(evaluate(`local t = cmsgpack.unpack(${map}) return {t, next(t, 1) == nil}`), [
    [7],
    1,
  ]);
});

Deno.test("cmsgpack unpacks up to a thousand levels of nesting", () => {
  const unpack = (depth) => evaluate(`return #cmsgpack.unpack(('\\145'):rep(${depth}) .. '\\1')`);
  assertEquals([1000, 1001].map(unpack), [1, "error: Bad data format in input."]);
});

Deno.test("cmsgpack pauses within a large list or map once its time slice has ended", async () => {
  const slices = createShortSlices();
  const script = toScript(`local list, map = {}, {}
    for i = 1, 8000 do list[i] = i map[-i] = i end
    list, map = cmsgpack.unpack(cmsgpack.pack(list, map))
    return {#list, map[-8000]}`);
  assertEquals(await engine.runInSlices(script, [], [], createHost({ slices })), [8000, 8000]);
  assert(slices.overrunMax <= 3, `${slices.overrunMax} portions of fuel without a pause`);
});
