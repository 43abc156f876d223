// Reads, formats and copies cache rules, for the commands that list, save and move data.

import { isSameCacheRule } from "../base/cache_rules.ts";
import { type CacheRuleView, type ClusterView, PontoonError } from "../client/mod.ts";
import { bulkCallOptions } from "./transfer/bulk_writer.ts";
import type { Context } from "./context.ts";
import { DISCOVERY_TIMEOUT_MS, newestView, type NodeResponse, queryCluster } from "./endpoints.ts";
import { EXIT, Exit } from "./exit.ts";

/**
 * Returns the rules of the newest cluster map that any member has. Throws `Exit` if none responds.
 */
export async function fetchCacheRules(context: Context): Promise<readonly CacheRuleView[]> {
  const ask = (timeoutMs: number) => queryCluster<ClusterView>(context, "/cluster", timeoutMs);
  // The longer timeout applies only if no node responds within the short one.
  let responses = await ask(Math.min(context.timeoutMs, DISCOVERY_TIMEOUT_MS));
  if (newestView(responses) === undefined) responses = await ask(context.timeoutMs);
  return readCacheRules(responses);
}

/** Returns the rules of the newest among the responses to `GET /cluster`. */
function readCacheRules(responses: readonly NodeResponse<ClusterView>[]): readonly CacheRuleView[] {
  const view = newestView(responses);
  if (view !== undefined) return view.caches;
  const [failed] = responses;
  const code = failed.status >= 400 && failed.status < 500 ? EXIT.error : EXIT.unavailable;
  throw new Exit(code, `Cannot read the cache rules of ${failed.endpoint.name}: ${failed.error}`, {
    cause: failed,
  });
}

/** Returns a rule as one line, such as `"page:" allkeys-lru`. */
export function describeCacheRule({ prefix, policy, redisOnly }: CacheRuleView): string {
  return `${JSON.stringify(prefix)} ${policy}${redisOnly ? ", only what Redis clients wrote" : ""}`;
}

/** A rule to set, or with a null policy to remove. */
export type CacheRuleEdit = CacheRuleView | { prefix: string; policy: null; redisOnly?: undefined };

/**
 * Returns the edits that give a cluster with the rules `present` the rules `wanted`, and remove
 * those of `obsolete`. No step on the way lets a key be evicted that is protected both before and
 * after: rules are set with the longest prefix first, so that an exception precedes its cache, and
 * are then removed with the shortest prefix first.
 */
export function planCacheRuleEdits(
  present: readonly CacheRuleView[],
  wanted: readonly CacheRuleView[],
  obsolete: readonly CacheRuleView[] = [],
): CacheRuleEdit[] {
  const has = (rules: readonly CacheRuleView[], prefix: string) =>
    rules.some((rule) => rule.prefix === prefix);
  const added = wanted.filter((rule) => !present.some((own) => isSameCacheRule(own, rule)));
  const removed = obsolete.filter(({ prefix }) => has(present, prefix) && !has(wanted, prefix));
  return [
    ...added.toSorted((a, b) => b.prefix.length - a.prefix.length),
    ...removed.toSorted((a, b) => a.prefix.length - b.prefix.length)
      .map(({ prefix }) => ({ prefix, policy: null })),
  ];
}

/** Returns the commands that make the edits, one per line, for a POSIX shell. */
export function formatCacheCommands(edits: readonly CacheRuleEdit[]): string {
  return edits.map(({ prefix, policy, redisOnly }) => {
    const options = `${redisOnly ? "--redis-only " : ""}${prefix.startsWith("-") ? "-- " : ""}`;
    return `  kv cache ${options}'${prefix.replaceAll("'", "'\\''")}' ${policy ?? "remove"}`;
  }).join("\n");
}

/**
 * Makes the edits in order. If the cluster rejects an edit permanently, as it does for a token
 * without the role `admin`, the user gets the remaining commands instead. Throws a transient error.
 */
export async function applyCacheRuleEdits(
  target: Context,
  edits: readonly CacheRuleEdit[],
  note: (line: string) => void,
): Promise<void> {
  for (const [i, edit] of edits.entries()) {
    const { prefix, policy, redisOnly } = edit;
    const { admin } = await target.kv();
    try {
      await admin.setCache(prefix, policy, { ...bulkCallOptions(target), redisOnly });
    } catch (error) {
      const isFinal = error instanceof PontoonError && !error.retryable &&
        error.outcome === "none" && error.status !== 401;
      if (!isFinal || target.interrupted.aborted) throw error;
      // A general rule of the prefix must not evict keys that the Redis-only rule protects.
      const isSafe = redisOnly &&
        await admin.setCache(prefix, "noeviction", bulkCallOptions(target)).then(
          () => true,
          () => false,
        );
      const commands = formatCacheCommands(isSafe ? [edit] : edits.slice(i));
      note(`kv: cannot copy the cache rules: ${error.message}. Set them with:\n${commands}`);
      if (isSafe) continue;
      return;
    }
    const rule = edit.policy === null
      ? `${JSON.stringify(prefix)} removed`
      : describeCacheRule(edit);
    note(`kv: cache rule ${rule}`);
  }
}

/** Interval between requests for the rules of a cluster that does not report them with its cuts. */
const POLL_INTERVAL_MS = 10_000;

/** Keeps the newest cache rules that any node of one cluster has reported. */
export class CacheRuleTracker {
  readonly #context: Context;
  #rules: readonly CacheRuleView[] = [];
  #epoch = 0;
  #heardMs = -Infinity;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Records a node's rules, unless they come from an older map than earlier ones. */
  offer(rules: readonly CacheRuleView[], epoch: number): void {
    this.#heardMs = performance.now();
    if (epoch < this.#epoch) return;
    this.#rules = rules;
    this.#epoch = epoch;
  }

  /** Returns the rules, and first asks the cluster if no node has reported any recently. */
  async read(): Promise<readonly CacheRuleView[]> {
    if (performance.now() - this.#heardMs >= POLL_INTERVAL_MS) {
      this.offer(await fetchCacheRules(this.#context), this.#epoch);
    }
    return this.#rules;
  }
}
