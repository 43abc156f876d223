// The next contents of a copy while they are prepared: a load, or the changes since the published
// contents. A draft survives failed requests, so a reset costs only the transfer that it hits.
//
// A load is a fuzzy snapshot. Its pages are read at different times, so polls replay every change
// since before the first page. The result is exact once each partition has been polled after the
// last page.

import type { PartitionId } from "../../base/ids.ts";
import { isCollectionMarker } from "../../store/mod.ts";
import type { Key } from "../../store/types.ts";
import { type Change, Contents, type HomeMap, measureRecord } from "../copy/contents.ts";
import type { Page, Poll } from "./prefix_reader.ts";

/** Size of changes that are published although home has more, so that a slow line advances. */
const HELD_BYTES_MAX = 16 * 1024 * 1024;
/** Number of further polls that may bring the value of a collection that came without it. */
const RECHECKS_MAX = 3;

export class Draft {
  readonly contents: Contents;
  /** The changes since the published contents. Undefined for a load. */
  readonly changes: Change[] | undefined;
  /** The state of a load's scan. Undefined once the scan is complete. */
  scan: { cursor: string | undefined } | undefined;
  /** Whether the last poll has left changes at home. */
  isBehind = false;
  /** The partitions that the last poll could not read. */
  skipped: PartitionId[] = [];
  #heldBytes = 0;
  /** Collections whose last change came without a value, although they were copied before. */
  readonly #emptied = new Set<Key>();
  #recheckCount = 0;

  /** Starts to follow `base`, or without it a load. */
  constructor(home: HomeMap, base: Contents | undefined) {
    this.contents = new Contents(home, base);
    this.changes = base && [];
    this.scan = base === undefined ? { cursor: undefined } : undefined;
  }

  /**
   * Whether the contents should be published. Each partition is always at a committed state.
   * Waiting until home has no more changes also keeps most transactions across partitions whole.
   */
  get isComplete(): boolean {
    const { confirmed, home } = this.contents;
    if (this.changes === undefined && (this.scan || confirmed.size < home.routing.length)) {
      return false;
    }
    if (this.#heldBytes >= HELD_BYTES_MAX) return true;
    // Home omits the value of a large collection that has changed again since the poll began.
    return !this.isBehind && (this.#emptied.size === 0 || this.#recheckCount > RECHECKS_MAX);
  }

  addPage({ records, cursor }: Page): void {
    for (const record of records) this.contents.set(record.key, record);
    this.contents.confirmed.clear();
    this.scan = cursor === undefined ? undefined : { cursor };
  }

  addPoll({ changes, reached, partial, since }: Poll): void {
    const { contents } = this;
    for (const change of changes) {
      const { key, value } = change;
      if (!isCollectionMarker(value)) this.#emptied.delete(key);
      else if (!isCollectionMarker(contents.records.get(key)?.value)) this.#emptied.add(key);
      contents.apply(change);
      this.changes?.push(change);
      this.#heldBytes += measureRecord(change);
    }
    for (const [partition, index] of reached) {
      contents.applied.set(partition, index);
      // A load has no history, so no watch can start before its end.
      if (this.changes === undefined) {
        contents.lastChange.set(partition, contents.findHead(partition));
      }
      if (!partial.has(partition)) contents.confirmed.set(partition, since);
    }
    this.isBehind = partial.size > 0;
    this.skipped = [...contents.applied.keys()].filter((partition) => !reached.has(partition));
    if (!this.isBehind && !this.scan) this.#recheckCount++;
  }
}
