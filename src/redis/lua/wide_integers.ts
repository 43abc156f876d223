// Gives Lua's standard library the 64-bit integers that it has in Redis.
//
// In the WebAssembly build, `long` and `ptrdiff_t` have 32 bits, and a number outside that range
// converts to the nearest limit. Each affected function is wrapped: the wrapper rewrites the
// arguments that do not fit, and the C function then runs in the same frame, so that error messages
// stay the same. Where C leaves a conversion undefined, the result is that of Redis on x86-64.

import { CALL_ORIGINAL } from "./adapters.ts";
import {
  GLOBALS,
  type Interpreter,
  type LuaFunction,
  type LuaState,
  LuaType,
} from "./interpreter.ts";
import { INT32_MAX, toInt32, toInt64, toUint64 } from "./numbers.ts";
import { READ_ONLY_ERROR, READ_ONLY_MARK } from "./prelude.ts";

/** Wraps a C function of the standard library. */
type Wrapper = (lua: Interpreter) => LuaFunction;

/** Replaces the argument at `at` by `narrow` of it, unless it fits 32 bits or is not a number. */
function narrowArgument(
  lua: Interpreter,
  state: LuaState,
  at: number,
  narrow: (value: number) => number,
): void {
  const value = lua.numberAt(state, at);
  if (Math.abs(Math.trunc(value)) <= INT32_MAX) return;
  lua.pushNumber(state, narrow(value));
  lua.replace(state, at);
}

function narrowing(narrow: (value: number) => number, first: number, last: number): Wrapper {
  return (lua) => (state) => {
    const end = Math.min(last, lua.top(state));
    for (let at = first; at <= end; at++) narrowArgument(lua, state, at, narrow);
    return CALL_ORIGINAL;
  };
}

/**
 * Wraps a function that casts the arguments `first` to `last` to `int`, which keeps the low bits.
 */
function ints(first: number, last: number = first): Wrapper {
  return narrowing(toInt32, first, last);
}

/** A position beyond the end of every string that fits the interpreter's memory. */
const FAR = 2n ** 30n;

/** Wraps a function whose arguments `first` to `last` are 64-bit positions in a string. */
function positions(first: number, last: number = first): Wrapper {
  return narrowing((value) => Number(toInt64(value) > 0n ? FAR : -FAR), first, last);
}

/** Wraps `table.insert`, whose second argument is a position only if a third one follows. */
const insert: Wrapper = (lua) => (state) => {
  // No other library function adds to a table without asking its metatable.
  if (lua.hasMetafield(state, 1, READ_ONLY_MARK)) lua.fail(state, READ_ONLY_ERROR);
  if (lua.top(state) === 3) narrowArgument(lua, state, 2, toInt32);
  return CALL_ORIGINAL;
};

/**
 * Wraps `unpack`. The compiler has removed its check that the number of results fits an `int`, and
 * without that it writes beyond the stack. So such a range becomes one that is merely too long.
 */
const unpack: Wrapper = (lua) => (state) => {
  if (lua.typeAt(state, 1) !== LuaType.Table) return CALL_ORIGINAL;
  for (const at of [2, 3]) narrowArgument(lua, state, at, toInt32);
  const first = Math.trunc(lua.numberAt(state, 2));
  const hasLast = lua.typeAt(state, 3) > LuaType.Nil;
  const last = hasLast ? Math.trunc(lua.numberAt(state, 3)) : lua.lengthAt(state, 1);
  if (last - first >= INT32_MAX) {
    // An end that is not a number has been read as 0.
    if (hasLast) lua.checkNumber(state, 3);
    lua.setTop(state, 2);
    lua.pushNumber(state, first + Number(FAR));
  }
  return CALL_ORIGINAL;
};

/**
 * Wraps `math.frexp`. For an infinity or NaN, this build's C library does not set the exponent,
 * which would then be whatever an earlier call has left on the stack.
 */
const frexp: Wrapper = (lua) => (state) => {
  const value = lua.numberAt(state, 1);
  if (Number.isFinite(value)) return CALL_ORIGINAL;
  lua.pushNumber(state, value);
  lua.pushNumber(state, 0);
  return 2;
};

// ------------------------------------------------------------------------------------
// string.format

/** A conversion specification as far as Lua accepts it. The conversion is empty at the end. */
const DIRECTIVE = /%([-+ #0]{0,5})(\d{0,2})(?:\.(\d{0,2}))?(.?)/gs;
const RADIXES: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 };

/** Formats a number as C's `printf` does with the length modifier `l` and a 64-bit `long`. */
function formatInteger(value: number, directive: RegExpExecArray): string {
  const [, flags, width, precision, conversion] = directive;
  const isSigned = conversion === "d" || conversion === "i";
  const integer = isSigned ? toInt64(value) : toUint64(value);
  let digits = (integer < 0n ? -integer : integer).toString(RADIXES[conversion]);
  if (precision !== undefined) {
    digits = (integer === 0n ? "" : digits).padStart(Number(precision), "0");
  }
  let prefix = "";
  if (integer < 0n) prefix = "-";
  else if (isSigned) prefix = flags.includes("+") ? "+" : flags.includes(" ") ? " " : "";
  else if (flags.includes("#")) {
    if (conversion === "o" && !digits.startsWith("0")) digits = `0${digits}`;
    else if (RADIXES[conversion] === 16 && integer !== 0n) prefix = "0x";
  }
  const size = Number(width);
  if (flags.includes("0") && !flags.includes("-") && precision === undefined) {
    digits = digits.padStart(size - prefix.length, "0");
  }
  const text = conversion === "X" ? (prefix + digits).toUpperCase() : prefix + digits;
  return flags.includes("-") ? text.padEnd(size) : text.padStart(size);
}

/** Reports whether the 32-bit build formats `value` correctly with every conversion. */
function isSmall(value: number): boolean {
  return value >= 0 && value <= INT32_MAX;
}

/** Wraps `string.format`: a wide integer is formatted here, and its directive becomes `%s`. */
const format: Wrapper = (lua) => (state) => {
  let last = lua.top(state);
  while (last > 1 && isSmall(lua.numberAt(state, last))) last--;
  if (last <= 1) return CALL_ORIGINAL;
  const template = lua.checkString(state, 1);
  let rewritten = "";
  let copied = 0;
  let at = 1;
  for (const directive of template.matchAll(DIRECTIVE)) {
    lua.charge(1);
    if (directive[0] === "%%") continue;
    if (++at > last) break;
    const conversion = directive[4];
    const value = lua.numberAt(state, at);
    if (conversion === "c") narrowArgument(lua, state, at, () => 0);
    if (!(conversion in RADIXES) || isSmall(value)) continue;
    lua.pushString(state, formatInteger(value, directive));
    lua.replace(state, at);
    rewritten += `${template.slice(copied, directive.index)}%s`;
    copied = directive.index + directive[0].length;
  }
  if (copied > 0) {
    lua.pushString(state, rewritten + template.slice(copied));
    lua.replace(state, 1);
  }
  return CALL_ORIGINAL;
};

// -----------------------------------------------------------------------------------------
// tonumber

const UINT64_MAX = 2n ** 64n - 1n;
/** The number of significant digits at which every base overflows 64 bits. */
const OVERFLOW_DIGITS = 65;
const NUMERAL = /^[ \t-\r]*([-+]?)([\da-z]+)[ \t-\r]*(?:\0|$)/i;

/** Parses a whole string as C's `strtoul` does with a 64-bit `long`; undefined if it is invalid. */
function parseUnsigned(text: string, base: number): number | undefined {
  const [, sign, numeral] = NUMERAL.exec(text) ?? [];
  if (numeral === undefined) return undefined;
  const digits = base === 16 ? numeral.replace(/^0x(?=.)/i, "") : numeral;
  const invalid = base > 10 ? `[^\\da-${(base - 1).toString(base)}]` : `[^0-${base - 1}]`;
  if (new RegExp(invalid, "i").test(digits)) return undefined;
  let value = 0n;
  for (const digit of digits.replace(/^0+/, "").slice(0, OVERFLOW_DIGITS)) {
    value = value * BigInt(base) + BigInt(parseInt(digit, base));
  }
  return Number(
    value > UINT64_MAX ? UINT64_MAX : BigInt.asUintN(64, sign === "-" ? -value : value),
  );
}

/** Wraps `tonumber`, which parses with `strtoul` in every base but 10. */
const tonumber: Wrapper = (lua) => (state) => {
  if (lua.top(state) < 2) return CALL_ORIGINAL;
  narrowArgument(lua, state, 2, toInt32);
  const base = Math.trunc(lua.numberAt(state, 2));
  if (base === 10 || base < 2 || base > 36) return CALL_ORIGINAL;
  const value = parseUnsigned(lua.checkString(state, 1), base);
  if (value === undefined) lua.pushNil(state);
  else lua.pushNumber(state, value);
  return 1;
};

/** The wrappers of the functions whose integers would differ from those in Redis, by library. */
const WRAPPERS: Readonly<Record<string, Readonly<Record<string, Wrapper>>>> = {
  _G: { error: ints(2), select: ints(1), tonumber, unpack },
  math: { frexp, ldexp: ints(2) },
  string: {
    byte: positions(2, 3),
    char: ints(1, Infinity),
    find: positions(3),
    format,
    gsub: ints(4),
    match: positions(3),
    rep: ints(2),
    sub: positions(2, 3),
  },
  table: { concat: ints(3, 4), insert, remove: ints(2) },
};

/** Replaces the affected functions in a state that has opened its libraries. */
export function widenIntegers(lua: Interpreter, state: LuaState): void {
  for (const [library, wrappers] of Object.entries(WRAPPERS)) {
    lua.field(state, GLOBALS, library);
    for (const [name, wrap] of Object.entries(wrappers)) {
      lua.field(state, -1, name);
      lua.pushFunction(state, lua.add(wrap(lua), lua.cFunctionAt(state, -1)));
      lua.setField(state, -3, name);
      lua.setTop(state, -2);
    }
    lua.setTop(state, -2);
  }
}
