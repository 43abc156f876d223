// Recent versions of long values, so that a watch event can show the value as of its own change.
//
// The watch history records only the edits of a long value. This cache adds checkpoints: a run is a
// copy-on-write snapshot of the lists plus the edits that followed it. The cache is local to a
// replica. It is not in images or state hashes, and nothing replicated depends on it.

import {
  PAST_VERSION_OVERHEAD_BYTES,
  PAST_VERSIONS_BYTES_MAX,
  PAST_VERSIONS_PER_RUN_MAX,
} from "../../base/limits.ts";
import type { WatchPosition } from "../history.ts";
import type { Place } from "../records/record_heap.ts";
import type { Records } from "../records/records.ts";
import type { Key } from "../types.ts";
import { isLongAt, type LongMark } from "../value.ts";
import { listsChangeIn } from "./change.ts";
import type { LongVersion } from "./documents.ts";
import type { Lists } from "./edits.ts";
import { mayFitDocument } from "./layouts.ts";
import { listsSizeBytes } from "./long_values.ts";

/** The share of the cache after which a run ends, so that eviction stays gradual. */
const RUN_EDITS_BYTES_MAX = PAST_VERSIONS_BYTES_MAX / 32;

interface Step extends WatchPosition {
  /** The edits of this change; absent for the first step and for a change of the expiry. */
  readonly edits?: Uint8Array | undefined;
}

interface Run {
  readonly key: Key;
  /** The lists as of the first step. They are never written to. */
  readonly base: Lists;
  /** Consecutive changes of the key. */
  readonly steps: Step[];
  /** An upper bound of the memory that `base` keeps alive. */
  readonly baseBytes: number;
  stepsBytes: number;
  /** Whether the key's next edit may be appended: no change since the last step was skipped. */
  isOpen: boolean;
}

export class PastVersions {
  readonly #records: Records;
  /** Each key's runs, oldest first. */
  readonly #byKey = new Map<Key, Run[]>();
  /** All runs, ordered by their last step. */
  readonly #runs = new Set<Run>();
  /** A lower bound of the revision of the first run's last step. */
  #oldestRevision = Infinity;
  #sizeBytes = 0;

  constructor(records: Records) {
    this.#records = records;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Records the change at `place` if it leaves a long value that may fit `sizeBytesMax`. */
  record(place: Place, subIndex: number, sizeBytesMax: number): void {
    const records = this.#records;
    if (records.longCount === 0) return;
    const page = records.heap.pageOf(place);
    const at = records.heap.offsetOf(place);
    if (page.removal(at) !== undefined || !isLongAt(page.bytes, page.valueAt(at))) return;
    const key = page.key(at);
    let run = this.#byKey.get(key)?.at(-1);
    if (!mayFitDocument(page.contentType(at), records.lists(key) ?? [], sizeBytesMax)) {
      if (run !== undefined) run.isOpen = false;
      return;
    }
    const { revision, value } = records.heap.record(place);
    const change = listsChangeIn(value as LongMark);
    let edits: Uint8Array | undefined;
    if (run?.isOpen && (change === undefined || change.kind === "edit" && !change.isNew)) {
      edits = change?.edits;
      this.#runs.delete(run);
    } else run = this.#beginRun(key);
    this.#runs.add(run);
    run.steps.push({ revision, subIndex, edits });
    const stepBytes = PAST_VERSION_OVERHEAD_BYTES + (edits?.length ?? 0);
    run.stepsBytes += stepBytes;
    this.#sizeBytes += stepBytes;
    run.isOpen = run.steps.length < PAST_VERSIONS_PER_RUN_MAX &&
      run.stepsBytes < RUN_EDITS_BYTES_MAX;
    this.#oldestRevision = Math.min(this.#oldestRevision, revision);
    if (this.#sizeBytes > PAST_VERSIONS_BYTES_MAX) this.trim(PAST_VERSIONS_BYTES_MAX);
  }

  #beginRun(key: Key): Run {
    const base = this.#records.freezeLists(key);
    const baseBytes = listsSizeBytes(base);
    const run: Run = { key, base, steps: [], baseBytes, stepsBytes: 0, isOpen: true };
    const runs = this.#byKey.get(key);
    if (runs === undefined) this.#byKey.set(key, [run]);
    else runs.push(run);
    this.#sizeBytes += baseBytes;
    return run;
  }

  /** Evicts the oldest runs until the rest take at most `sizeBytes`. */
  trim(sizeBytes: number): void {
    for (const run of this.#runs) {
      if (this.#sizeBytes <= sizeBytes) return;
      this.#evict(run);
    }
  }

  /** Evicts the runs that end before `revision`: the history has dropped their events. */
  evictBefore(revision: number): void {
    if (revision <= this.#oldestRevision) return;
    for (const run of this.#runs) {
      this.#oldestRevision = run.steps.at(-1)!.revision;
      if (revision <= this.#oldestRevision) return;
      this.#evict(run);
    }
    this.#oldestRevision = Infinity;
  }

  /** Evicts `run`, which is the oldest of its key. */
  #evict(run: Run): void {
    this.#runs.delete(run);
    this.#sizeBytes -= run.baseBytes + run.stepsBytes;
    const runs = this.#byKey.get(run.key)!;
    runs.shift();
    if (runs.length === 0) this.#byKey.delete(run.key);
  }

  /** Returns the version that the change of `key` at `position` left, if it is still kept. */
  find(key: Key, { revision, subIndex }: WatchPosition): LongVersion | undefined {
    const runs = this.#byKey.get(key) ?? [];
    const run = runs.findLast(({ steps: [first] }) =>
      first.revision < revision || first.revision === revision && first.subIndex <= subIndex
    );
    const edits: Uint8Array[] = [];
    for (const step of run?.steps ?? []) {
      if (step.edits !== undefined) edits.push(step.edits);
      if (step.revision === revision && step.subIndex === subIndex) {
        return { base: run!.base, edits };
      }
    }
    return undefined;
  }
}
