// The Lua `bit` library: bitwise operations on 32-bit integers, implemented from the Lua BitOp
// manual.

import type { Interpreter, LuaFunction, LuaState } from "./interpreter.ts";

/**
 * Adding this constant to a double leaves its rounded integer value in the low bits of the
 * mantissa.
 */
const TO_LOW_BITS = 2 ** 52 + 2 ** 51;

function toBits(value: number): number {
  return new Int32Array(Float64Array.of(value + TO_LOW_BITS).buffer)[0];
}

function hexText(bits: number, digitCount: number): string {
  const count = Math.min(Math.abs(digitCount), 8);
  const text = (bits >>> 0).toString(16).padStart(8, "0").slice(8 - count);
  return digitCount < 0 ? text.toUpperCase() : text;
}

export function bitLibrary(lua: Interpreter): Record<string, LuaFunction> {
  const bitsAt = (state: LuaState, at: number) => toBits(lua.checkNumber(state, at));
  const returning = (result: (state: LuaState) => number): LuaFunction => (state) => {
    lua.pushNumber(state, result(state));
    return 1;
  };
  const combining = (combine: (a: number, b: number) => number) =>
    returning((state) => {
      let bits = bitsAt(state, 1);
      for (let at = 2; at <= lua.top(state); at++) bits = combine(bits, bitsAt(state, at));
      return bits;
    });
  const shifting = (shift: (bits: number, by: number) => number) =>
    returning((state) => shift(bitsAt(state, 1), bitsAt(state, 2) & 31) | 0);
  return {
    tobit: returning((state) => bitsAt(state, 1)),
    bnot: returning((state) => ~bitsAt(state, 1)),
    band: combining((a, b) => a & b),
    bor: combining((a, b) => a | b),
    bxor: combining((a, b) => a ^ b),
    lshift: shifting((bits, by) => bits << by),
    rshift: shifting((bits, by) => bits >>> by),
    arshift: shifting((bits, by) => bits >> by),
    rol: shifting((bits, by) => (bits << by) | (bits >>> (32 - by))),
    ror: shifting((bits, by) => (bits >>> by) | (bits << (32 - by))),
    bswap: returning((state) => {
      const bits = bitsAt(state, 1);
      return (bits >>> 24) | (bits >> 8 & 0xff00) | (bits << 8 & 0xff0000) | (bits << 24);
    }),
    tohex: (state) => {
      const bits = bitsAt(state, 1);
      lua.pushString(state, hexText(bits, lua.top(state) < 2 ? 8 : bitsAt(state, 2)));
      return 1;
    },
  };
}
