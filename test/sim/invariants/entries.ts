// Checks the entries of a data partition's log: no entry needs a higher feature level than the
// partition has, and no batched entry writes a key twice (invariant: one-write-per-key-per-entry).

import { Level, levelOfEntry } from "../../../src/base/levels.ts";
import type { LogIndex } from "../../../src/base/ids.ts";
import { decodeEnvelope, isShared, type Store } from "../../../src/store/mod.ts";
import { envelopesOf } from "../../store/batched_entry.ts";
import { placeOf, type Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

/** Checks an entry before it is applied to `store`. */
export function checkEntry(
  watched: Watched,
  store: Store,
  index: LogIndex,
  data: Uint8Array,
): void {
  const raises = !isShared(data) && decodeEnvelope(data).command.kind === "level";
  if (!raises && levelOfEntry(data) > Math.max(store.level, Level.First)) {
    const message = `${placeOf(watched)}: the entry at ${index} needs level ${
      levelOfEntry(data)
    }, but the partition is at ${store.level}`;
    watched.report(new Violation("no entry stands below its level", message));
  }
  if (!isShared(data)) return;
  const keys = Array.from(envelopesOf(data), (envelope) => {
    const { command } = decodeEnvelope(envelope);
    return "key" in command ? command.key : command.kind;
  });
  if (new Set(keys).size < keys.length) {
    const message = `${placeOf(watched)}: the entry at ${index} writes ${keys.join(", ")}`;
    watched.report(new Violation("an entry names a key at most once", message));
  }
}
