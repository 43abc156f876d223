// Full scans of a store, for tests that inspect its contents.

import { type RecordView, Store } from "../../src/store/mod.ts";

/** Returns the live records of [start, end) as of this call, and reads them lazily from a clone. */
export function scanStore(store: Store, start = "", end?: string, reverse = false) {
  const frozen = new Store(store.freeze());
  return function* (): Generator<RecordView> {
    try {
      const query = { start, end, reverse, want: "records", limit: 0, sizeBytesMax: 0 } as const;
      for (const { key } of Iterator.from(frozen.recordsIn(query))) {
        const record = frozen.get(key);
        if (record !== undefined) yield record;
      }
    } finally {
      frozen.release();
    }
  }();
}
