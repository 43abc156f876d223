// The cold values that one batch has fetched from the local replica's disk.
//
// Commands never run on placeholders, because scripts are slow and decoded collections are cached.
// A cold key counts as missing instead, and the batch runs again after a fetch. A fetched value is
// used only while its key has the same revision (invariant: reads-fetch-first).

import { REDIS_BATCH_SIZE_BYTES_MAX, VALUE_SCOPE_BYTES_MAX } from "../../base/limits.ts";
import { failure } from "../../node/api/errors.ts";
import type { AppliedState, Failure } from "../../node/service.ts";
import { storedLength } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";

const TOO_LARGE = failure(
  "read-too-large",
  "none",
  `the request needs more than ${VALUE_SCOPE_BYTES_MAX} bytes of values from disk`,
);

export class FetchedValues {
  readonly #records = new Map<Key, RecordView>();
  readonly #deadlineMs: number;
  #sizeBytes = 0;

  /** `deadlineMs` bounds all fetches together, since a script may reveal one key at a time. */
  constructor(deadlineMs: number) {
    this.#deadlineMs = deadlineMs;
  }

  /** Returns the key's record in `state`, if its value has been fetched. */
  find(state: AppliedState, key: Key): RecordView | undefined {
    const fetched = this.#records.get(key);
    const current = fetched && state.metadata(key);
    // The renewal of a lease changes the expiry but not the revision.
    return current && current.revision === fetched!.revision
      ? { ...current, value: fetched!.value }
      : undefined;
  }

  /** Fetches as many of the keys as fill a batch. Only the first key is certainly needed. */
  async fetch(
    state: AppliedState,
    keys: Iterable<Key>,
    nowMs: number,
  ): Promise<Failure | undefined> {
    if (nowMs >= this.#deadlineMs) {
      return failure("unavailable", "none", "the values could not be read from disk in time");
    }
    const roomBytes = VALUE_SCOPE_BYTES_MAX - this.#sizeBytes;
    const wantedBytes = Math.min(roomBytes, Math.max(REDIS_BATCH_SIZE_BYTES_MAX, this.#sizeBytes));
    const missing: Key[] = [];
    let sizeBytes = 0;
    for (const key of keys) {
      sizeBytes += state.coldSizeBytes(key);
      if (missing.length > 0 && sizeBytes > wantedBytes) break;
      if (sizeBytes > roomBytes) return TOO_LARGE;
      missing.push(key);
    }
    let found = await state.fetch(missing, this.#deadlineMs);
    if ("ok" in found && missing.length > 1) {
      found = await state.fetch(missing.slice(0, 1), this.#deadlineMs);
    }
    // If the replica has stopped, the next attempt reads from the leader.
    if ("ok" in found) return found.code === "not-leader" ? undefined : found;
    for (const record of found) {
      const replaced = this.#records.get(record.key)?.value ?? "";
      this.#sizeBytes += storedLength(record.value) - storedLength(replaced);
      this.#records.set(record.key, record);
    }
    return undefined;
  }
}
