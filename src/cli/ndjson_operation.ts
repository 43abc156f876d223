// Strict parser for the NDJSON lines of `kv import` and `kv batch`. An unknown, mistyped or
// ambiguous field is a `TypeError`, never ignored.

import type { BatchOperation, Key } from "../client/mod.ts";
import { fieldSource } from "../client/encoding/json_slices.ts";
import { isJsonType, JSON_TYPE } from "../client/encoding/value.ts";
import { decodeBase64 } from "./format.ts";

type Members = Readonly<Record<string, unknown>>;

/** A parsed line and its source text, which preserves the exact digits of numbers. */
export interface OperationJson {
  readonly text: string;
  readonly members: Members;
}

/** Returns advice for common mistakes that make a line invalid JSON, or an empty string. */
function syntaxHint(text: string): string {
  if (/^\s*[[\]]|^\s*\{.*\}\s*,\s*$/.test(text)) {
    return "expected one object per line, without an enclosing array: convert with jq -c '.[]' FILE";
  }
  if (/^\s*\{\s*$|^\s*"[^"]*"\s*:|^\s*\}/.test(text)) {
    return "each object must be on one line: convert with jq -c . FILE";
  }
  if (/[\u201c\u201d\u201e\u00ab\u00bb]/.test(text)) return 'JSON needs straight quotes: "';
  return "";
}

/** Parses a line as a JSON object. Throws `TypeError`. */
export function parseDocument(text: string): OperationJson {
  let members: unknown;
  let reason = "";
  try {
    members = JSON.parse(text);
  } catch (cause) {
    reason = cause instanceof Error ? cause.message : String(cause);
  }
  if (typeof members === "object" && members !== null && !Array.isArray(members)) {
    return { text, members: members as Members };
  }
  const hint = syntaxHint(text) || reason || "got another JSON value";
  throw new TypeError(`not a JSON object: ${hint}`);
}

/** Throws `TypeError` if the line has a field that is not in `known`. */
export function assertKnown({ members }: OperationJson, known: readonly string[]): void {
  for (const name in members) {
    if (known.includes(name)) continue;
    throw new TypeError(`unknown field ${JSON.stringify(name)}; expected ${known.join(", ")}`);
  }
}

/** Returns a field, or undefined if it is absent or null. Throws `TypeError` on a wrong type. */
function readField<T extends "string" | "number">(
  { members }: OperationJson,
  name: string,
  type: T,
): (T extends "string" ? string : number) | undefined {
  const value = members[name] ?? undefined;
  if (value === undefined || typeof value === type) {
    return value as (T extends "string" ? string : number) | undefined;
  }
  const what = type === "string" ? "a string" : "a number";
  throw new TypeError(`${name} must be ${what}: got ${JSON.stringify(value)}`);
}

/** Parses `key` or `key64`. Throws `TypeError`. */
export function parseKey(document: OperationJson): Key {
  const key = readField(document, "key", "string");
  const key64 = readField(document, "key64", "string");
  if ((key === undefined) === (key64 === undefined)) {
    throw new TypeError("exactly one of key and key64 is required");
  }
  return key ?? decodeBase64(key64!);
}

/** Parses `ttl` (seconds) or `ttlMs` into milliseconds, if present. Throws `TypeError`. */
export function parseTtlMs(document: OperationJson): number | undefined {
  const ttlMs = readField(document, "ttlMs", "number");
  const ttl = readField(document, "ttl", "number");
  if (ttl === undefined) return ttlMs;
  if (ttlMs !== undefined) throw new TypeError("ttl cannot be combined with ttlMs");
  return ttl * 1000;
}

/** Least `expiresAt`, which is in 1973. A time in seconds is far below it. */
const EXPIRES_AT_MIN = 1e11;

/** Parses `expiresAt`, if present. Throws `TypeError`. */
export function parseExpiresAt(document: OperationJson): number | undefined {
  const expiresAt = readField(document, "expiresAt", "number");
  if (expiresAt === undefined || expiresAt >= EXPIRES_AT_MIN) return expiresAt;
  throw new TypeError(`expiresAt must be a Unix time in milliseconds: got ${expiresAt}`);
}

/** Parses `part` and `more`. Returns undefined for a complete value. Throws `TypeError`. */
export function parsePart(
  { members: { part, more } }: OperationJson,
): { readonly part: number; readonly more: boolean } | undefined {
  if (part === undefined) return undefined;
  if (!Number.isSafeInteger(part) || part as number < 1 || typeof more !== "boolean") {
    throw new TypeError("part must be a positive integer, and more must be true or false");
  }
  return { part: part as number, more };
}

/** Interpretation of a string that has a JSON content type and no `encoding`. */
export type JsonStrings = "text" | "value";

interface LineValue {
  readonly value: string | Uint8Array;
  readonly contentType: string | undefined;
  /** Whether a string was read as the JSON text of a number, boolean or null. */
  readonly isGuess: boolean;
}

/** Returns the exact source text of a field's value. */
function exact({ text }: OperationJson, name: string): string {
  return fieldSource(text, name)!.trim();
}

/**
 * Parses `value` or `json`, with `encoding` and `contentType`. Throws `TypeError`. Exports need
 * `jsonStrings` to be `text`.
 */
export function parseValue(document: OperationJson, jsonStrings: JsonStrings): LineValue {
  const { members } = document;
  const given = readField(document, "contentType", "string");
  const encoding = readField(document, "encoding", "string");
  const isJson = given !== undefined && isJsonType(given);
  if ("json" in members === ("value" in members)) {
    throw new TypeError("exactly one of value and json is required");
  }
  const name = "json" in members ? "json" : "value";
  const { [name]: value } = members;
  if (name === "json" || typeof value !== "string") {
    if (given !== undefined && !isJson) {
      throw new TypeError(
        `${name} is JSON, but contentType is ${given}: give the value as a string`,
      );
    }
    if (encoding !== undefined) throw new TypeError("encoding applies only to a string value");
    if (name === "value" && value === null && !isJson) {
      throw new TypeError(
        'value is null: to store JSON null, add "contentType":"application/json"',
      );
    }
    return { value: exact(document, name), contentType: given ?? JSON_TYPE, isGuess: false };
  }
  const plain = { value, contentType: given, isGuess: false };
  switch (encoding) {
    case "base64":
      return { ...plain, value: decodeBase64(value) };
    case "json":
      return { ...plain, contentType: given ?? JSON_TYPE };
    case undefined:
      break;
    default:
      throw new TypeError(`encoding must be base64 or json: got ${JSON.stringify(encoding)}`);
  }
  if (!isJson) return plain;
  if (jsonStrings === "value") return { ...plain, value: exact(document, name) };
  let parsed: unknown;
  try {
    parsed = JSON.parse(value);
  } catch {
    throw new TypeError(
      `contentType is ${given}, but value is not JSON text: to store a JSON string, use "json" instead`,
    );
  }
  return {
    ...plain,
    isGuess: typeof parsed !== "object" && typeof parsed !== "string" || parsed === null,
  };
}

const OPERATION_MEMBERS: Readonly<Record<string, readonly string[]>> = {
  get: ["op", "key", "key64"],
  delete: ["op", "key", "key64", "ifRevision"],
  put: [
    ...["op", "key", "key64", "value", "encoding", "json", "contentType"],
    ...["ttl", "ttlMs", "ifRevision"],
  ],
};

/** Parses a line of `kv batch`. Throws `TypeError`. */
export function parseBatchOperation(text: string): BatchOperation {
  const document = parseDocument(text);
  const op = readField(document, "op", "string") ?? "";
  if (!Object.hasOwn(OPERATION_MEMBERS, op)) throw new TypeError("op must be get, put or delete");
  assertKnown(document, OPERATION_MEMBERS[op]);
  const key = parseKey(document);
  if (op === "get") return { op, key };
  const ifRevision = readField(document, "ifRevision", "number");
  if (op === "delete") return { op, key, ifRevision };
  const { value, contentType } = parseValue(document, "text");
  return { op: "put", key, value, contentType, ttlMs: parseTtlMs(document), ifRevision };
}
