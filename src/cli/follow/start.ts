// Decides where a run of `kv follow` starts: from its checkpoint, or with a new copy. A migration
// deletes keys from its target, so it continues only between the same two clusters.

import { FOLLOW_SAMPLE_SIZE } from "../../base/limits.ts";
import type { Kv } from "../../client/mod.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import { isLocalKey } from "../../base/lock_keys.ts";
import { isLibraryKey, LIBRARIES_KEY } from "../../base/library_keys.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { type Checkpoint, newCheckpoint } from "./checkpoint.ts";
import type { Cluster } from "./replicator.ts";

export interface StartInput {
  readonly file: string;
  readonly from: string;
  readonly to: string;
  readonly finish: boolean;
  readonly source: Cluster;
  readonly target: Cluster;
}

export function otherMigrationError(
  file: string,
  { from, to }: Pick<Checkpoint, "from" | "to">,
): Exit {
  return usage(
    `${file} belongs to a migration from ${from} to ${to}: choose another file with --state`,
  );
}

/** Returns the checkpoint to start from. Throws `Exit` if the target must not be written. */
export async function chooseStart(
  stored: Checkpoint | undefined,
  { file, from, to, finish, source, target }: StartInput,
): Promise<Checkpoint> {
  const [sourceId, targetId] = [source.map.clusterId, target.map.clusterId];
  if (sourceId === targetId) throw usage(`${from} and ${to} are the same cluster`);
  if (stored?.sourceId === sourceId && stored.targetId === targetId) {
    return { ...stored, from, to };
  }
  if (stored !== undefined && (stored.from !== from || stored.to !== to)) {
    throw otherMigrationError(file, stored);
  }
  const partitions = source.map.partitions.map(({ partition }) => partition);
  // The audit covers every write that the following checks may miss.
  const audited = Object.fromEntries(await target.api.heads());
  const begin = () => newCheckpoint({ from, to, sourceId, targetId, audited }, partitions);
  const sample = await sampleKeys(await target.context.kv(), await source.context.kv());
  if (stored === undefined) {
    if (sample.length === 0) return begin();
    const hint = sample.every((key) => isLibraryKey(latin1OfKey(key)))
      ? `; delete its function libraries with kv del --prefix ${LIBRARIES_KEY}`
      : "";
    throw new Exit(EXIT.conflict, `Cannot start: the new cluster is not empty${hint}`);
  }
  const advice = `To start again, empty the new cluster and delete ${file}`;
  if (stored.sourceId !== sourceId) {
    throw new Exit(
      EXIT.conflict,
      `Cannot resume: ${from} is now cluster ${sourceId}, not ${stored.sourceId}. ${advice}`,
    );
  }
  // Reach: follow-notices-a-new-target
  const replaced = `${to} is now cluster ${targetId}, not ${stored.targetId}`;
  if (sample.length > 0) throw new Exit(EXIT.conflict, `Cannot resume: ${replaced}. ${advice}`);
  if (finish) {
    throw new Exit(EXIT.conflict, `Cannot finish: ${replaced}. Run without --finish to copy again`);
  }
  source.context.note(`kv: ${replaced}; copying again`);
  return begin();
}

/**
 * Returns the first keys of the target. It omits those that a migration leaves out, and function
 * libraries that equal the source's, which remain when the target of an earlier run is emptied.
 */
async function sampleKeys(target: Kv, source: Kv): Promise<(string | Uint8Array)[]> {
  const isCopy = async (key: string | Uint8Array) => {
    const [a, b] = await Promise.all([source, target].map((kv) => kv.get(key, { json: "text" })));
    return a.value === b.value;
  };
  const keys: (string | Uint8Array)[] = [];
  for await (const { key } of target.list({}, { keysOnly: true })) {
    const name = latin1OfKey(key);
    if (isLocalKey(name) || isLibraryKey(name) && await isCopy(key)) continue;
    if (keys.push(key) === FOLLOW_SAMPLE_SIZE) break;
  }
  return keys;
}
