// Mutants of the Redis frontend.

import { killedBy, type Mutant } from "../types.ts";

const together = killedBy("test/redis/together_test.ts");

export const REDIS_MUTANTS: readonly Mutant[] = [
  {
    name: "group-tried-again-while-its-fate-is-unknown",
    breaks: "a command is carried out at most once",
    seenIn: "optimistic transactions that are repeated after any error",
    recipe: together("fate"),
    file: "src/redis/execution/read_then_write.ts",
    target: "      if (!outcome.ok) return { count: replies.length, failure: outcome };",
    replacement: `      if (!outcome.ok && outcome.outcome === "unknown") continue;
      if (!outcome.ok) return { count: replies.length, failure: outcome };`,
  },
  {
    name: "nothing-found-by-a-replaced-leader",
    breaks: "a read sees all that was committed before it began",
    seenIn: "Raft dissertation §6.4: reads that bypass the log",
    recipe: together("replaced"),
    file: "src/redis/execution/read_then_write.ts",
    target: "const answer = basis.isSure\n",
    replacement: "const answer = basis.timeMs >= 0\n",
  },
  {
    name: "members-that-left-are-found",
    breaks: "a member that was removed is none",
    seenIn: "indexes beside a structure that are cleaned later",
    recipe: "deno test -A --filter leaves test/redis/long_structures_test.ts",
    file: "src/redis/structures/long_collections.ts",
    target: "    return this.#isLeftover({ member, score }) ? undefined : score;",
    replacement: "    return score;",
  },
  {
    name: "kept-structure-of-another-revision",
    breaks: "a command sees what the key holds now",
    seenIn: "caches that are looked up by key alone",
    recipe: "deno test -A --filter another test/redis/structures_test.ts",
    file: "src/redis/structures/kept_structures.ts",
    target: "kept.revision === revision && kept.kind === kind",
    replacement: "kept.kind === kind",
  },
  {
    name: "absent-taken-for-untouched",
    breaks: "EXEC does nothing if a watched key has changed",
    seenIn: "compare-and-swap on values that come back (ABA)",
    recipe: "deno test -A test/redis/watch_test.ts",
    file: "src/store/store.ts",
    target: "      return this.get(key) === undefined && !this.#history.mayHavePut(key, revision);",
    replacement: "      return this.get(key) === undefined && revision >= 0;",
  },
];
