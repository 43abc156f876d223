// Checks the entries of a data partition's log: no entry needs a higher feature level than the
// partition has, and no batched entry writes a key twice (invariant: one-write-per-key-per-entry).

import { Level, readEntryLevel } from "../../../../src/base/levels.ts";
import type { LogIndex } from "../../../../src/base/ids.ts";
import { decodeEnvelope, isBatchedEntry, type Store } from "../../../../src/store/mod.ts";
import { envelopesOf } from "../../drivers/batched_entry.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

/** Checks an entry before it is applied to `store`. */
export function checkEntry(
  watched: Watched,
  store: Store,
  index: LogIndex,
  data: Uint8Array,
): void {
  const raises = !isBatchedEntry(data) && decodeEnvelope(data).command.kind === "level";
  if (!raises && readEntryLevel(data) > Math.max(store.level, Level.First)) {
    const message = `${describeReplica(watched)}: the entry at ${index} needs level ${
      readEntryLevel(data)
    }, but the partition is at ${store.level}`;
    watched.report(new Violation("no entry precedes its feature level", message));
  }
  if (!isBatchedEntry(data)) return;
  const keys = Array.from(envelopesOf(data), (envelope) => {
    const { command } = decodeEnvelope(envelope);
    return "key" in command ? command.key : command.kind;
  });
  if (new Set(keys).size < keys.length) {
    const message = `${describeReplica(watched)}: the entry at ${index} writes ${keys.join(", ")}`;
    watched.report(new Violation("an entry names a key at most once", message));
  }
}
