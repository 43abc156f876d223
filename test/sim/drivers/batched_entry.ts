// Splits a batched log entry into its envelopes, for tests that inspect a partition's log.

import { assertEquals } from "@std/assert";
import { countBatchedWrites, openBatchCursor } from "../../../src/store/entries/batched_entry.ts";

/** Returns a view of each envelope in a batched entry, in order. */
export function envelopesOf(entry: Uint8Array): Uint8Array[] {
  const envelopes: Uint8Array[] = [];
  for (const changes = openBatchCursor(entry); changes.next();) envelopes.push(changes.envelope);
  assertEquals(
    envelopes.length,
    countBatchedWrites(entry),
    "the entry's declared number of writes",
  );
  return envelopes;
}
