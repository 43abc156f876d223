// Parsers for the values of a node's flags. Each throws an error that names its flag.

import { createHash } from "node:crypto";
import type { parseArgs } from "node:util";
import { parseDurationMs } from "../base/duration.ts";
import { MEMORY_MAX_BYTES_MIN } from "../base/limits.ts";
import { parseSizeBytes } from "../base/size.ts";
import type { NODE_FLAGS } from "../flags.ts";
import { isAddress, isLabel } from "../node/config.ts";

export type Flags = ReturnType<typeof parseArgs<{ options: typeof NODE_FLAGS }>>["values"];
type TextFlag = {
  [Flag in keyof Flags]-?: Flags[Flag] extends string | undefined ? Flag : never;
}[keyof Flags];

const LABEL_RULE = "1 to 64 characters of A-Z a-z 0-9 _ . -, starting with a letter or digit";

/** Validates a node name or label against the rules of the genesis record and the cluster map. */
export function parseLabel(text: string | undefined, flag: string): string {
  if (text !== undefined && isLabel(text)) return text;
  throw new Error(`${flag} takes ${LABEL_RULE}: got ${text || "nothing"}`);
}

/** Fits a machine's DNS name, of up to 253 characters, into a label. Its end becomes a hash. */
export function shortenLabel(text: string): string {
  if (!/^[\w.-]{65,253}$/.test(text)) return text;
  return `${text.slice(0, 47)}-${createHash("sha256").update(text).digest("hex").slice(0, 16)}`;
}

/**
 * Validates a `host:port` address. Port 0 is invalid because the address is advertised to others.
 */
export function parseAddress(text: string, flag: string): string {
  if (isAddress(text)) return text;
  throw new Error(`${flag} takes host:port: got ${text || "nothing"}`);
}

/** Parses `name=host:port,…`. Rejects duplicate names and duplicate addresses. */
export function parsePairs(text: string | undefined, flag: string): [string, string][] {
  if (text === undefined || text === "") return [];
  const list = text.split(",").map((part): [string, string] => {
    const [name, value, ...rest] = part.split("=");
    if (!name || !value || rest.length > 0 || !isAddress(value)) {
      throw new Error(`${flag} takes name=host:port,…: got ${part}`);
    }
    return [name, value];
  });
  for (const column of [0, 1]) {
    const seen = new Set(list.map((pair) => pair[column]));
    if (seen.size < list.length) {
      throw new Error(`${flag} contains a duplicate name or address: got ${text}`);
    }
  }
  return list;
}

export function parseClusterIds(text: string, flag: string): string[] {
  const ids = text.split(",");
  if (ids.every((id) => /^[0-9a-f]{32}$/.test(id))) return ids;
  throw new Error(
    `${flag} takes cluster IDs of 32 hex digits, as GET /cluster shows them: got ${
      text || "nothing"
    }`,
  );
}

export function readInteger(values: Flags, flag: TextFlag, low: number, high: number): number {
  const value = Number(values[flag]);
  if (Number.isSafeInteger(value) && value >= low && value <= high) return value;
  throw new Error(`--${flag} takes an integer from ${low} to ${high}: got ${values[flag]}`);
}

export function readChoice<const Name extends string>(
  values: Partial<Flags>,
  flag: TextFlag,
  names: Name[],
): Name {
  const found = names.find((name) => name === values[flag]);
  if (found !== undefined) return found;
  const listed = names.join(", ").replace(/, (?=[^,]*$)/, " or ");
  throw new Error(`--${flag} takes ${listed}: got ${values[flag]}`);
}

/** Parses a flag, unless it is absent. */
export function readOptional<T>(
  values: Flags,
  flag: TextFlag,
  parse: (text: string, flag: string) => T,
): T | undefined {
  const text = values[flag];
  return text === undefined ? undefined : parse(text, `--${flag}`);
}

/** The default, the minimum and the maximum of each flag that takes a duration. */
const DURATION_FLAGS = {
  "dead-after": ["5m", "1s", "1d"],
  "raise-level-after": ["1h", "0", "30d"],
  "slow": ["500ms", "0", "1m"],
  "request-timeout": ["5s", "1ms", "1m"],
} as const;

/** Returns the milliseconds of `--NAME` or `--NAME-ms`, which differ in the unit of a number. */
export function readDurationMs(values: Flags, name: keyof typeof DURATION_FLAGS): number {
  const [fallback, low, high] = DURATION_FLAGS[name];
  const textMs = values[`${name}-ms`];
  if (textMs !== undefined && values[name] !== undefined) {
    throw new Error(`--${name} and --${name}-ms are mutually exclusive`);
  }
  const text = textMs ?? values[name] ?? fallback;
  if (name === "raise-level-after" && text === "never") return Infinity;
  const durationMs = textMs !== undefined && Number.isSafeInteger(Number(textMs))
    ? Number(textMs)
    : Math.round(parseDurationMs(text, textMs === undefined ? "s" : "ms") ?? NaN);
  if (durationMs >= parseDurationMs(low, "s")! && durationMs <= parseDurationMs(high, "s")!) {
    return durationMs;
  }
  const flag = textMs === undefined ? `--${name}` : `--${name}-ms`;
  throw new Error(`${flag} takes a duration from ${low} to ${high}: got ${text}`);
}

export function readSize(values: Flags, flag: TextFlag, low: number, high: number): number {
  const text = values[flag] ?? "";
  const bytes = parseSizeBytes(text) ?? Number(text);
  if (Number.isSafeInteger(bytes) && bytes >= low && bytes <= high) return bytes;
  throw new Error(`--${flag} takes a size from ${low} to ${high} bytes, such as 8MiB: got ${text}`);
}

export function parseMemorySize(text: string, flag: string): number {
  const bytes = parseSizeBytes(text) ?? NaN;
  if (bytes >= MEMORY_MAX_BYTES_MIN && Number.isSafeInteger(bytes)) return bytes;
  throw new Error(`${flag} takes a size of at least 128M, such as 512M or 4G: got ${text}`);
}
