// Mutants of Raft elections: vote eligibility, vote durability and vote counting.

import type { Mutant } from "../types.ts";

export const ELECTION_MUTANTS: readonly Mutant[] = [
  {
    name: "vote-ignores-log-freshness",
    breaks: "leader completeness",
    seenIn: "Raft §5.4.1",
    file: "src/raft/election.ts",
    target: "if (canVote && raft.log.isUpToDate(message.index, message.logTerm)) {",
    replacement: "if (canVote) {",
  },
  {
    name: "vote-twice-in-a-term",
    breaks: "one leader per term",
    seenIn: "Raft §5.2",
    file: "src/raft/election.ts",
    target: "(raft.vote === NONE && raft.leader === NONE) ||",
    replacement: "raft.leader === NONE ||",
  },
  {
    name: "duplicate-vote-counted",
    breaks: "one leader per term",
    seenIn: "Raft §5.2; messages can be duplicated",
    theme: "late-elections",
    file: "src/raft/tracker.ts",
    target: "if (!this.#votes.has(id)) this.#votes.set(id, granted);",
    replacement: `let slot = id;
    for (const { id: other } of this.#members) {
      if (this.#votes.has(slot) && !this.#votes.has(other)) slot = other;
    }
    if (!this.#votes.has(slot)) this.#votes.set(slot, granted);`,
  },
  {
    name: "pre-vote-counted-as-vote",
    breaks: "one leader per term",
    seenIn: "Raft dissertation §9.6: a pre-vote is not binding",
    file: "src/raft/election.ts",
    target: "if (raft.role === Role.PreCandidate) countVote(raft, message);",
    replacement: "countVote(raft, message);",
  },
  {
    name: "vote-not-persisted",
    breaks: "one vote per term, even across restarts",
    seenIn: "Raft figure 2, persistent state",
    file: "src/node/hosting/recovered_replica.ts",
    target: "hardState: { ...hardState, commit: Math.max(hardState.commit, effective) },",
    replacement:
      "hardState: { ...hardState, vote: 0, commit: Math.max(hardState.commit, effective) },",
  },
  {
    name: "term-and-vote-written-apart",
    breaks: "one vote per term, even across restarts",
    seenIn: "Raft figure 2: both are persisted before responding",
    file: "src/replica/replica.ts",
    target: "return this.#options.log.append({ hardState, entries, snapshot: null }, deliver);",
    replacement: `const { log } = this.#options;
      const term = hardState === null ? null : { ...hardState, vote: NONE };
      return log.append({ hardState: term, entries, snapshot: null }, () => {
        deliver();
        if (hardState !== null) log.append({ hardState, entries: [], snapshot: null }, () => {});
      });`,
  },
  {
    name: "term-lost-at-restart",
    breaks: "the durable term never decreases",
    seenIn: "Raft figure 2, persistent state",
    file: "src/node/hosting/recovered_replica.ts",
    target: "  const { hardState, configuration, lastIndex } = group;",
    replacement: `  const { configuration, lastIndex } = group;
  const hardState = { ...group.hardState, term: group.lastTerm, vote: 0 };`,
  },
  {
    name: "answer-overtakes-the-log",
    breaks: "acknowledged writes survive power loss",
    seenIn: "etcd-raft: log order against vote order under asynchronous storage writes",
    theme: "late-elections",
    file: "src/replica/replica.ts",
    target: "return this.#options.log.afterPending(deliver);",
    replacement: "return deliver();",
  },
  {
    name: "leads-before-its-own-vote-is-durable",
    breaks: "one leader per term",
    seenIn: "etcd-raft: a candidate receives its own vote as a message",
    theme: "late-elections",
    file: "src/raft/election.ts",
    target: "} else if (raft.tracker.hasVoted(raft.id)) {",
    replacement: "} else {",
  },
  {
    name: "damaged-replica-that-votes",
    breaks: "acknowledged writes survive",
    seenIn: "Alagappan et al., Protocol-Aware Recovery for Consensus-Based Storage, FAST '18",
    file: "src/node/hosting/replica_factory.ts",
    target: "if (damage !== null) {",
    replacement: "if (damage !== null && partition < 0) {",
  },
];
