// Tests the 64-bit integers of Lua's standard library, against the results of Redis 7.0 on x86-64.

import { defineResults } from "./evaluate.ts";

Deno.test(defineResults("string.format writes wide integers with every conversion and flag", [
  ["return ('%d %i %u'):format(2^31, -2^40, -1)", "2147483648 -1099511627776 18446744073709551615"],
  [
    "return ('%x %X %o'):format(2^40 + 171, 2^40 + 171, 2^33)",
    "100000000ab 100000000AB 100000000000",
  ],
  [
    "return ('%#x %#X %#o %#u %#.13o'):format(2^32, 2^32, 2^33, 2^32, 2^33)",
    "0x100000000 0X100000000 0100000000000 4294967296 0100000000000",
  ],
  [
    "return ('%+d|% d|%+d|%+u'):format(2^32, 2^32, -2^32, 2^32)",
    "+4294967296| 4294967296|-4294967296|4294967296",
  ],
  [
    "return ('%12d|%-12d|%012d|%-012d|%014.11d'):format(2^32, 2^32, -2^32, 2^32, 2^32)",
    "  4294967296|4294967296  |-04294967296|4294967296  |   04294967296",
  ],
  [
    "return ('%d|%.0d|%#x|%#o|%+d|%.2d'):format(-0.5, -0.5, -0.5, -0.5, -0.5, -0.5)",
    "0||0|0|+0|00",
  ],
  ["return ('%d %d'):format(2^31 - 1, 2^63)", "2147483647 -9223372036854775808"],
]));

Deno.test(defineResults("string.format leaves its other directives and arguments alone", [
  [
    "return ('%% %s %d %.1f %d %d!'):format('a', 1, -2^32, 2^32, 0)",
    "% a 1 -4294967296.0 4294967296 0!",
  ],
  ["return ('%s'):format(-1, -2)", "-1"],
  ["return ('%d %d'):format(-1)", "error: bad argument #2 to 'format' (no value)"],
  [
    "return ('%d %d'):format(-1, 'x')",
    "error: bad argument #2 to 'format' (number expected, got string)",
  ],
  [
    "return ('%d %d'):format('x', -1)",
    "error: bad argument #1 to 'format' (number expected, got string)",
  ],
  ["return string.format(-1)", "-1"],
]));

Deno.test(defineResults("tonumber parses 64 bits in every base but 10", [
  ["return {tostring(tonumber('ffffffffff', 16)), tonumber(' 0x1F ', 16), tonumber('zz', 36)}", [
    "1099511627775",
    31,
    1295,
  ]],
  ["return {tonumber('101', 2), tonumber('a', 11), tonumber('8', 9), tonumber('0x', 36)}", [
    5,
    10,
    8,
    33,
  ]],
  ["return {tostring(tonumber('-1', 16)), tostring(tonumber(('f'):rep(17), 16))}", [
    "1.844674407371e+19",
    "1.844674407371e+19",
  ]],
  [
    "return {tostring(tonumber('-' .. ('f'):rep(16), 16)), tostring(tonumber('-1' .. ('0'):rep(16), 16))}",
    ["1", "1.844674407371e+19"],
  ],
  [
    "return {tonumber('1.5e1', 10), tonumber('1.5e1'), tonumber('0x1', 36), tonumber('11', 2^32 + 2)}",
    [15, 15, 1189, 3],
  ],
  ["return {tostring(tonumber('2', 2)), tostring(tonumber('b', 11)), tostring(tonumber('', 16))}", [
    "nil",
    "nil",
    "nil",
  ]],
  ["return tonumber('0', 1)", "error: bad argument #2 to 'tonumber' (base out of range)"],
  ["return tonumber('0', 37)", "error: bad argument #2 to 'tonumber' (base out of range)"],
]));

Deno.test(defineResults("a wide position is beyond a string, and a wide count wraps", [
  [
    "return {('abc'):sub(2, 2^32), ('abc'):sub(-2^32, 1), ('abc'):sub(2^32), ('abc'):sub(1, 2^63)}",
    ["bc", "a", "", ""],
  ],
  ["return {('abc'):byte(2, 2^31)}", [98, 99]],
  ["return {('ab'):rep(2^32 + 2), string.char(97, 2^32 + 98), select(2^32 + 2, 'a', 'b')}", [
    "abab",
    "ab",
    "b",
  ]],
  ["return {unpack({1, 2, 3}, 2^32 + 2, 2^32 + 3)}", [2, 3]],
  ["return unpack(1)", "error: bad argument #1 to 'unpack' (table expected, got number)"],
  ["local t = {1} table.insert(t, 2^32 + 1, 2) table.insert(t, 2^32) return t", [2, 1, 4294967296]],
  ["return {('abc'):sub(2), ('abc'):sub('2', 2^31 - 1)}", ["bc", "bc"]],
]));

Deno.test(defineResults("%c of a number beyond 32 bits is empty, as in Redis", [
  ["return ('%c|%c|%c|%c'):format(1/0, 2^32 + 65, -2^31 - 1, 256 + 65)", "|||A"],
]));

Deno.test(defineResults(
  "unpack rejects a range whose length overflows 32 bits",
  ["2^31", "-2^31, nil", "-2^31 + 4", "0, 2^31 - 1", "-2^31, 2^31 - 1", "'-2', '2147483647'"]
    .map((range) => [`return {unpack({1, 2, 3}, ${range})}`, "error: too many results to unpack"]),
));

Deno.test(defineResults("%c truncates a fraction before it decides whether the number fits", [
  ["return {('%c%c'):format(2^31 - 0.5, -2^31 + 0.5):byte(1, -1)}", [255, 1]],
]));

Deno.test(defineResults("unpack reports an end that is not a number, however low the start", [
  [
    "return {unpack({}, -2^31, 'x')}",
    "error: bad argument #3 to 'unpack' (number expected, got string)",
  ],
]));

Deno.test(defineResults("math.frexp gives the exponent 0 for infinities and NaN", [
  ...["1/0", "-1/0", "0/0", "-(0/0)", "'inf'"].map((value) => [
    `math.frexp(8) local m, e = math.frexp(${value}) return {tostring(m) == tostring(${value}), e}`,
    [1, 0],
  ]),
  ["return ('%g %d'):format(math.frexp(8))", "0.5 4"],
]));
