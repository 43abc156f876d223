// Time-based retention, which deletes whole generations.
//
// A generation is deleted only by a process that has seen a newer restorable one, and only if its
// manifest is still the version that was compared. Concurrent processes therefore never delete the
// newest restorable generation.

import { findLastRestorableMs, isPostdated, type Manifest } from "./manifest.ts";
import type { Generation, Repository } from "./repository.ts";
import { isStoreError } from "./store.ts";

/** Time without an update after which the writer of an open generation counts as gone. */
const ABANDONED_MS = 30_000;

function findNewest(manifests: readonly Manifest[]): Manifest | undefined {
  // The sort is stable, and the catalog is in the order of names, so all processes agree on ties.
  return manifests.filter(({ restorable }) => restorable.length > 0)
    .sort((a, b) => findLastRestorableMs(a) - findLastRestorableMs(b)).at(-1);
}

/** Returns the generations of one cluster that cannot restore any time in the last `keepMs`. */
export function selectExpired(
  generations: readonly Generation[],
  keepMs: number,
  nowMs: number,
): Generation[] {
  const manifests = generations.map(({ manifest }) => manifest);
  // Neither a generation that lacks keys, nor one from a wrong clock, replaces the last good one.
  const newest = [manifests, manifests.filter((manifest) => !isPostdated(manifest, nowMs))]
    .flatMap((all) => [all, all.filter(({ damagedKeys }) => damagedKeys === 0)]).map(findNewest);
  return generations.filter(({ manifest }) => {
    const { state, updatedMs } = manifest;
    if (state === "expired") return true;
    if (newest.includes(manifest)) return false;
    if (state === "open") return updatedMs < nowMs - Math.max(keepMs, ABANDONED_MS);
    return (findLastRestorableMs(manifest) || updatedMs) < nowMs - keepMs;
  });
}

/**
 * Deletes the expired generations of a cluster, and yields their manifests. Other clusters are left
 * alone, because a new, empty cluster must not displace the backups of a lost one.
 *
 * @param isInUse tells the generations of this process, which are kept
 */
export async function* deleteExpired(
  repository: Repository,
  clusterId: string,
  keepMs: number,
  isInUse: (generation: string) => boolean,
): AsyncGenerator<Manifest, void> {
  const nowMs = Date.now();
  const { generations } = await repository.readCatalog(clusterId);
  for (const generation of selectExpired(generations, keepMs, nowMs)) {
    if (isInUse(generation.manifest.generation)) continue;
    try {
      await repository.delete(generation);
      yield generation.manifest;
    } catch (error) {
      // Its writer has returned, or another process is deleting it.
      if (!isStoreError(error, "conflict")) throw error;
    }
  }
}
