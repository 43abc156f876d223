// The value files of a node, and the trial loop through which synchronous code reads them. Replicas
// share the descriptors, write buffers, read slots and memory budgets (`resources.ts`).

import { assert } from "../base/assert.ts";
import type { PartitionId, ReplicaId } from "../base/ids.ts";
import { VALUE_REFETCHES_MAX } from "../base/limits.ts";
import type { Disk } from "../platform/ports.ts";
import { FetchScope } from "./fetch_scope.ts";
import { formatFolder, parseFileName, parseFolderName, VALUES_FOLDER } from "./format.ts";
import { removeOrphanedCopies, ReplayCopies } from "./replay_copies.ts";
import { emptyUsage, ReplicaValues } from "./replica_values.ts";
import { Resources } from "./resources.ts";
import {
  type ReadOptions,
  type ValueOwner,
  ValueReadError,
  type ValueStats,
  type ValueStoreOptions,
  type ValueUsage,
} from "./types.ts";

const NO_OWNER: ValueOwner = { cold: () => undefined };

/** Returns the path of any value file in the data directory. */
export function findValueFile(disk: Disk): string | undefined {
  for (const name of disk.list(VALUES_FOLDER)) {
    if (parseFolderName(name) === undefined) continue;
    const folder = `${VALUES_FOLDER}/${name}`;
    const file = disk.list(folder).find((file) => parseFileName(file) !== undefined);
    if (file !== undefined) return `${folder}/${file}`;
  }
  return undefined;
}

export class ValueStore {
  readonly #resources: Resources;
  /** Replicas by folder. A destroyed replica stays until its folder is gone. */
  readonly #replicas = new Map<string, ReplicaValues>();
  /** Number of reads that keep losing their values to overwrites and eviction. */
  #starvedReads = 0;

  constructor(options: ValueStoreOptions) {
    this.#resources = new Resources(options);
  }

  /**
   * Opens a replica's files, once per process. It creates nothing on disk before the first append.
   * Throws `DiskError` if the folder cannot be listed.
   */
  open(partition: PartitionId, replicaId: ReplicaId, owner: ValueOwner): ReplicaValues {
    const folder = formatFolder(partition, replicaId);
    assert(!this.#replicas.has(folder), "a replica's value files must be opened only once");
    const values = new ReplicaValues(this.#resources, folder, owner, () => {
      if (this.#replicas.get(folder) === values) this.#replicas.delete(folder);
    });
    this.#replicas.set(folder, values);
    return values;
  }

  /** Opens the second copies of the values that a replica's log needs. */
  openCopies(partition: PartitionId, replicaId: ReplicaId): ReplayCopies {
    return new ReplayCopies(this.#resources, partition, replicaId);
  }

  /** Deletes the folders of replicas that are neither open nor hosted. Call it at every start. */
  removeOrphans(isHosted: (partition: PartitionId, replicaId: ReplicaId) => boolean): void {
    removeOrphanedCopies(this.#resources.options.disk, isHosted);
    for (const name of this.#resources.options.disk.list(VALUES_FOLDER)) {
      const ids = parseFolderName(name);
      if (ids === undefined || this.#replicas.has(formatFolder(...ids))) continue;
      if (!isHosted(...ids)) this.open(...ids, NO_OWNER).destroy();
    }
  }

  /** Whether eviction and loading may take another step. */
  get hasRoom(): boolean {
    return this.#resources.writer.hasRoom && this.#starvedReads === 0;
  }

  /** Whether the last write failed, so that eviction cannot free memory. */
  get isWriteStalled(): boolean {
    return this.#resources.writer.isStalled;
  }

  /** Resolves when `hasRoom` is true, or the store is closed. */
  async whenRoom(): Promise<void> {
    while (!this.hasRoom && !this.#resources.isClosed) await this.#resources.whenChanged();
  }

  /** Creates an empty scope, which the caller must release. */
  createScope(): FetchScope {
    return new FetchScope(this.#resources);
  }

  /**
   * Runs `action`, which must have no side effects, until it finds all its values in memory. The
   * result is synchronous if the first run does. Rejects with `ValueReadError`. A caller that may
   * repeat the read passes a scope as `existingScope`, and releases it.
   */
  read<T>(action: () => T, options: ReadOptions = {}, existingScope?: FetchScope): T | Promise<T> {
    const scope = existingScope ?? new FetchScope(this.#resources);
    const outcome = scope.trial(action);
    if (outcome !== undefined) return outcome.result;
    return this.#readCold(scope, action, options, scope === existingScope);
  }

  stats(): ValueStats {
    const { budgets, counters, openFiles, writer } = this.#resources;
    const total = emptyUsage();
    for (const values of this.#replicas.values()) {
      const usage = values.usage();
      for (const name of Object.keys(total) as (keyof ValueUsage)[]) total[name] += usage[name];
    }
    return {
      ...counters,
      ...total,
      bufferedBytes: writer.bufferedBytes,
      fetchedBytes: Object.values(budgets).reduce((sum, budget) => sum + budget.usedBytes, 0),
      openFiles: openFiles.size,
      isWriteStalled: writer.isStalled,
    };
  }

  /** Stops all work and closes the files. Values that no `sync` has covered may be lost. */
  close(): void {
    this.#resources.close();
  }

  async #readCold<T>(
    scope: FetchScope,
    action: () => T,
    options: ReadOptions,
    isKept: boolean,
  ): Promise<T> {
    const { deadlineMs = Infinity } = options;
    const { clock } = this.#resources.options;
    let failure: ValueReadError | undefined;
    const expire = () => scope.release(failure = new ValueReadError("timeout", "it timed out"));
    const timer = deadlineMs === Infinity
      ? undefined
      : clock.setTimer(Math.max(0, deadlineMs - clock.monotonicMs()), expire);
    let isStarved = false;
    try {
      for (;;) {
        const fetched = scope.fetchMisses();
        // While eviction pauses, a value that is overwritten stays hot, so the read must finish.
        if (!isStarved && scope.refetches >= VALUE_REFETCHES_MAX) {
          isStarved = true;
          this.#starvedReads++;
        }
        await fetched;
        if (failure !== undefined) throw failure;
        const outcome = scope.trial(action);
        if (outcome !== undefined) return outcome.result;
      }
    } finally {
      timer?.cancel();
      if (!isKept) scope.release();
      if (isStarved && --this.#starvedReads === 0) this.#resources.notifyChange();
    }
  }
}
