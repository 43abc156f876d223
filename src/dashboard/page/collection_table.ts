// Converts the JSON document of a Redis collection to the rows of a table. Pure.

import { REDIS_COLLECTION_TYPE_PREFIX } from "../../base/content_type.ts";

export interface CollectionTable {
  readonly headings: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

/** Returns the Redis name of a collection's type, such as `zset`, or undefined for other values. */
export function parseCollectionType(contentType: string): string | undefined {
  if (!contentType.startsWith(REDIS_COLLECTION_TYPE_PREFIX)) return undefined;
  return /^(hash|list|set|zset|stream)\+json$/
    .exec(contentType.slice(REDIS_COLLECTION_TYPE_PREFIX.length))?.[1];
}

/**
 * Returns the items of a collection. Returns undefined for any other value, and for a document of
 * the wrong shape, which an HTTP client can store under a collection's content type.
 */
export function tabulateCollection(
  contentType: string,
  document: unknown,
): CollectionTable | undefined {
  const type = parseCollectionType(contentType);
  if (type === undefined) return undefined;
  try {
    switch (type) {
      case "hash":
        if (document === null || typeof document !== "object" || Array.isArray(document)) {
          return undefined;
        }
        return { headings: ["Field", "Value"], rows: Object.entries(document).map(toTexts) };
      case "list":
        return {
          headings: ["Index", "Element"],
          rows: toTexts(toArray(document)).map((element, index) => [String(index), element]),
        };
      case "set":
        return { headings: ["Member"], rows: toTexts(toArray(document)).map((member) => [member]) };
      case "zset":
        return { headings: ["Member", "Score"], rows: toArray(document).map(formatScored) };
      default:
        return {
          headings: ["ID", "Fields"],
          rows: formatEntries({ ...document as object }),
        };
    }
  } catch {
    return undefined;
  }
}

function toArray(value: unknown): unknown[] {
  if (!Array.isArray(value)) throw new TypeError("Not an array");
  return value;
}

function formatScored(item: unknown): string[] {
  const [member, score, ...rest] = toArray(item);
  if (typeof score !== "number" || rest.length > 0) throw new TypeError("Not a scored member");
  return toTexts([member, String(score).replace("Infinity", "inf")]);
}

/** Formats the entries of a stream, each of which refers to a list of field names by its index. */
function formatEntries({ entries, fields }: Record<string, unknown>): string[][] {
  return toArray(entries).map((entry) => {
    const [id, index, ...values] = toArray(entry);
    const names = toTexts(toArray(toArray(fields)[index as number]));
    const lines = toTexts(values).map((value, i) => `${names[i]}: ${value}`);
    return [...toTexts([id]), lines.join("\n")];
  });
}

/** Writes the bytes that are not UTF-8 as redis-cli does. Throws if an item is not a string. */
function toTexts(items: readonly unknown[]): string[] {
  return items.map((item) => {
    if (typeof item !== "string") throw new TypeError("Not a string");
    return item.replace(
      /[\udc80-\udcff]/gu,
      (byte) => `\\x${(byte.charCodeAt(0) & 0xff).toString(16)}`,
    );
  });
}
