// Mutants of individual Redis commands.

import { killedBy, type Mutant } from "../types.ts";

const scoresAndTrims = killedBy("test/redis/scores_and_trims_test.ts");
const functions = killedBy("test/redis/functions_test.ts");

export const REDIS_COMMAND_MUTANTS: readonly Mutant[] = [
  {
    name: "large-score-is-padded-with-zeros",
    breaks: "an integer score is returned with the digits that were stored",
    recipe: scoresAndTrims("digits"),
    file: "src/redis/commands/collections/scores.ts",
    target: "return String(BigInt(score));",
    replacement: "return String(score);",
  },
  {
    name: "approximate-trim-ignores-sizes",
    breaks: "a capped stream keeps few large entries beyond its threshold",
    recipe: scoresAndTrims("approximate"),
    file: "src/redis_data/stream.ts",
    target: "Math.min(trimming.pieceLength, fitting)",
    replacement: "Math.min(trimming.pieceLength, fitting + 100)",
  },
  {
    name: "tokens-share-one-set-of-libraries",
    breaks: "a token with prefixes cannot change the code that other tokens run",
    recipe: functions("prefixes"),
    file: "src/redis/library_store.ts",
    target: "allowsKey(principal, LIBRARIES_KEY)) return",
    replacement: "allowsKey(principal, LIBRARIES_KEY) || principal.name) return",
  },
  {
    name: "cached-libraries-outlive-their-revision",
    breaks: "a call runs the code that was loaded before it",
    recipe: functions("notices"),
    file: "src/redis/library_store.ts",
    target: "cached?.revision === record.revision",
    replacement: "cached !== undefined",
  },
  {
    name: "newer-command-runs-below-its-level",
    breaks: "no node is sent a command that it does not have",
    recipe: killedBy("test/redis/newer_forms_test.ts")("lacks"),
    file: "src/redis/pipeline/pipeline.ts",
    target: "checkLevel(command.level, this.#context.service);",
    replacement: "checkLevel(undefined, this.#context.service);",
  },
];
