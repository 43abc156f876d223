// The part of a restore that concerns caches: their rules, and entries that are evicted meanwhile.

import { type Content, ContentSum, recordHash } from "../../backup/mod.ts";
import {
  type CacheRule,
  clipCacheRules,
  fromCacheRuleViews,
  isCacheEntry,
  listCacheRanges,
  toCacheRuleViews,
} from "../../base/cache_rules.ts";
import { isLocalKey } from "../../base/lock_keys.ts";
import { isLibraryKey } from "../../base/library_keys.ts";
import {
  applyCacheRuleEdits,
  type CacheRuleEdit,
  formatCacheCommands,
  planCacheRuleEdits,
} from "../cache_rules.ts";
import type { Context } from "../context.ts";
import { hashDumped, readDump } from "../follow/dump.ts";
import { hashCollection } from "./collections.ts";
import type { RestoredKeys, Selection } from "./restored_keys.ts";
import type { BackupSource } from "./source.ts";

/** Returns the edits that would give the restored keys the rules that they had. */
async function planRestoredRules(
  target: BackupSource,
  recorded: readonly CacheRule[],
  { prefix, toPrefix }: Selection = { prefix: "", toPrefix: "" },
): Promise<CacheRuleEdit[]> {
  const wanted = clipCacheRules(fromCacheRuleViews(recorded), [prefix])
    .map((rule) => ({ ...rule, prefix: toPrefix + rule.prefix.slice(prefix.length) }));
  if (wanted.length === 0) return [];
  return planCacheRuleEdits(await target.readCacheRules(), toCacheRuleViews(wanted));
}

/**
 * Sets the backup's cache rules if `applies`, and otherwise prints the commands that would. A rule
 * must not be applied to a cluster that is in use, because it would cover that cluster's keys too.
 */
export async function restoreCacheRules(
  context: Context,
  target: BackupSource,
  recorded: readonly CacheRule[],
  { selection, applies }: { readonly selection?: Selection; readonly applies: boolean },
): Promise<void> {
  const edits = await planRestoredRules(target, recorded, selection);
  if (applies) return await applyCacheRuleEdits(context, edits, (line) => context.note(line));
  if (edits.length === 0) return;
  context.note(
    "kv: the backup has cache rules, which only a whole restore into an empty cluster sets. " +
      `To set them, run:\n${formatCacheCommands(edits)}`,
  );
}

/**
 * Returns the contents of the backup and of the cluster without the keys that both count as cache
 * entries, any of which the cluster may have evicted, and without function libraries if it
 * `mergedLibraries`. Returns undefined if that leaves out nothing.
 */
export async function hashDurableKeys(
  target: BackupSource,
  keys: RestoredKeys,
  mergedLibraries: boolean,
): Promise<{ readonly expected: Content; readonly found: Content } | undefined> {
  const { partitions } = await target.map();
  const rules = fromCacheRuleViews(await target.readCacheRules());
  if (listCacheRanges(rules).length === 0 && !mergedLibraries) return undefined;
  const recorded = fromCacheRuleViews(keys.targetState.caches);
  const mayDiffer = (record: Parameters<typeof isCacheEntry>[1]) =>
    mergedLibraries && isLibraryKey(record.key) ||
    isCacheEntry(rules, record) && isCacheEntry(recorded, record);
  const [expected, found] = [new ContentSum(), new ContentSum()];
  for (const value of keys.values()) {
    if (isLocalKey(value.key) || mayDiffer({ ...value, expiresAtMs: value.ttlMs })) continue;
    const hash = "lists" in value ? hashCollection(value) : recordHash(value);
    expected.addHash(hash, value.ttlMs !== undefined);
  }
  for (const { partition } of partitions) {
    for await (const records of readDump(target, partition)) {
      for (const record of records) {
        if (mayDiffer(record)) continue;
        found.addHash(hashDumped(record), record.expiresAtMs !== undefined);
      }
    }
  }
  return { expected: expected.content(), found: found.content() };
}
