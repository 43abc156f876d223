// Parses TTLs. Requests give them in seconds, fractions allowed, and they are rounded to
// milliseconds.

import { TTL_MS_MAX } from "../../base/limits.ts";
import { parseSmallJson } from "../json/document.ts";
import { RequestError } from "../problem.ts";
import { parseDuration } from "../scalar_parameters.ts";

export const TTL_SECONDS_MIN = 0.001;
export const TTL_SECONDS_MAX = TTL_MS_MAX / 1000;

/** Converts seconds to milliseconds. Returns undefined if the TTL is out of range. */
function ttlMsOfSeconds(seconds: number): number | undefined {
  return seconds >= TTL_SECONDS_MIN && seconds <= TTL_SECONDS_MAX
    ? Math.round(seconds * 1000)
    : undefined;
}

const BOUNDS = `must be seconds from ${TTL_SECONDS_MIN} to ${TTL_SECONDS_MAX}, fractions allowed`;
const TTL = {
  name: "ttl",
  min: 1,
  max: TTL_MS_MAX,
  rule: `${BOUNDS}, or a duration such as 1h30m`,
};

/**
 * Parses `?ttl=SECONDS` into milliseconds, or returns undefined if absent. Throws `RequestError`.
 */
export function parseTtlMs(text: string | undefined): number | undefined {
  return text === undefined ? undefined : Math.round(parseDuration(text, "s", TTL));
}

/**
 * Parses the body `{"ttl":SECONDS}` into milliseconds, or returns undefined for `{"ttl":null}`.
 * Throws `RequestError`.
 */
export function parseTtlBody(body: Uint8Array): number | undefined {
  const document = parseSmallJson(body);
  const members = typeof document === "object" && document !== null ? Object.entries(document) : [];
  if (members.length !== 1 || members[0][0] !== "ttl") {
    throw new RequestError(
      "invalid-body",
      'The body must be {"ttl":SECONDS}, or {"ttl":null} to remove the TTL',
    );
  }
  const seconds = members[0][1];
  if (seconds === null) return undefined;
  const ttlMs = typeof seconds === "number" ? ttlMsOfSeconds(seconds) : undefined;
  if (ttlMs === undefined) throw new RequestError("invalid-body", `ttl: ${BOUNDS}`);
  return ttlMs;
}
