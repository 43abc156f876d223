/// <reference lib="dom" />
// The key browser's writes. Each is a compare-and-swap on a revision, and has an idempotency key so
// that it can be repeated. A failed comparison rejects with `condition-failed`.

import { parseDurationMs } from "../../base/duration.ts";
import type { KeyFields } from "../../client/encoding/key.ts";
import type { TxnResult } from "../../client/txn.ts";
import { ApiError, callJson } from "./client.ts";
import { keyTarget } from "./values.ts";

/** A write that can be sent several times, and is applied once. It returns the key's revision. */
export type Write = () => Promise<number>;

interface Value {
  readonly text: string;
  readonly contentType: string;
}

function createWrite(
  path: string,
  init: { method: string; headers: Record<string, string>; body?: string },
): Write {
  // `randomUUID` is missing over plain HTTP.
  const id = crypto.getRandomValues(new Uint32Array(4)).join("-");
  const headers = { ...init.headers, "idempotency-key": id };
  return async () => {
    const result = await callJson<TxnResult>(path, { ...init, headers });
    // Only a transaction reports its failed comparison with status 200.
    if (result.succeeded !== false) return result.revision;
    throw new ApiError(412, { ...result.results[0], code: "condition-failed" });
  };
}

/** Returns the header that requires `revision`, of which 0 means that the key does not exist. */
function requireRevision(revision: number): Record<string, string> {
  return revision === 0 ? { "if-none-match": "*" } : { "if-match": `"${revision}"` };
}

/** Parses the TTL field into seconds, or null if it is empty. Throws if it is no duration. */
function parseTtl(text: string): number | null {
  if (text.trim() === "") return null;
  const ttlMs = parseDurationMs(text, "s");
  if (ttlMs !== undefined) return ttlMs / 1000;
  throw new Error("The TTL must be a number of seconds, or a duration such as 1h30m.");
}

export function setValueAndTtl(
  name: KeyFields,
  revision: number,
  value: Value,
  ttl: string,
): Write {
  const seconds = parseTtl(ttl);
  return createWrite(keyTarget(name, seconds === null ? {} : { ttl: String(seconds) }), {
    method: "PUT",
    headers: { "content-type": value.contentType, ...requireRevision(revision) },
    body: value.text,
  });
}

/** Only a transaction can keep the expiry. Setting the remaining TTL would detach a leased key. */
export function setValue({ key, key64 }: KeyFields, revision: number, value: Value): Write {
  const { text, contentType } = value;
  return createWrite("/txn", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({
      if: [{ key, key64, revision }],
      then: [{ op: "put", key, key64, value: text, contentType, keepTtl: true }],
      else: [{ op: "get", key, key64 }],
    }),
  });
}

export function setTtl(name: KeyFields, revision: number, ttl: string): Write {
  return createWrite(keyTarget(name).replace("?", "/ttl?"), {
    method: "POST",
    headers: { "content-type": "application/json", ...requireRevision(revision) },
    body: JSON.stringify({ ttl: parseTtl(ttl) }),
  });
}

export function deleteKey(name: KeyFields, revision: number): Write {
  return createWrite(keyTarget(name), { method: "DELETE", headers: requireRevision(revision) });
}
