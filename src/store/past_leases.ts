// The lease expiries of the writes in the watch history whose keys have since left their leases.
//
// A leased record has no expiry of its own, so its event would otherwise look like a permanent
// write, and a backup would restore it as one. The table is not replicated: a replica knows only the
// detachments that it has applied since it loaded its state.

import type { Revision } from "../base/ids.ts";
import type { Key, PartitionTimeMs, WatchFilter } from "./types.ts";

/** A filter that, with `pastLeases`, also gives past leased writes their expiry. */
export type HistoryFilter = WatchFilter & { readonly pastLeases?: boolean };

interface PastLease {
  readonly expiresAtMs: PartitionTimeMs;
  /** Revision at which the key left the lease. */
  readonly detachedAt: Revision;
}

export class PastLeases {
  /** Entries by revision and key of the write, in order of `detachedAt`. */
  readonly #entries = new Map<string, PastLease>();

  /** Adds an entry. Each entry has an event in the history, which therefore bounds the table. */
  add(key: Key, revision: Revision, lease: PastLease): void {
    this.#entries.set(`${revision} ${key}`, lease);
  }

  /** Returns the expiry that the write of `key` at `revision` last had, if it was leased. */
  findExpiryMs(key: Key, revision: Revision): PartitionTimeMs | undefined {
    return this.#entries.get(`${revision} ${key}`)?.expiresAtMs;
  }

  /** Drops the entries whose keys were detached before `revision`. */
  evictBefore(revision: Revision): void {
    if (this.#entries.size === 0) return;
    for (const [name, { detachedAt }] of this.#entries) {
      if (detachedAt >= revision) return;
      this.#entries.delete(name);
    }
  }
}
