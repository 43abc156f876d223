// JSON parsing that preserves large integers. Nodes often generate 64-bit IDs, and rounding them to
// doubles would make distinct IDs equal.

import type { Json } from "../../checker/mod.ts";

/** ECMAScript 2026 source text access, which TypeScript's library does not declare yet. */
interface SourceJson {
  parse(
    text: string,
    reviver: (key: string, value: unknown, at: { source: string }) => unknown,
  ): Json;
  rawJSON(text: string): Json;
}

const { parse, rawJSON } = JSON as unknown as SourceJson;
/** An integer with fewer than 16 digits is always exact as a double. */
const LONG_NUMBER = /\d{16}/;
const INTEGER = /^-?\d+$/;

/** Parses JSON, keeping unsafe integers as raw JSON. Throws `SyntaxError` on invalid input. */
export function parseJson(text: string): Json {
  if (!LONG_NUMBER.test(text)) return JSON.parse(text);
  return parse(
    text,
    (_, value, { source }) =>
      typeof value === "number" && !Number.isSafeInteger(value) && INTEGER.test(source)
        ? rawJSON(source)
        : value,
  );
}

/** Returns canonical JSON, with sorted object keys, for comparing values. */
export function canonicalJson(value: Json | undefined): string {
  return JSON.stringify(value ?? null, (_, part) => {
    if (typeof part !== "object" || part === null || Array.isArray(part) || "rawJSON" in part) {
      return part;
    }
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => a < b ? -1 : 1));
  });
}

export type Fields = Readonly<Record<string, Json>>;

/** Returns `value` if it is a JSON object, otherwise undefined. */
export function asObject(value: unknown): Fields | undefined {
  return typeof value === "object" && value !== null && !Array.isArray(value)
    ? value as Fields
    : undefined;
}
