// Undo log of recent large collection versions, so that a watch event can include the value as of
// its own change.
//
// The watch history records only a collection's edits. A version is rebuilt by undoing later edits
// on a fork of the current lists. A run of undo steps ends in a copy-on-write checkpoint when it
// gets long or the collection is removed. The cache is local to a replica. It is not in snapshots
// or state hashes, and no replicated state depends on it.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import {
  PAST_RUN_STEPS_BYTES_MAX,
  PAST_VERSION_OVERHEAD_BYTES,
  PAST_VERSIONS_BYTES_MAX,
  PAST_VERSIONS_PER_RUN_MAX,
} from "../../base/limits.ts";
import type { WatchPosition } from "../watch_position.ts";
import type { RecordAddress } from "../records/record_heap.ts";
import type { Records } from "../records/records.ts";
import type { Key } from "../types.ts";
import { isCollectionMarkerAt } from "../value.ts";
import type { CollectionVersion } from "./documents.ts";
import type { Lists } from "./edits.ts";
import { mayFitDocument } from "./layouts.ts";
import { listsSizeBytes, type VersionRecorder } from "./collection_table.ts";

interface Step extends WatchPosition {
  /** Edits that turn the next version back into this version. Empty if the items are equal. */
  undo: string;
}

interface Run {
  readonly key: Key;
  /** Consecutive changes of the key. */
  readonly steps: Step[];
  /** Lists that the undo steps start from, or undefined while those are the key's current lists. */
  checkpoint: Lists | undefined;
  /** Memory of the steps, plus an upper bound on the memory that the checkpoint retains. */
  sizeBytes: number;
}

export class PastVersions implements VersionRecorder {
  readonly #records: Records;
  /** Each key's runs, oldest first. */
  readonly #byKey = new Map<Key, Run[]>();
  /** All runs, ordered by their last step. */
  readonly #runs = new Set<Run>();
  /** Lower bound on the revision of the first run's last step. */
  #oldestRevision = Infinity;
  #sizeBytes = 0;

  constructor(records: Records) {
    this.#records = records;
    records.keepVersions(this);
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  #openRun(key: Key): Run | undefined {
    const run = this.#byKey.get(key)?.at(-1);
    return run?.checkpoint === undefined ? run : undefined;
  }

  #grow(run: Run, sizeBytes: number): void {
    run.sizeBytes += sizeBytes;
    this.#sizeBytes += sizeBytes;
  }

  tracks(key: Key): boolean {
    return this.#openRun(key) !== undefined;
  }

  onEdited(key: Key, undo: string): void {
    const run = this.#openRun(key)!;
    run.steps.at(-1)!.undo = undo;
    this.#grow(run, undo.length);
  }

  beforeEnd(key: Key): void {
    const run = this.#openRun(key);
    if (run !== undefined) this.#close(run);
  }

  #close(run: Run): void {
    run.checkpoint = this.#records.freezeLists(run.key);
    this.#grow(run, listsSizeBytes(run.checkpoint));
  }

  /**
   * Records the change at the address `address` if it leaves a collection whose JSON may fit in
   * `sizeBytesMax`. Call it after every change.
   */
  record(address: RecordAddress, subIndex: number, sizeBytesMax: number): void {
    if (this.#records.longCount > 0) this.#addStep(address, subIndex, sizeBytesMax);
    if (this.#sizeBytes > PAST_VERSIONS_BYTES_MAX) this.trim(PAST_VERSIONS_BYTES_MAX);
  }

  #addStep(address: RecordAddress, subIndex: number, sizeBytesMax: number): void {
    const records = this.#records;
    const page = records.heap.pageOf(address);
    const at = records.heap.offsetOf(address);
    if (page.removal(at) !== undefined || !isCollectionMarkerAt(page.bytes, page.valueAt(at))) {
      return;
    }
    const key = page.key(at);
    const mayFit = mayFitDocument(page.contentType(at), records.lists(key) ?? [], sizeBytesMax);
    let run = this.#openRun(key);
    if (run !== undefined && (!mayFit || isFull(run))) {
      this.#close(run);
      run = undefined;
    }
    if (!mayFit) return;
    run ??= this.#beginRun(key);
    const revision = page.revision(at);
    run.steps.push({ revision, subIndex, undo: "" });
    this.#grow(run, PAST_VERSION_OVERHEAD_BYTES);
    this.#runs.delete(run);
    this.#runs.add(run);
    this.#oldestRevision = Math.min(this.#oldestRevision, revision);
  }

  #beginRun(key: Key): Run {
    const run: Run = { key, steps: [], checkpoint: undefined, sizeBytes: 0 };
    const runs = this.#byKey.get(key);
    if (runs === undefined) this.#byKey.set(key, [run]);
    else runs.push(run);
    return run;
  }

  /** Evicts the oldest runs until the rest take at most `sizeBytes`. */
  trim(sizeBytes: number): void {
    for (const run of this.#runs) {
      if (this.#sizeBytes <= sizeBytes) return;
      this.#evict(run);
    }
  }

  /** Evicts the runs that end before `revision`, whose events the history has dropped. */
  evictBefore(revision: number): void {
    if (revision <= this.#oldestRevision) return;
    for (const run of this.#runs) {
      this.#oldestRevision = run.steps.at(-1)!.revision;
      if (revision <= this.#oldestRevision) return;
      this.#evict(run);
    }
    this.#oldestRevision = Infinity;
  }

  /** Evicts `run`, which must be the oldest run of its key. */
  #evict(run: Run): void {
    this.#runs.delete(run);
    this.#sizeBytes -= run.sizeBytes;
    const runs = this.#byKey.get(run.key)!;
    runs.shift();
    if (runs.length === 0) this.#byKey.delete(run.key);
  }

  /** Returns the version of `key` after its change at the given position, if it is still cached. */
  find(key: Key, { revision, subIndex }: WatchPosition): CollectionVersion | undefined {
    const runs = this.#byKey.get(key) ?? [];
    const run = runs.findLast(({ steps: [first] }) =>
      first.revision < revision || first.revision === revision && first.subIndex <= subIndex
    );
    const first =
      run?.steps.findIndex((step) => step.revision === revision && step.subIndex === subIndex) ??
        -1;
    if (run === undefined || first < 0) return undefined;
    const undo = run.steps.slice(first).reverse().map((step) => step.undo).join("");
    return { base: run.checkpoint ?? this.#records.lists(key)!, edits: [bytesFromLatin1(undo)] };
  }
}

function isFull({ steps, sizeBytes }: Run): boolean {
  return steps.length >= PAST_VERSIONS_PER_RUN_MAX || sizeBytes >= PAST_RUN_STEPS_BYTES_MAX;
}
