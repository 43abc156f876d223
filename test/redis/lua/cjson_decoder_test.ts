// Tests `cjson.decode`. The expected results are those of Redis 7.0.

import { assert } from "@std/assert";
import { countPortions, defineResults } from "./evaluate.ts";

Deno.test(defineResults("cjson decodes nested lists, objects and words", [
  ["return cjson.decode(' [ 1 , [ ] , [2, \"a\"], true , false ] ')", [1, [], [2, "a"], 1, null]],
  ['local t = cjson.decode(\'{"a": {"b": 1, "c": {}}, "d": 2}\') return {t.a.b, t.a.c, t.d}', [
    1,
    [],
    2,
  ]],
  ["return {cjson.decode('null') == cjson.null, type(cjson.decode('false')), cjson.decode('7')}", [
    1,
    "boolean",
    7,
  ]],
  ["return cjson.decode('12\\0 ignored')", 12],
]));

Deno.test(defineResults("cjson decodes every number that C does, unless it is restricted to JSON", [
  [
    "return table.concat(cjson.decode('[-1.5, 1e2, +3, 010, -0x1F, 0x1.8p1, +0x10]'), ' ')",
    "-1.5 100 3 10 -31 3 16",
  ],
  ["return table.concat(cjson.decode('[inf, -Infinity, +inf]'), ' ')", "inf -inf inf"],
  ["local n = cjson.decode('nan') return n ~= n", 1],
  ["return cjson.decode('-')", "error: Expected value but found invalid number at character 1"],
  ["return cjson.decode('.5')", "error: Expected value but found invalid token at character 1"],
  ["local c = cjson.new() c.decode_invalid_numbers(false) return c.decode('[0, -1]')", [0, -1]],
  [
    "local c = cjson.new() c.decode_invalid_numbers(false) return c.decode('0x1')",
    "error: Expected value but found invalid number at character 1",
  ],
  [
    "local c = cjson.new() c.decode_invalid_numbers(false) return c.decode('inf')",
    "error: Expected value but found invalid token at character 1",
  ],
]));

Deno.test(defineResults("cjson decodes escapes, and surrogate pairs as UTF-8", [
  ['return cjson.decode([["a\\"\\\\\\/\\b\\f\\n\\r\\tz"]])', 'a"\\/\b\f\n\r\tz'],
  ['return cjson.decode([["\\u0041\\u00e9\\u0042"]])', "A\xc3\xa9B"],
  ['return cjson.decode([["\\ud7ff\\ue000\\u0041"]])', "\xed\x9f\xbf\xee\x80\x80A"],
  [
    'return cjson.decode([["\\ud800\\udc00\\udbff\\udfff\\u0041"]])',
    "\xf0\x90\x80\x80\xf4\x8f\xbf\xbfA",
  ],
  [
    'return cjson.decode([["a\\ud800"]])',
    "error: Expected value but found invalid unicode escape code at character 3",
  ],
  [
    'return cjson.decode([["a\\ud800\\u0041"]])',
    "error: Expected value but found invalid unicode escape code at character 3",
  ],
  [
    'return cjson.decode([["a\\udc00\\udc00"]])',
    "error: Expected value but found invalid unicode escape code at character 3",
  ],
  [
    'return cjson.decode([["a\\u12"]])',
    "error: Expected value but found invalid unicode escape code at character 3",
  ],
  [
    'return cjson.decode([["a\\x"]])',
    "error: Expected value but found invalid escape code at character 3",
  ],
  [
    "return cjson.decode('\"abc')",
    "error: Expected value but found unexpected end of string at character 5",
  ],
]));

Deno.test(defineResults("an error names the expected token, the token found, and its position", [
  ["return cjson.decode('')", "error: Expected value but found T_END at character 1"],
  ["return cjson.decode(' x')", "error: Expected value but found invalid token at character 2"],
  ["return cjson.decode('1  2')", "error: Expected the end but found T_NUMBER at character 4"],
  [
    "return cjson.decode('[1 2]')",
    "error: Expected comma or array end but found T_NUMBER at character 4",
  ],
  ["return cjson.decode('[1,]')", "error: Expected value but found T_ARR_END at character 4"],
  [
    "return cjson.decode('[1}')",
    "error: Expected comma or array end but found T_OBJ_END at character 3",
  ],
  [
    "return cjson.decode('{1: 2}')",
    "error: Expected object key string but found T_NUMBER at character 2",
  ],
  ["return cjson.decode('{\"a\" 2}')", "error: Expected colon but found T_NUMBER at character 6"],
  [
    "return cjson.decode('{\"a\": 2]')",
    "error: Expected comma or object end but found T_ARR_END at character 8",
  ],
  ["return cjson.decode('\\0')", "error: Expected value but found T_END at character 1"],
  ["return cjson.decode('1\\0')", "error: JSON parser does not support UTF-16 or UTF-32"],
  ["return cjson.decode('\\0001')", "error: JSON parser does not support UTF-16 or UTF-32"],
]));

Deno.test(defineResults("cjson decodes up to its depth limit", [
  ["local c = cjson.new() c.decode_max_depth(2) return c.decode('[[1], [2]]')", [[1], [2]]],
  [
    "local c = cjson.new() c.decode_max_depth(2) return c.decode('[[[1]]]')",
    "error: Found too many nested data structures (3) at character 3",
  ],
  [
    "local c = cjson.new() c.decode_max_depth(1) return c.decode('{\"a\": {}}')",
    "error: Found too many nested data structures (2) at character 7",
  ],
]));

Deno.test("cjson charges each escape, so that the time limit can end a long string", () => {
  assert(countPortions("cjson.decode(ARGV[1])", `"${"\\n".repeat(80_000)}"`) >= 4);
});

Deno.test(defineResults("cjson rejects a comma at the end of an object", [
  [
    `return cjson.decode('{"a": 2,}')`,
    "error: Expected object key string but found T_OBJ_END at character 9",
  ],
]));
