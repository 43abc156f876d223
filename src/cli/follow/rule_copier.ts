// Copies the cache rules of a migration's source to its target, whenever they change. A rule that
// only the target has stays. The rules are copied before the writes that follow their change, so
// the target never evicts a key that was written under a rule that protects it.
//
// The target may lack a key only if the rules of both clusters make it a cache entry.

import {
  areSameCacheRules,
  type CacheRule,
  findCachePolicy,
  fromCacheRuleViews,
  isCacheEntry,
  listCacheRanges,
  mayEvictMore,
} from "../../base/cache_rules.ts";
import type { RecordView } from "../../store/types.ts";
import type { BackupSource } from "../backup/source.ts";
import {
  applyCacheRuleEdits,
  describeCacheRule,
  fetchCacheRules,
  planCacheRuleEdits,
} from "../cache_rules.ts";
import type { Context } from "../context.ts";
import type { Checkpoint } from "./checkpoint.ts";

interface RuleSource {
  readonly context: Context;
  readonly api: BackupSource;
}

export class RuleCopier {
  /** Number of changes after which the target may lack keys that are no longer cache entries. */
  narrowings = 0;
  readonly #source: RuleSource;
  readonly #target: RuleSource;
  readonly #state: Checkpoint;
  readonly #note: (line: string) => void;
  /** The rules of `#state`, with their prefixes as keys have them. */
  #rules: { readonly source: readonly CacheRule[]; readonly target: readonly CacheRule[] };

  constructor(
    source: RuleSource,
    target: RuleSource,
    state: Checkpoint,
    note: (line: string) => void,
  ) {
    this.#source = source;
    this.#target = target;
    this.#state = state;
    this.#note = note;
    this.#rules = readRules(state);
  }

  /**
   * Copies the source's rules if they have changed since the last complete copy. `save` must
   * persist the state, because the source may drop a rule before an interrupted copy is repeated.
   */
  async copy(save: () => void): Promise<void> {
    const wanted = await this.#source.api.readCacheRules();
    const state = this.#state;
    const { sourceCaches: copied = [], attemptedCaches: attempted } = state;
    if (attempted === undefined && areSameCacheRules(wanted, copied)) return;
    const byPrefix = new Map([...copied, ...attempted ?? [], ...wanted].map((r) => [r.prefix, r]));
    state.attemptedCaches = [...byPrefix.values()];
    save();
    const { context } = this.#target;
    const edits = planCacheRuleEdits(await fetchCacheRules(context), wanted, state.attemptedCaches);
    await applyCacheRuleEdits(context, edits, this.#note);
    delete state.attemptedCaches;
    this.#record("sourceCaches", wanted);
  }

  /** Records the target's rules, which an operator may have changed too. */
  async noteTargetRules(): Promise<void> {
    this.#record("targetCaches", await this.#target.api.readCacheRules());
  }

  #record(name: "sourceCaches" | "targetCaches", rules: readonly CacheRule[]): void {
    const before = this.#state[name] ?? [];
    if (areSameCacheRules(rules, before)) return;
    if (listCacheRanges(before).length > 0) this.narrowings++;
    this.#state[name] = rules;
    this.#rules = readRules(this.#state);
  }

  /** Returns a test of whether a record is a cache entry by the present rules of both clusters. */
  createEntryTest(): (record: RecordView) => boolean {
    const { source, target } = this.#rules;
    return (record) => isCacheEntry(source, record) && isCacheEntry(target, record);
  }

  /**
   * Returns whether the source could have evicted whatever value of `key` the target has evicted.
   */
  excusesEviction(key: string): boolean {
    const { source, target } = this.#rules;
    return findCachePolicy(target, key) !== "noeviction" && !mayEvictMore(target, source, key);
  }

  /** Names the target's rules that may evict keys that the source keeps. */
  warnOfWiderRules(): void {
    const { source, target } = this.#rules;
    const prefixes = new Set([...source, ...target].map(({ prefix }) => prefix));
    if (!prefixes.values().some((prefix) => mayEvictMore(target, source, prefix))) return;
    const lines = this.#state.targetCaches!.map((rule) => `\n  ${describeCacheRule(rule)}`);
    this.#note(
      `kv: the new cluster may evict keys that the old one keeps. Its rules are:${lines.join("")}`,
    );
  }
}

function readRules({ sourceCaches = [], targetCaches = [] }: Checkpoint) {
  return { source: fromCacheRuleViews(sourceCaches), target: fromCacheRuleViews(targetCaches) };
}
