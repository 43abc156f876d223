// Parses numbers as programming languages print them: `60`, `60.0`, `.5`, `6e+01` or `6.0E1`.

/** Pattern of a non-negative decimal number. Unlike `Number`, it rejects "", hex and "Infinity". */
export const DECIMAL_PATTERN = String.raw`(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?`;

const DECIMAL = new RegExp(`^\\+?${DECIMAL_PATTERN}$`);

/** Parses a non-negative safe integer. Returns undefined for any other text. */
export function parseWholeNumber(text: string): number | undefined {
  const value = DECIMAL.test(text) ? Number(text) : NaN;
  return Number.isSafeInteger(value) ? value : undefined;
}
