// Reads a node's keys in the form in which `expected.jsonl` stores them.

import { createHash } from "node:crypto";

/** The absolute deadline of the keys `TAG-deadline`. */
export const FAR_DEADLINE_MS = Date.UTC(2110, 0);

/** Longer values are stored as their digest, which keeps the fixtures small. */
const VALUE_CHARS_MAX = 100_000;

export interface ExpectedRecord {
  readonly expires: boolean;
  readonly revision: number;
  readonly createRevision: number;
}

/** Returns all records, without their remaining TTLs. A failed scan ends the list. */
export async function readRecords(address: string, query = ""): Promise<ExpectedRecord[]> {
  const records: ExpectedRecord[] = [];
  let from = "";
  do {
    const response = await fetch(`http://${address}/keys?limit=1000${query}${from}`);
    const { keys = [], cursor } = await response.json();
    for (const { ttlMs, ...record } of keys) {
      if (typeof record.value === "string" && record.value.length > VALUE_CHARS_MAX) {
        record.value = `sha256:${createHash("sha256").update(record.value).digest("hex")}`;
      }
      records.push({ ...record, expires: ttlMs !== undefined });
    }
    from = cursor ? `&cursor=${encodeURIComponent(cursor)}` : "";
  } while (from !== "");
  return records;
}
