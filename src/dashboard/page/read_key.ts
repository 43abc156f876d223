/// <reference lib="dom" />
// Reads a key for the viewer. One response has the value and its metadata, so they belong to the same
// revision however often the key changes.

import { bytesOfLatin1 } from "../../client/encoding/base64.ts";
import type { KeyFields } from "../../client/encoding/key.ts";
import { ApiError, call } from "./client.ts";
import { type CollectionTable, tabulateCollection } from "./collection_table.ts";
import {
  detectFormat,
  isJsonType,
  type KeyRecord,
  keyTarget,
  type SeenRecord,
  textOrUndefined,
  type ValueForm,
} from "./values.ts";

/** Maximum number of a collection's items that are displayed. */
export const ITEMS_SHOWN = 1000;

export interface Shown {
  readonly record: SeenRecord;
  readonly bytes: Uint8Array;
  readonly text: string | undefined;
  readonly form: ValueForm;
  /** Whether only the first items of a large collection were loaded. */
  readonly isPart: boolean;
  /** The items of a Redis collection. */
  readonly table?: CollectionTable;
}

/** Reads a key's metadata and bytes. Returns undefined if the key does not exist. */
export async function readKey(
  name: KeyFields,
  signal: AbortSignal,
  isPart = false,
): Promise<Shown | undefined> {
  try {
    const target = keyTarget(name, isPart ? { limit: String(ITEMS_SHOWN) } : {});
    return parseRecord((await call(target, { signal })).text, isPart);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.code === "not-found") return undefined;
    if (error.code === "long-value" && !isPart) return await readKey(name, signal, true);
    throw error;
  }
}

/** Parses the JSON of a record, and recovers the exact bytes of its value. */
export function parseRecord(json: string, isPart: boolean): Shown {
  const { value, encoding, ...record }: KeyRecord & { value: unknown; encoding?: string } = JSON
    .parse(json);
  const { contentType } = record;
  const bytes = encoding === "base64"
    ? bytesOfLatin1(atob(value as string))
    : new TextEncoder().encode(isJsonType(contentType) ? sliceValue(json) : value as string);
  const text = textOrUndefined(bytes);
  const form = detectFormat(contentType, text);
  const table = form === "json" ? tabulateCollection(contentType, value) : undefined;
  return { record: { ...record, seenMs: Date.now() }, bytes, text, form, table, isPart };
}

/**
 * Returns a JSON value as it is stored, because parsing can alter it. The record has it verbatim,
 * between its key and its revision. Neither marker can occur in a string, whose quotes are escaped.
 */
function sliceValue(json: string): string {
  const start = ',"value":';
  return json.slice(json.indexOf(start) + start.length, json.lastIndexOf(',"revision":'));
}
