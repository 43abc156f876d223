// Injects unknown outcomes, like FoundationDB's BUGGIFY. A replica may report any applied proposal
// as unknown, but crashes cause that only for the few requests in flight. This fault exercises the
// retry and replay paths continuously.

import type { Replica } from "../../../../src/replica/replica.ts";

const UNKNOWN = { kind: "unknown", reason: "injected: the outcome was lost" } as const;

export function loseOutcomes(replica: Replica, isLost: () => boolean): void {
  const propose = replica.propose.bind(replica);
  replica.propose = (data, deadlineMs, done, shares) =>
    propose(data, deadlineMs, (outcome) => {
      done(outcome.kind === "applied" && isLost() ? UNKNOWN : outcome);
    }, shares);
}
