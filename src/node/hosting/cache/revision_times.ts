// Converts a partition's revisions to the local times at which they were applied, by interpolation
// between samples. Records store no time, and revisions cannot be compared between partitions.

import type { Revision } from "../../../base/ids.ts";

/** Number of samples above which every second one of the older half is dropped. */
const SAMPLES_MAX = 256;
/** Least time between two revisions that precede the first sample, which keeps them in order. */
const REVISION_MS_MIN = 0.001;

interface Sample {
  readonly revision: Revision;
  /** Monotonic time at which `revision` was the applied one. */
  readonly atMs: number;
}

export class RevisionTimes {
  readonly #partition: { readonly appliedIndex: Revision };
  #samples: Sample[];

  constructor(partition: { readonly appliedIndex: Revision }, nowMs: number) {
    this.#partition = partition;
    this.#samples = [{ revision: partition.appliedIndex, atMs: nowMs }];
  }

  /** Takes a sample. Call once per tick. */
  sample(nowMs: number): void {
    const revision = this.#partition.appliedIndex;
    // An idle period keeps only its start and its end.
    if (this.#samples.at(-2)?.revision === revision) this.#samples.pop();
    if (this.#samples.push({ revision, atMs: nowMs }) <= SAMPLES_MAX) return;
    this.#samples = this.#samples.filter((_, i) => i % 2 === 0 || i >= SAMPLES_MAX / 2);
  }

  /** Returns the estimated time at which a revision was applied. */
  findTimeMs(revision: Revision, nowMs: number): number {
    const samples = this.#samples;
    let [low, high] = [0, samples.length];
    while (low < high) {
      const middle = low + high >> 1;
      if (samples[middle].revision < revision) low = middle + 1;
      else high = middle;
    }
    const { appliedIndex } = this.#partition;
    const { revision: endRevision = appliedIndex, atMs: endMs = nowMs } = samples[low] ?? {};
    // Before the first sample, the partition is assumed to have been as busy as it has been since.
    const start = samples[Math.max(0, low - 1)];
    const revisionMs = low === 0
      ? Math.max(REVISION_MS_MIN, (nowMs - start.atMs) / (appliedIndex - start.revision + 1))
      : (endMs - start.atMs) / Math.max(1, endRevision - start.revision);
    return endMs - (endRevision - revision) * revisionMs;
  }
}
