/// <reference lib="dom" />
// Pure helpers that address keys and format values as JSON, text or a hex dump without altering
// their contents.

import { parseDenoKvKey } from "../../deno_kv_data/key_parts.ts";
import { formatValue } from "../../deno_kv_data/v8_value.ts";
import { base64UrlOfLatin1, bytesOfLatin1 } from "../../client/encoding/base64.ts";
import { type KeyFields, latin1OfMembers } from "../../client/encoding/key.ts";
import { parseCollectionType } from "./collection_table.ts";

/** A record without its value, as returned by a `keysOnly` scan. */
export interface KeyRecord extends KeyFields {
  readonly revision: number;
  readonly createRevision: number;
  readonly contentType: string;
  readonly ttlMs?: number;
}

/** A record and the local time at which it was received. Its TTL counts down from that time. */
export interface SeenRecord extends KeyRecord {
  readonly seenMs: number;
}

export type ValueForm = "json" | "text" | "bytes";

/** Maximum indentation depth. Without it, output size would be quadratic in the nesting depth. */
const INDENTED_MAX = 50;
/** Maximum number of bytes in a hex dump. */
export const HEX_SHOWN_BYTES = 4096;
const HEX_ROW = 16;
/** Control and format characters and unusual spaces, except the joiners that shape a script. */
const INVISIBLE = /(?![ \u200c\u200d])[\p{Cc}\p{Cf}\p{Z}]/gu;
const TYPE_NAMES: ReadonlyMap<string, string> = new Map([
  ["application/json", "json"],
  ["text/plain", "text"],
  ["application/octet-stream", "bytes"],
]);

export function sameKey(a: KeyFields, b: KeyFields): boolean {
  return a.key === b.key && a.key64 === b.key64;
}

export function findTtlLeftMs({ ttlMs, seenMs }: SeenRecord): number | undefined {
  return ttlMs === undefined ? undefined : Math.max(0, seenMs + ttlMs - Date.now());
}

export function encodeKey64(name: KeyFields): string {
  return base64UrlOfLatin1(latin1OfMembers(name));
}

/** Builds a key's URL. It uses `key64`, because some keys cannot be expressed in a path. */
export function keyTarget(name: KeyFields, parameters: Record<string, string> = {}): string {
  const query = new URLSearchParams({ key64: encodeKey64(name), ...parameters });
  // Write valueless flags such as `raw` without the equals sign.
  return `/key?${query.toString().replace(/=(?=&|$)/g, "")}`;
}

/** Formats a key for display. A Deno KV key is shown as its database name and key parts. */
export function keyLabel(name: KeyFields): string {
  const { key, key64 } = name;
  const denoKv = (key64 !== undefined || key?.startsWith("{deno/")) &&
    parseDenoKvKey(bytesOfLatin1(latin1OfMembers(name)));
  if (denoKv) return `${denoKv.database} ${formatValue(denoKv.parts)}`;
  return key === undefined ? `base64url:${key64}` : revealInvisible(key);
}

/** Quotes and escapes a key if it has characters that cannot be seen, or looks as if it had. */
function revealInvisible(key: string): string {
  if (key.search(INVISIBLE) < 0 && !/^[ "]| $/.test(key)) return key;
  return JSON.stringify(key)
    .replace(INVISIBLE, (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`);
}

/** Returns the usual name of a content type: "json", "text", "sorted set". */
export function nameType(contentType: string): string {
  const collection = parseCollectionType(contentType);
  if (collection !== undefined) return collection === "zset" ? "sorted set" : collection;
  const [name] = contentType.split(";");
  return TYPE_NAMES.get(name) ?? name;
}

/** Returns whether the node embeds values of this type in a record as JSON. */
export function isJsonType(contentType: string): boolean {
  return /^application\/(?:json|[\w!#$&^.+-]+\+json) *(?:;|$)/i.test(contentType);
}

/** Chooses the display format of a value. `text` is undefined if the bytes are not UTF-8. */
export function detectFormat(contentType: string, text: string | undefined): ValueForm {
  // Deno KV values are decoded for display and must not be edited as text.
  if (text === undefined || contentType.startsWith("application/vnd.deno.kv.")) return "bytes";
  if (isJsonType(contentType)) return "json";
  if (/^text\//i.test(contentType)) return "text";
  // Control characters other than whitespace indicate binary data.
  return /[^\t-\r -\uffff]/.test(text) ? "bytes" : "text";
}

export function textOrUndefined(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Pretty-prints valid JSON by changing only whitespace, which preserves large numbers, field order
 * and duplicate fields.
 */
export function prettyJson(json: string): string {
  let out = "";
  let depth = 0;
  const tokens = json.match(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g) ?? [];
  const newLine = () => "\n" + "  ".repeat(Math.min(depth, INDENTED_MAX));
  tokens.forEach((token, i) => {
    const next = tokens[i + 1];
    if (token === "{" || token === "[") {
      depth++;
      out += token;
      if (next !== "}" && next !== "]") out += newLine();
    } else if (token === "}" || token === "]") {
      depth--;
      const before = tokens[i - 1];
      if (before !== "{" && before !== "[") out += newLine();
      out += token;
    } else if (token === ",") out += "," + newLine();
    else if (token === ":") out += ": ";
    else out += token;
  });
  return out;
}

/** Formats bytes as offset, hexadecimal and ASCII, 16 bytes per line. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  const shown = bytes.subarray(0, HEX_SHOWN_BYTES);
  for (let at = 0; at < shown.length; at += HEX_ROW) {
    const row = [...shown.subarray(at, at + HEX_ROW)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const text = row.map((byte) => byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "·");
    lines.push(
      `${at.toString(16).padStart(6, "0")}  ${hex.padEnd(3 * HEX_ROW - 1)}  ${text.join("")}`,
    );
  }
  return lines.join("\n");
}
