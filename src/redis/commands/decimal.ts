// Fixed-point decimal arithmetic for INCRBYFLOAT and HINCRBYFLOAT, so that 0.1 + 0.2 is 0.3. Sums
// are formatted as in Redis, with at most 17 decimal places.

import { withoutHexadecimal } from "./arguments.ts";

/** A value scaled by 10^`PLACES`, or an infinity. */
export type Decimal = bigint | "infinite";

const PLACES = 17;
/** Largest decimal exponent of Redis's `long double`. Larger values are rejected. */
const EXPONENT_MAX = 4932;
const LENGTH_MAX = 5000;
const NUMBER = /^([+-]?)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d{1,5}))?$/;
const INFINITY = /^[+-]?inf(?:inity)?$/i;

/** Parses a decimal number. Returns undefined if the string is not one. */
export function parseDecimal(text: string): Decimal | undefined {
  if (text.length > LENGTH_MAX) return undefined;
  if (INFINITY.test(text)) return "infinite";
  const match = NUMBER.exec(withoutHexadecimal(text));
  if (match === null) return undefined;
  const [, sign, whole, fraction = "", exponent = "0"] = match;
  const digits = whole + fraction;
  if (digits === "") return undefined;
  const shift = Number(exponent) - fraction.length + PLACES;
  if (whole.length + Number(exponent) > EXPONENT_MAX) return undefined;
  let value = BigInt(digits);
  if (shift >= 0) value *= 10n ** BigInt(shift);
  else {
    const unit = 10n ** BigInt(Math.min(-shift, 2 * LENGTH_MAX));
    value = (value + unit / 2n) / unit;
  }
  return sign === "-" ? -value : value;
}

/** Returns the formatted sum, or undefined if an operand is infinite. */
export function decimalSum(a: Decimal, b: Decimal): string | undefined {
  if (a === "infinite" || b === "infinite") return undefined;
  const sum = a + b;
  const digits = (sum < 0n ? -sum : sum).toString().padStart(PLACES + 1, "0");
  const whole = digits.slice(0, -PLACES);
  const fraction = digits.slice(-PLACES).replace(/0+$/, "");
  return `${sum < 0n ? "-" : ""}${whole}${fraction === "" ? "" : `.${fraction}`}`;
}
