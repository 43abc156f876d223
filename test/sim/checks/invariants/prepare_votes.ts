// Checks the rule of two-phase commit: no part of a transaction commits before every participant has
// prepared its own. A client would notice a violation only if the missing part never arrived.

import { formatAttempt, type PrepareCommand } from "../../../../src/store/mod.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

export function recordVote({ prepareVotes, replica }: Watched, { attempt }: PrepareCommand): void {
  prepareVotes.getOrInsert(formatAttempt(attempt), new Set()).add(replica.group);
}

/** Checks a part that `watched` has just committed. */
export function checkUnanimous(watched: Watched, { attempt, participants }: PrepareCommand): void {
  const voters = watched.prepareVotes.get(formatAttempt(attempt));
  const missing = participants.filter((partition) => !voters?.has(partition));
  if (missing.length === 0) return;
  const message = `${describeReplica(watched)} committed ${formatAttempt(attempt)}, ` +
    `which the partitions ${missing} have not prepared`;
  watched.report(new Violation("a commit needs every vote", message));
}
