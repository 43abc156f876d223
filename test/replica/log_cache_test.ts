// Tests eviction from the in-memory log cache, and retention for followers that need a snapshot.

import { assertEquals } from "@std/assert";
import { EntryType } from "../../src/raft/mod.ts";
import type { SnapshotFile } from "../../src/replica/storage_interfaces.ts";
import { LogCacheStorage } from "../../src/replica/log_cache.ts";

const FOLLOWER = 2;
const ENTRY_BYTES = 840;
/** Accounted size of one entry, including its overhead. */
const HELD_BYTES = 1000;
const LIMITS = { bytesMax: 10 * HELD_BYTES, helpingBytesMax: 100 * HELD_BYTES };
const CONF_STATE = {
  voters: [1, FOLLOWER, 3],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

/** Log cache of a leader with one follower, whose match index is `match`. */
class Fixture {
  match: number | undefined = 0;
  wanted = 0;
  #latest: SnapshotFile | undefined;
  readonly storage: LogCacheStorage;

  constructor() {
    const point = this.#point(0);
    const hardState = { term: 1, vote: 1, commit: 0 };
    const recovered = { hardState, snapshot: point, entries: [] };
    this.storage = new LogCacheStorage(recovered, () => this.#latest?.point, () => this.wanted++);
  }

  #point(index: number) {
    const configuration = { confState: CONF_STATE, confIndex: 0, confEpoch: 0 };
    return { index, term: 1, configuration };
  }

  snapshotAt(index: number): void {
    this.#latest = { point: this.#point(index), kind: "image", sizeBytes: 1 };
  }

  /** Appends and applies entries one at a time, up to index `last`. */
  growTo(last: number): void {
    for (let index = this.storage.lastIndex() + 1; index <= last; index++) {
      const data = new Uint8Array(ENTRY_BYTES);
      this.storage.append([{ index, term: 1, type: EntryType.Normal, data }]);
      this.storage.trim(index, LIMITS, (id) => id === FOLLOWER ? this.match : undefined);
    }
  }

  get kept(): number {
    return this.storage.lastIndex() - this.storage.firstIndex() + 1;
  }
}

Deno.test("trim() keeps the cache within bytesMax when no follower needs a snapshot", () => {
  const log = new Fixture();
  log.growTo(1000);
  assertEquals(log.kept <= 10, true);
});

Deno.test("trim() retains the entries after a snapshot until its recipient has caught up", () => {
  const log = new Fixture();
  log.growTo(50);
  assertEquals(log.storage.snapshot(FOLLOWER), null);
  assertEquals(log.wanted, 1);
  log.growTo(70); // while the snapshot is written
  log.snapshotAt(50);
  assertEquals(log.storage.snapshot(FOLLOWER)?.metadata.index, 50);
  log.growTo(100); // while the snapshot is sent
  assertEquals(log.storage.firstIndex(), 51);
  assertEquals(log.storage.term(50), 1);
  log.match = 50;
  log.growTo(110);
  assertEquals(log.storage.firstIndex(), 51);
  log.match = 108;
  log.growTo(111);
  assertEquals(log.kept <= 10, true);
});

Deno.test("trim() stops retaining entries beyond helpingBytesMax or for a lost or removed follower", () => {
  for (
    const end of [
      (log: Fixture) => log.growTo(400),
      (log: Fixture) => log.storage.stopRetaining(FOLLOWER),
      (log: Fixture) => log.match = undefined,
    ]
  ) {
    const log = new Fixture();
    log.growTo(50);
    log.snapshotAt(50);
    log.storage.snapshot(FOLLOWER);
    log.growTo(100);
    assertEquals(log.storage.firstIndex(), 51);
    end(log);
    log.growTo(log.storage.lastIndex() + 1);
    assertEquals(log.kept <= 11, true, `${log.kept} entries are cached`);
  }
});
