// Emulates C's numeric casts and `%g` formatting, on which Lua scripts and their libraries rely.

export const INT32_MAX = 2 ** 31 - 1;

/** Casts to a 64-bit `long`. As on x86-64, a value outside its range becomes the lowest one. */
export function toInt64(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n);
}

/** Casts to a 64-bit `unsigned long`, as on x86-64. */
export function toUint64(value: number): bigint {
  if (value >= 2 ** 63) return value < 2 ** 64 ? BigInt(value) : 0n;
  return BigInt.asUintN(64, toInt64(value));
}

/** Casts to a 64-bit `long` and then to `int`, as Lua's `luaL_checkint` does. */
export function toInt32(value: number): number {
  return Math.abs(value) < 2 ** 63 ? value | 0 : 0;
}

/** Number of digits that are examined to detect an exact rounding tie. */
const EXACT_DIGITS = 100;

/**
 * Returns the first `count` significant digits of a non-negative number, and its decimal exponent.
 */
function significantDigits(value: number, count: number): { digits: string; exponent: number } {
  const [exact] = value.toExponential(EXACT_DIGITS).replace(".", "").split("e");
  // C rounds ties to even, while JavaScript rounds them up.
  const isHalfway = /^50*$/.test(exact.slice(count)) && Number(exact[count - 1]) % 2 === 0;
  const [mantissa, exponent] = value.toExponential(isHalfway ? EXACT_DIGITS : count - 1).split("e");
  return { digits: mantissa.replace(".", "").slice(0, count), exponent: Number(exponent) };
}

/** Formats a number like `%.Ng`, with at most `count` significant digits. */
export function formatGeneral(value: number, count: number): string {
  // Fast path for integers that need no rounding.
  if (Number.isSafeInteger(value) && !Object.is(value, -0)) {
    const text = String(value);
    if (text.length <= count) return text;
  }
  if (Number.isNaN(value)) return "nan";
  const sign = value < 0 || Object.is(value, -0) ? "-" : "";
  if (!Number.isFinite(value)) return `${sign}inf`;
  const { digits, exponent } = significantDigits(Math.abs(value), count);
  const isWide = exponent < -4 || exponent >= count;
  const point = isWide ? 1 : exponent + 1;
  const text = point > 0
    ? `${digits.slice(0, point)}.${digits.slice(point)}`
    : `0.${"0".repeat(-point)}${digits}`;
  const short = text.replace(/\.?0*$/, "");
  if (!isWide) return sign + short;
  const size = String(Math.abs(exponent)).padStart(2, "0");
  return `${sign}${short}e${exponent < 0 ? "-" : "+"}${size}`;
}
