// Implements `cache`, which lists, sets and removes the rules that allow the eviction of keys.

import { shellQuote } from "../../base/shell_quote.ts";
import { Argument, type Command } from "commander";
import { CACHE_POLICIES, type CachePolicy } from "../../base/cache_rules.ts";
import { findCachePrefixDoubt } from "../../base/slips.ts";
import { describeCacheRule, fetchCacheRules } from "../cache_rules.ts";
import type { Context, Run } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { formatCount } from "../format.ts";

interface CacheOptions {
  readonly redisOnly?: boolean;
}

export function addCacheCommand(program: Command, run: Run): void {
  program.command("cache")
    .argument("[prefix]", "key prefix; redis-select-N/ for Redis database N")
    .addArgument(
      new Argument("[policy]", "allkeys-lru if omitted").choices([...CACHE_POLICIES, "remove"]),
    )
    .option("--redis-only", "evict only values that Redis clients wrote")
    .summary("list the cache rules, or allow the eviction of a prefix's keys")
    .description(
      "Lets the least recently used keys of a prefix be evicted when memory is short. The longest declared prefix of a key decides. `kv cache list` lists the rules.",
    )
    .addHelpText(
      "after",
      `
The policy is required if the prefix is empty, looks like a pattern or reads as a subcommand.
Removing a rule that does not exist gives exit code 3.

  kv cache list
  kv cache page:
  kv cache page:home noeviction
  kv cache page: remove`,
    )
    .action(run(cache));
}

async function cache(
  context: Context,
  [prefix = "list", word]: (string | undefined)[],
  options: CacheOptions,
): Promise<void> {
  if (context.options.key64) throw usage("The prefix of a cache rule is text: leave out --key64");
  if (word === undefined && (prefix === "list" || prefix === "ls")) return await list(context);
  if (word === "remove") return await remove(context, prefix);
  const doubt = word === undefined ? findCachePrefixDoubt(prefix) : undefined;
  if (doubt !== undefined) {
    const quoted = JSON.stringify(prefix);
    throw usage(
      `Cannot make ${quoted} a cache: ${doubt}. The usage is kv cache PREFIX [POLICY]. To evict ` +
        `the keys that start with ${quoted}, name the policy: kv cache ${
          shellQuote(prefix)
        } allkeys-lru`,
    );
  }
  await set(context, prefix, (word ?? "allkeys-lru") as CachePolicy, options);
}

async function list(context: Context): Promise<void> {
  const rules = await fetchCacheRules(context);
  for (const rule of rules) context.printResult(rule, describeCacheRule(rule));
  if (rules.length === 0) context.note("There is no cache rule, so no key is evicted");
}

async function set(
  context: Context,
  prefix: string,
  policy: CachePolicy,
  { redisOnly }: CacheOptions,
): Promise<void> {
  const kv = await context.kv();
  await kv.admin.setCache(prefix, policy, { redisOnly });
  // The rule stands even if the token may not read the keys, or a partition is unavailable.
  const keys = await kv.count({ prefix }).catch(() => undefined);
  const covered = keys === undefined
    ? ""
    : `; the prefix covers ${formatCount(keys)} ${keys === 1 ? "key" : "keys"}`;
  context.printResult(
    { accepted: true, keys },
    `accepted: ${JSON.stringify(prefix)} has the policy ${policy}${covered}`,
  );
}

async function remove(context: Context, prefix: string): Promise<void> {
  const { admin } = await context.kv();
  const rules = await fetchCacheRules(context);
  // The request is sent even for an absent rule, to complete a removal whose outcome was unknown.
  await admin.setCache(prefix, null);
  const quoted = JSON.stringify(prefix);
  if (rules.some((rule) => rule.prefix === prefix)) {
    return context.printResult({ accepted: true }, `accepted: ${quoted} has no rule`);
  }
  const others = rules.map((rule) => `\n  ${describeCacheRule(rule)}`).join("");
  throw new Exit(
    EXIT.notFound,
    `There is no cache rule for ${quoted}${others && `. These rules stay in force:${others}`}`,
  );
}
