// Lossless JSON parsing: numbers keep their value through a parse and stringify round trip.
//
// `JSON.parse` rounds numbers with more than 15 significant digits, and turns 1e400 into
// `Infinity`, which `JSON.stringify` writes as null.

/** `JSON.rawJSON` (ES2027), which the runtime supports but TypeScript does not declare yet. */
interface JsonWithSource {
  rawJSON(text: string): unknown;
  isRawJSON(value: unknown): value is { readonly rawJSON: string };
}

/**
 * Pattern for long digit runs and large exponents. JSON without a match parses exactly. An exponent
 * must end a number, or a quarter of all UUIDs would match, and be parsed six times slower.
 */
const MAYBE_INEXACT = /\d[\d.]{15}|[eE][+-]?\d{3,}(?:[,\]}\s]|$)/;
const DIGITS_MAX = 15;

function isExact(value: number, source: string): boolean {
  if (!Number.isFinite(value)) return false;
  if (String(value) === source) return true;
  const digits = source.replace(/[eE].*$/, "").replace(/[-.]/g, "").replace(/^0+/, "");
  return digits.replace(/0+$/, "").length <= DIGITS_MAX && (value !== 0 || digits === "");
}

/**
 * Parses like `JSON.parse`, but represents each number that would lose precision as a raw JSON
 * object, which `JSON.stringify` writes with its original digits. Throws `SyntaxError` on invalid
 * input.
 */
export function parseExactJson(text: string): unknown {
  if (!MAYBE_INEXACT.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_name, value: unknown, context?: { readonly source?: string }) => {
    const source = context?.source;
    if (typeof value !== "number" || source === undefined || isExact(value, source)) return value;
    return (JSON as unknown as JsonWithSource).rawJSON(source);
  });
}

/** Returns the nearest double if `value` is a number that `parseExactJson` has kept exact. */
export function roundExactNumber(value: unknown): number | undefined {
  const json = JSON as unknown as JsonWithSource;
  return json.isRawJSON(value) ? Number(value.rawJSON) : undefined;
}
