// Recognizes arguments that were probably typed by mistake, for commands whose first argument is a
// free name and whose default action deletes data or grants access.

import { CACHE_POLICIES } from "./cache_rules.ts";

const SUBCOMMAND_WORDS: ReadonlySet<string> = new Set(
  ("add clear create del delete describe disable drop enable get help list ls new remove renew " +
    "revoke rm rotate set show").split(" "),
);
/** Further words that would be subcommands of `kv cache`, but are plausible names of tokens. */
const CACHE_WORDS: ReadonlySet<string> = new Set(
  ("all evict flush info inspect off on purge reset rule rules size stat stats status unset " +
    "update view").split(" "),
);

/** Returns whether a user who types `word` is likely to mean a subcommand instead of a name. */
export function readsAsSubcommand(word: string): boolean {
  return SUBCOMMAND_WORDS.has(word.toLowerCase());
}

/** Returns why `prefix` becomes a cache only with an explicit policy, if there is a reason. */
export function findCachePrefixDoubt(prefix: string): string | undefined {
  if (prefix.trim() === "") return "the prefix is empty";
  if (/[*?]|\[.+\]/.test(prefix)) return "a prefix is matched literally, not as a pattern";
  if (CACHE_POLICIES.some((policy) => policy === prefix)) return "it is a policy, not a prefix";
  const isWord = readsAsSubcommand(prefix) || CACHE_WORDS.has(prefix.toLowerCase());
  return isWord ? "it reads as a subcommand" : undefined;
}
