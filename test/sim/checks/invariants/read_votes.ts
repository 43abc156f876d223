// Checks reads that are confirmed by a vote instead of a ReadIndex round (invariant:
// forwarded-read-is-a-vote). A stale result needs a deposed leader, a new commit and a read of the
// same key within one election timeout, so each premise of the rule is checked by itself.

import type { ReadVote } from "../../../../src/raft/mod.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

/** Intercepts the votes that the replica casts, and the reads that it serves with a vote. */
export function tapReadVotes(watched: Watched): void {
  const { replica, facts } = watched;
  const { core } = replica;
  const report = (invariant: string, detail: string) =>
    watched.report(new Violation(invariant, `${describeReplica(watched)} ${detail}`));

  const cast = replica.castReadVote.bind(replica);
  replica.castReadVote = () => {
    const vote = cast();
    if (vote === undefined) return undefined;
    const term = Math.max(core.term, facts.promises.get(replica.id)?.term ?? 0);
    if (vote.term < term) {
      report(
        "a read vote states the current term",
        `voted in term ${vote.term} after term ${term}`,
      );
    }
    facts.readVotes.set(vote.from, (facts.readVotes.get(vote.from) ?? new Set()).add(vote.term));
    return vote;
  };

  // A read that takes a round instead is checked in `results.ts`.
  const findReadIndex = replica.findReadIndex.bind(replica);
  replica.findReadIndex = (vote) => {
    const index = findReadIndex(vote);
    if (index !== undefined) checkPremises(watched, vote, report);
    return index;
  };

  const readWithVote = replica.readWithVote.bind(replica);
  replica.readWithVote = (vote, deadlineMs, done) => {
    const { committed } = core;
    readWithVote(vote, deadlineMs, (outcome) => {
      if (outcome === "ready" && replica.appliedIndex < committed) {
        report(
          "a read sees what was committed before it",
          `read at index ${replica.appliedIndex}, but had committed ${committed}`,
        );
      }
      done(outcome);
    });
  };
}

function checkPremises(
  { replica: { core, id }, facts }: Watched,
  { from, term }: ReadVote,
  report: (invariant: string, detail: string) => void,
): void {
  if (term !== core.term || facts.readVotes.get(from)?.has(term) !== true) {
    report(
      "a read vote counts in its term only",
      `counted a vote of term ${term} from ${from} in term ${core.term}`,
    );
  }
  for (const voters of [core.configuration.incoming, core.configuration.outgoing]) {
    const count = voters.filter((voter) => voter === id || voter === from).length;
    if (voters.length === 0 || 2 * count > voters.length) continue;
    report("a read is confirmed by a quorum", `served a read with only ${from} of ${voters}`);
  }
  if (core.termAt(core.committed) !== core.term) {
    report("a read waits for the term's first commit", `served a read in term ${core.term}`);
  }
}
