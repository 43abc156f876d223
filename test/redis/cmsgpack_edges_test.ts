// Tests Lua's MessagePack library on both sides of each change of format.

import { assertEquals } from "@std/assert";
import { TestRedisServer } from "./harness.ts";

/** Lua expressions, and the first byte and the size that the MessagePack specification gives them. */
const FORMATS = [
  ...[["127", 0x7f, 1], ["128", 0xcc, 2], ["255", 0xcc, 2], ["256", 0xcd, 3], ["2^16-1", 0xcd, 3]],
  ...[["2^16", 0xce, 5], ["2^32-1", 0xce, 5], ["2^32", 0xcf, 9], ["2^63", 0xca, 5], ["0", 0, 1]],
  ...[["-32", 0xe0, 1], ["-33", 0xd0, 2], ["-128", 0xd0, 2], ["-129", 0xd1, 3], ["-2^15", 0xd1, 3]],
  ...[["-2^15-1", 0xd2, 5], ["-2^31", 0xd2, 5], ["-2^31-1", 0xd3, 9], ["-2^63", 0xd3, 9]],
  ...[["0.5", 0xca, 5], ["0.1", 0xcb, 9], ["true", 0xc3, 1], ["false", 0xc2, 1], ["nil", 0xc0, 1]],
  ...[["text(0)", 0xa0, 1], ["text(31)", 0xbf, 32], ["text(32)", 0xd9, 34], [
    "text(255)",
    0xd9,
    257,
  ]],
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

Deno.test("cmsgpack chooses the smallest format, and decodes it again", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (const [expression, tag, size] of FORMATS) {
    const script = `${PRELUDE} local value = ${expression} local packed = cmsgpack.pack(value)
      return {packed:byte(1), #packed, same(value, cmsgpack.unpack(packed))}`;
    assertEquals(await client.call("EVAL", script, 0), [tag, size, 1], `${expression}`);
  }
});

Deno.test("cmsgpack unpacks from any offset up to the end of its input", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const script = `local ok, next, value = pcall(cmsgpack.unpack_one, '\\7\\8', tonumber(ARGV[1]))
    return ok and {next, value} or 'failed'`;
  const replies = await Promise.all(
    [-1, 0, 1, 2, 3].map((at) => client.call("EVAL", script, 0, at)),
  );
  assertEquals(replies, ["failed", [1, 7], [-1, 8], [-1], "failed"]);
});
