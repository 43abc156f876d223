// Mutants of individual Redis commands.

import { killedBy, type Mutant } from "../types.ts";

const scoresAndTrims = killedBy("test/redis/scores_and_trims_test.ts");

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
];
