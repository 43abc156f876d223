// Helpers for comparing, hashing and displaying JSON values.

import type { Json } from "../history/types.ts";

/** Returns a primitive that is equal for two values if and only if the values are equal. */
export function valueKey(value: Json | undefined): string | number {
  if (typeof value === "number") return value === 0 ? 0 : value;
  if (typeof value === "string") return `"${value}`;
  return canonical(value ?? null);
}

/** Returns canonical JSON, with object keys sorted and undefined treated as null. */
export function canonical(value: Json | undefined): string {
  if (value === undefined || value === null) return "null";
  if (typeof value !== "object") return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map((item: Json) => canonical(item)).join(",")}]`;
  const map = value as { readonly [key: string]: Json };
  const fields = Object.keys(map).sort().map((key) =>
    `${JSON.stringify(key)}:${canonical(map[key])}`
  );
  return `{${fields.join(",")}}`;
}

/** Placeholder for any value that appears in no response. See `Model.blur`. */
export const UNSEEN: Json = { "a value nobody saw": "\u0000".repeat(8) };

export function equalValues(a: Json | undefined, b: Json | undefined): boolean {
  return a === b || valueKey(a) === valueKey(b);
}

/** Number of characters above which a displayed value is abbreviated. */
const SHOWN_LENGTH_MAX = 60;

/** Formats a value as JSON for display, eliding the middle of a long value. */
export function show(value: Json | undefined): string {
  if (value === UNSEEN) return "the value of a write of unknown outcome";
  const text = value === undefined ? "nothing" : canonical(value);
  if (text.length <= SHOWN_LENGTH_MAX) return text;
  const half = SHOWN_LENGTH_MAX / 2;
  return `${text.slice(0, half)}…${text.slice(-half)}`;
}

/** Returns `value` if it is a non-array object, otherwise undefined. */
export function fieldsOf(value: unknown): { readonly [key: string]: Json | undefined } | undefined {
  return typeof value === "object" && value !== null && !Array.isArray(value)
    ? value as { readonly [key: string]: Json | undefined }
    : undefined;
}

/** Returns an error message if `input.f` is not one of `functions`. */
export function badFunction(input: unknown, functions: readonly string[]): string | undefined {
  const f = fieldsOf(input)?.f;
  if (typeof f === "string" && functions.includes(f)) return undefined;
  return `"f" must be one of ${functions.join(", ")}: got ${show(f)}`;
}
