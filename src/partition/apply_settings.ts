// Pure functions that apply the commands for settings and the feature level to the cluster map.

import {
  areSameCacheRules,
  type CacheRule,
  DEFERRED_REDIS_PREFIX,
  evictsMore,
  findDeferredPolicy,
} from "../base/cache_rules.ts";
import { type LogIndex, META_PARTITION } from "../base/ids.ts";
import { Level } from "../base/levels.ts";
import { CACHE_RULES_MAX } from "../base/limits.ts";
import { withEntry } from "./apply_members.ts";
import type {
  PreferZone,
  RaiseLevel,
  RecordWorkload,
  SetCache,
  SetLeaderPlacement,
} from "./commands.ts";
import type { ClusterMap } from "./map.ts";
import { changed, type MetaOutcome, rejected, UNCHANGED } from "./result.ts";

/**
 * Sets or clears the preferred zone for a partition's leader. The preference has no effect if the
 * zone has no voter.
 */
export function preferZone(map: ClusterMap, epoch: LogIndex, command: PreferZone): MetaOutcome {
  const { partition, zone } = command;
  const entry = map.partitions[partition];
  if (entry === undefined || partition === META_PARTITION) {
    return rejected("unknown-partition", `there is no data partition ${partition}`);
  }
  if (entry.preferredZone === zone) return UNCHANGED;
  const { preferredZone: _, ...rest } = entry;
  const updated = zone === undefined ? rest : { ...rest, preferredZone: zone };
  return changed({ ...map, epoch, partitions: withEntry(map, updated) });
}

export function setLeaderPlacement(
  map: ClusterMap,
  epoch: LogIndex,
  { placement }: SetLeaderPlacement,
): MetaOutcome {
  const { leaderPlacement = "auto", ...rest } = map;
  if (placement === leaderPlacement) return UNCHANGED;
  return changed({
    ...rest,
    epoch,
    ...(placement === "auto" ? {} : { leaderPlacement: placement }),
  });
}

export function setCache(map: ClusterMap, epoch: LogIndex, command: SetCache): MetaOutcome {
  const { caches: before = [], ...rest } = map;
  const edited = editRules(before, command);
  // The sender may not have heard of the level yet.
  const caches = map.level >= Level.Unattended ? settleDeferredRule(edited) : edited;
  if (areSameCacheRules(caches, before)) return UNCHANGED;
  if (caches.length > CACHE_RULES_MAX) {
    return rejected("limit", `there are ${CACHE_RULES_MAX} cache rules already: remove one`);
  }
  return changed({
    ...rest,
    epoch,
    ...caches.length > 0 && { caches },
    ...map.level >= Level.Unattended && { cachesEpoch: epoch },
  });
}

function editRules(
  rules: readonly CacheRule[],
  { prefix, policy, scope }: Omit<SetCache, "kind">,
): readonly CacheRule[] {
  const others = rules.filter((rule) => rule.prefix !== prefix);
  if (policy === undefined) return others;
  const old = rules.find((rule) => rule.prefix === prefix);
  const staysGeneral = scope === "config" && old !== undefined && !old.redisOnly &&
    !evictsMore(policy, old.policy);
  const redisOnly = scope !== undefined && policy !== "noeviction" && !staysGeneral;
  return [...others, { prefix, policy, ...redisOnly && { redisOnly } }]
    .sort((a, b) => a.prefix < b.prefix ? -1 : 1);
}

/** Turns the policy that a Redis client has set below `Level.Unattended` into its rule. */
function settleDeferredRule(rules: readonly CacheRule[]): readonly CacheRule[] {
  const policy = findDeferredPolicy(rules);
  const others = rules.filter(({ prefix }) => prefix !== DEFERRED_REDIS_PREFIX);
  return policy === undefined ? others : editRules(others, { prefix: "", policy, scope: "config" });
}

export function recordWorkload(
  map: ClusterMap,
  epoch: LogIndex,
  { transactionsDominate }: RecordWorkload,
): MetaOutcome {
  if (transactionsDominate === (map.transactionsDominate ?? false)) return UNCHANGED;
  return changed({ ...map, epoch, transactionsDominate });
}

/**
 * Raises the feature level, provided that the command lists exactly the current members. A member
 * that joined after the check might not support the level (invariant: level-raise).
 */
export function raiseLevel(map: ClusterMap, epoch: LogIndex, command: RaiseLevel): MetaOutcome {
  const { level, members } = command;
  if (level <= map.level) return UNCHANGED;
  const same = members.length === map.members.length &&
    map.members.every(({ nodeId }, i) => nodeId === members[i]);
  if (!same) {
    return rejected("stale", "the members have changed since their feature levels were checked");
  }
  if (map.level >= Level.Unattended || level < Level.Unattended) {
    return changed({ ...map, epoch, level });
  }
  // With `cachesEpoch`, the repetition of an earlier change of the rules gets its fence.
  const caches = map.caches && { caches: settleDeferredRule(map.caches) };
  return changed({ ...map, epoch, level, ...caches, cachesEpoch: epoch });
}
