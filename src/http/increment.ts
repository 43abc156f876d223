// Parses increment operations for `POST /key/KEY/increment` and for transactions. Integers beyond
// 2^53 are given as decimal strings. Invalid input throws `RequestError`.

import type { Expiry, IncrementOperation, Key } from "../store/types.ts";
import { parseSmallJson } from "./json/document.ts";
import { TTL_SECONDS_MAX, TTL_SECONDS_MIN } from "./keys/ttl.ts";
import { RequestError } from "./problem.ts";
import { TEXT_TYPE } from "./value_format.ts";

type Whole = number | string;

/** The fields of an increment other than its key. */
interface IncrementMembers {
  /** Amount to add. Defaults to 1. */
  readonly by?: Whole;
  /** Value assumed for a missing key. Defaults to 0. */
  readonly initial?: Whole;
  readonly min?: Whole;
  readonly max?: Whole;
  readonly beyond?: "fail" | "clamp" | "wrap";
  /** New TTL in seconds. Null removes the TTL; if omitted, the TTL is unchanged. */
  readonly ttl?: number | null;
}

const NAMES: ReadonlySet<string> = new Set(["by", "initial", "min", "max", "beyond", "ttl"]);
const BEYOND: ReadonlySet<unknown> = new Set([undefined, "fail", "clamp", "wrap"]);

function parseInt64(value: unknown, name: string): bigint | undefined {
  if (value === undefined) return undefined;
  const isWhole = typeof value === "number"
    ? Number.isSafeInteger(value)
    : typeof value === "string" && /^-?\d{1,19}$/.test(value);
  const number = isWhole ? BigInt(value as Whole) : undefined;
  if (number !== undefined && BigInt.asIntN(64, number) === number) return number;
  throw new RequestError(
    "invalid-body",
    `${name}: must be a 64-bit integer, given as a string beyond 2^53`,
  );
}

/** Parses a `ttl` field. Returns undefined if it is absent. */
export function parseExpiry(ttl: unknown): Expiry | undefined {
  if (ttl === undefined) return undefined;
  if (ttl === null) return { kind: "none" };
  if (typeof ttl === "number" && ttl >= TTL_SECONDS_MIN && ttl <= TTL_SECONDS_MAX) {
    return { kind: "after", ttlMs: Math.round(ttl * 1000) };
  }
  throw new RequestError(
    "invalid-body",
    `ttl: must be seconds from ${TTL_SECONDS_MIN} to ${TTL_SECONDS_MAX}, or null for no expiry`,
  );
}

/** Validates the field values of an increment and builds the operation. */
export function parseIncrement(key: Key, members: IncrementMembers): IncrementOperation {
  const { beyond } = members;
  if (!BEYOND.has(beyond)) {
    throw new RequestError("invalid-body", "beyond: must be fail, clamp or wrap");
  }
  const min = parseInt64(members.min, "min");
  const max = parseInt64(members.max, "max");
  if (min !== undefined && max !== undefined && min > max) {
    throw new RequestError("invalid-body", `min ${min} is above max ${max}`);
  }
  return {
    kind: "increment",
    key,
    amount: parseInt64(members.by, "by") ?? 1n,
    initial: parseInt64(members.initial, "initial"),
    min,
    max,
    beyond,
    expiry: parseExpiry(members.ttl),
    contentType: TEXT_TYPE,
  };
}

/** Parses a JSON request body into an increment operation. An empty body adds 1. */
export function parseIncrementBody(key: Key, body: Uint8Array): IncrementOperation {
  const document = body.length === 0 ? {} : parseSmallJson(body);
  const isObject = typeof document === "object" && document !== null && !Array.isArray(document);
  const stray = isObject ? Object.keys(document as object).find((name) => !NAMES.has(name)) : "";
  if (stray !== undefined) {
    const names = [...NAMES].join(", ");
    throw new RequestError(
      "invalid-body",
      `The body must be a JSON object with only the fields ${names}; {} adds 1`,
    );
  }
  return parseIncrement(key, document as IncrementMembers);
}
