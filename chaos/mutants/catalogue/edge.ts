// Mutants of the edge proxy's copy and outbox, which the random seeds of the theme `edge` must find.

import { killedBy, type Mutant } from "../types.ts";

const bySeeds = killedBy("test/sim/themes/edge/seeds_long_test.ts")("guarantees");
const byTills = killedBy("test/sim/themes/edge/tills_long_test.ts")("tills");

export const EDGE_MUTANTS: readonly Mutant[] = [
  {
    name: "edge-copy-not-synced",
    breaks: "a power cut takes back nothing that a proxy has served",
    file: "src/edge/copy/journal.ts",
    target: "await file.sync();",
    replacement: "if (path !== this.#path) await file.sync();",
    recipe: bySeeds,
  },
  {
    name: "edge-file-forgets-removals",
    breaks: "a restarted proxy shows a committed state",
    file: "src/edge/copy/journal.ts",
    target: "of updates) contents.set(key, record);",
    replacement: "of updates) if (record) contents.set(key, record);",
    recipe: bySeeds,
  },
  {
    name: "edge-serves-a-copy-too-old",
    breaks: "a proxy meets maxStaleness",
    file: "src/edge/copy/copy.ts",
    target: "return isReached && ageMs <= maxStalenessMs;",
    replacement: "return isReached && ageMs / 4 <= maxStalenessMs;",
    recipe: bySeeds,
  },
  {
    name: "edge-load-not-confirmed",
    breaks: "a load is published only after a poll that follows its last page",
    file: "src/edge/home/draft.ts",
    target: "this.contents.confirmed.clear();",
    replacement: "",
    recipe: bySeeds,
  },
  {
    name: "outbox-entry-not-synced",
    breaks: "an acknowledged entry survives a power cut",
    file: "src/edge/outbox/line_file.ts",
    target: "await file.sync();\n    if (!this.#isLinked)",
    replacement: "if (!this.#isLinked)",
    recipe: byTills,
  },
  {
    name: "outbox-cursor-not-compared",
    breaks: "an entry is applied once",
    file: "src/edge/outbox/courier.ts",
    target: "if: [{ key, value }, ...members",
    replacement: "if: [...members",
    recipe: byTills,
  },
  {
    name: "outbox-skips-after-a-restore",
    breaks: "a restored cluster gets its lost entries again",
    file: "src/edge/outbox/reconciler.ts",
    target: 'problem === "restored" ? "resend"',
    replacement: 'problem === "restored" ? "skip"',
    recipe: byTills,
  },
];
