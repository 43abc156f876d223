// Mutants of the outbox that the chaos runner's workload `tills` must find in real processes.

import { killedBy, type Mutant } from "../types.ts";

export const TILL_MUTANTS: readonly Mutant[] = [
  {
    name: "outbox-repeats-an-unanswered-batch",
    breaks: "an entry is applied once, although home's response is lost",
    file: "src/edge/outbox/reconciler.ts",
    target: "if (!isNew && through === done) return cursor!;",
    replacement: "if (!isNew) return cursor!;",
    recipe: killedBy("test/chaos/e2e/edge_long_test.ts")("cuts"),
  },
];
