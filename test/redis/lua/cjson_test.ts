// Tests the encoder and the settings of Lua's `cjson`. The expected results are those of Redis 7.0.

import { assert, assertEquals } from "@std/assert";
import { countPortions, defineResults, evaluate } from "./evaluate.ts";

Deno.test(defineResults("cjson encodes scalars, lists and objects", [
  [
    "return {cjson.encode(nil), cjson.encode(cjson.null), cjson.encode(true), cjson.encode(false)}",
    ["null", "null", "true", "false"],
  ],
  ["return {cjson.encode(1/3), cjson.encode(''), cjson.encode('\"/\\127\\n')}", [
    "0.33333333333333",
    '""',
    '"\\"\\/\\u007f\\n"',
  ]],
  ["return cjson.encode({1, {2, 3}, {}, {a = {b = 1}}, 'x'})", '[1,[2,3],{},{"a":{"b":1}},"x"]'],
  ["return cjson.encode({[0] = 1})", '{"0":1}'],
  ["return cjson.encode({[1.5] = 1})", '{"1.5":1}'],
  ["return cjson.encode({['1'] = 1})", '{"1":1}'],
  ["return cjson.encode({7, a = 8})", '{"1":7,"a":8}'],
  ["return {cjson._NAME, cjson._VERSION}", ["cjson", "2.1.0"]],
]));

Deno.test(defineResults("cjson rejects values and keys that JSON does not have", [
  ["return cjson.encode()", "error: bad argument #1 to 'encode' (expected 1 argument)"],
  ["return cjson.encode(1, 2)", "error: bad argument #1 to 'encode' (expected 1 argument)"],
  ["return cjson.decode('1', 2)", "error: bad argument #1 to 'decode' (expected 1 argument)"],
  ["return cjson.encode(tostring)", "error: Cannot serialise function: type not supported"],
  [
    "return cjson.encode({[true] = 1})",
    "error: Cannot serialise boolean: table key must be a number or string",
  ],
  [
    "return cjson.encode({[{}] = 1})",
    "error: Cannot serialise table: table key must be a number or string",
  ],
  ["return cjson.encode(1/0)", "error: Cannot serialise number: must not be NaN or Inf"],
]));

Deno.test(defineResults("an array is too sparse if it exceeds both its safe length and its ratio", [
  ["return cjson.encode({[10] = 1})", "[null,null,null,null,null,null,null,null,null,1]"],
  ["return cjson.encode({[11] = 1})", "error: Cannot serialise table: excessively sparse array"],
  ["return cjson.encode({1, 2, 3, 4, 5, [12] = 6})", "[1,2,3,4,5,null,null,null,null,null,null,6]"],
  [
    "return cjson.encode({1, 2, 3, 4, 5, [13] = 6})",
    "error: Cannot serialise table: excessively sparse array",
  ],
  ["local c = cjson.new() c.encode_sparse_array(true) return c.encode({[11] = 1})", '{"11":1}'],
  ["local c = cjson.new() c.encode_sparse_array(false, 0) return #c.encode({[11] = 1})", 53],
  ["local c = cjson.new() c.encode_sparse_array(true, 1, 1) return c.encode({[2] = 1})", '{"2":1}'],
]));

Deno.test(defineResults("a setting returns its values, and keeps those that it is not given", [
  ["return {cjson.new().encode_sparse_array()}", [null, 2, 10]],
  [
    "local c = cjson.new() c.encode_sparse_array('on', 3, 4) return {c.encode_sparse_array(nil, 5)}",
    [1, 5, 4],
  ],
  ["local c = cjson.new() return {c.encode_max_depth(), c.decode_max_depth()}", [1000, 1000]],
  ["local c = cjson.new() c.encode_keep_buffer(false) return {c.encode_keep_buffer(), 1}", [
    null,
    1,
  ]],
  ["local c = cjson.new() return {c.encode_keep_buffer(), c.encode_keep_buffer('off'), 1}", [
    1,
    null,
    1,
  ]],
  ["local c = cjson.new() return {c.encode_invalid_numbers(), c.encode_invalid_numbers('null')}", [
    null,
    "null",
  ]],
  ["local c = cjson.new() return {c.encode_number_precision(14), c.encode_number_precision(1)}", [
    14,
    1,
  ]],
]));

Deno.test(defineResults("a setting rejects surplus arguments, and values outside its range", [
  [
    "cjson.new().encode_max_depth(1, 2)",
    "error: bad argument #2 to 'encode_max_depth' (found too many arguments)",
  ],
  [
    "cjson.new().encode_number_precision(0)",
    "error: bad argument #1 to 'encode_number_precision' (expected integer between 1 and 14)",
  ],
  [
    "cjson.new().encode_number_precision(15)",
    "error: bad argument #1 to 'encode_number_precision' (expected integer between 1 and 14)",
  ],
  [
    "cjson.new().encode_keep_buffer('null')",
    "error: bad argument #1 to 'encode_keep_buffer' (invalid option 'null')",
  ],
]));

Deno.test(defineResults("settings change the precision, the depth and infinities", [
  [
    "local c = cjson.new() c.encode_number_precision(2) return {c.encode(1/3), cjson.encode(0.125)}",
    ["0.33", "0.125"],
  ],
  [
    "local c = cjson.new() c.encode_invalid_numbers(true) return c.encode({1/0, -1/0})",
    "[inf,-inf]",
  ],
  ["local c = cjson.new() c.encode_invalid_numbers('null') return c.encode({1/0, 1})", "[null,1]"],
  ["local c = cjson.new() c.encode_max_depth(2) return c.encode({{1}})", "[[1]]"],
  [
    "local c = cjson.new() c.encode_max_depth(2) return c.encode({{{1}}})",
    "error: Cannot serialise, excessive nesting (3)",
  ],
]));

Deno.test("the settings of cjson last until the script ends", () => {
  assertEquals(evaluate("cjson.encode_number_precision(1) return cjson.encode(0.12)"), "0.1");
  assertEquals(evaluate("return cjson.encode(0.12)"), "0.12");
});

Deno.test("a script may create a thousand instances of cjson", () => {
  assertEquals(
    evaluate("for i = 1, 1000 do cjson.new() end return select(2, pcall(cjson.new))"),
    "Cannot create more than 1000 cjson instances in one script",
  );
});

Deno.test("cjson encodes long lists and strings in full, and charges their length", () => {
  const list = "local t = {} for i = 1, 4200 do t[i] = i end return cjson.encode(t)";
  assertEquals(evaluate(list), JSON.stringify(Array.from({ length: 4200 }, (_, i) => i + 1)));
  const text = "ab\n".repeat(6000);
  assertEquals(evaluate("return cjson.encode(ARGV[1])", { values: [text] }), JSON.stringify(text));
  assert(countPortions("cjson.encode(ARGV[1])", "x".repeat(250_000)) >= 10);
});
