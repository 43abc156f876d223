// Copies the cache rules of a migration's source to its target, whenever they change. A rule that
// only the target has stays. The rules are copied before the writes that follow their change, so
// the target never evicts a key that was written under a rule that protects it.

import { areSameCacheRules, type CacheRule, listCacheRanges } from "../../base/cache_rules.ts";
import { applyCacheRuleEdits, fetchCacheRules, planCacheRuleEdits } from "../cache_rules.ts";
import type { BackupSource } from "../backup/source.ts";
import type { Context } from "../context.ts";
import type { Checkpoint } from "./checkpoint.ts";

/** Interval between requests for the rules of a cluster that does not report them with its cuts. */
const POLL_INTERVAL_MS = 10_000;

interface RuleSource {
  readonly context: Context;
  readonly api: BackupSource;
}

/** Reads a cluster's rules as of its last cut, or with an older version as of the last poll. */
class RuleReader {
  readonly #cluster: RuleSource;
  #polled: { readonly rules: readonly CacheRule[]; readonly atMs: number } | undefined;

  constructor(cluster: RuleSource) {
    this.#cluster = cluster;
  }

  async read(): Promise<readonly CacheRule[]> {
    const { api, context } = this.#cluster;
    if (api.cutCaches !== undefined) return api.cutCaches;
    if (this.#polled === undefined || performance.now() - this.#polled.atMs >= POLL_INTERVAL_MS) {
      this.#polled = { rules: await fetchCacheRules(context), atMs: performance.now() };
    }
    return this.#polled.rules;
  }
}

export class RuleCopier {
  readonly #source: RuleReader;
  readonly #target: RuleReader;
  readonly #targetContext: Context;
  readonly #state: Checkpoint;
  readonly #note: (line: string) => void;

  constructor(
    source: RuleSource,
    target: RuleSource,
    state: Checkpoint,
    note: (line: string) => void,
  ) {
    this.#source = new RuleReader(source);
    this.#target = new RuleReader(target);
    this.#targetContext = target.context;
    this.#state = state;
    this.#note = note;
  }

  /** Copies the source's rules if they have changed since the last copy. */
  async copy(): Promise<void> {
    const wanted = await this.#source.read();
    const { sourceCaches: copied = [] } = this.#state;
    if (areSameCacheRules(wanted, copied)) return;
    const edits = planCacheRuleEdits(await fetchCacheRules(this.#targetContext), wanted, copied);
    await applyCacheRuleEdits(this.#targetContext, edits, this.#note);
    this.#state.sourceCaches = wanted;
  }

  /**
   * Records the target's rules. Returns whether they have changed after the target could evict, so
   * that it may lack keys that are no longer cache entries.
   */
  async noteTargetRules(): Promise<boolean> {
    const rules = await this.#target.read();
    const { targetCaches: before = [] } = this.#state;
    if (areSameCacheRules(rules, before)) return false;
    this.#state.targetCaches = rules;
    return listCacheRanges(before).length > 0;
  }
}
