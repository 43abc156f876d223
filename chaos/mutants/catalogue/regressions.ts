// Mutants that put back bugs which the simulator has found.

import { killedBy, type Mutant } from "../types.ts";

const transfer = killedBy("test/snapshot/transfer_test.ts");

export const REGRESSION_MUTANTS: readonly Mutant[] = [
  {
    name: "snapshot-offered-once",
    breaks: "a snapshot transfer survives a lost offer",
    recipe: transfer("unanswered"),
    file: "src/snapshot/sender.ts",
    target: "const OFFER_INTERVAL_MS = 1000;",
    replacement: "const OFFER_INTERVAL_MS = Infinity;",
  },
  {
    name: "replaced-transfer-not-rejected",
    breaks: "the sender of a replaced transfer does not wait for its timeout",
    recipe: transfer("supersedes"),
    file: "src/snapshot/receiver.ts",
    target: "earlier.from !== from || earlier.offer.transfer !== transfer",
    replacement: "earlier.from !== from && earlier.offer.transfer !== transfer",
  },
];
