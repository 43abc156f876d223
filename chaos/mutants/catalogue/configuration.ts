// Mutants of Raft membership changes.
//
// There is no mutant for campaigning with a committed but unapplied change, because a full node
// cannot reach that state: entries are applied in the same turn that commits them, and a replica
// that is loading a snapshot does not tick. `campaigns-before-its-state-is-whole` removes that
// guard instead.

import { killedBy, type Mutant } from "../types.ts";

export const CONFIGURATION_MUTANTS: readonly Mutant[] = [
  {
    name: "configuration-used-on-append",
    breaks: "a configuration takes effect when it is applied",
    seenIn: "mixing etcd-raft's rule (on apply) with that of Raft §6 (on append)",
    file: "src/raft/node.ts",
    target: '    return rejection !== null && result.kind === "appended"',
    replacement:
      '    if (rejection === null && result.kind === "appended") {\n      applyConfChange(this.#raft, change, result.index);\n      this.#raft.snapshotConfIndex = result.index;\n    }\n    return rejection !== null && result.kind === "appended"',
  },
  {
    name: "pending-change-forgotten-at-election",
    breaks: "one membership change at a time",
    seenIn: "Ongaro, bug in single-server membership changes, raft-dev, 2015",
    theme: "moves-under-elections",
    file: "src/raft/raft.ts",
    target: "    this.pendingConfIndex = this.log.lastIndex();",
    replacement: "    this.pendingConfIndex = 0;",
  },
  {
    name: "second-change-proposed-before-the-first-is-applied",
    breaks: "one membership change at a time",
    seenIn: "Raft dissertation §4.1",
    theme: "moves-under-elections",
    recipe: killedBy("test/raft/membership_test.ts")("inherited"),
    file: "src/raft/membership.ts",
    target: "if (raft.pendingConfIndex > applied) {",
    replacement: "if (raft.pendingConfIndex > applied && applied < 0) {",
  },
  {
    name: "campaigns-before-its-state-is-whole",
    breaks: "a replica does not campaign until its state is loaded",
    seenIn: "a replica with a damaged snapshot may vote, but neither campaigns nor serves",
    theme: "late-snapshots",
    file: "src/replica/replica.ts",
    target: "    if (!this.serving && !this.isLeader) return;",
    replacement: "",
  },
  {
    name: "removed-member-disrupts",
    breaks: "followers of a live leader ignore campaigns",
    seenIn: "Raft §6; dissertation §4.2.3",
    file: "src/raft/raft.ts",
    target: "if (inLease && message.context !== CONTEXT_TRANSFER) return false;",
    replacement:
      "if (inLease && message.context !== CONTEXT_TRANSFER && message.term === 0) return false;",
  },
  {
    name: "no-pre-vote",
    breaks: "no campaign without a quorum's pre-votes",
    seenIn: "Raft dissertation §9.6",
    file: "src/replica/create_raw_node.ts",
    target: "    preVote: true,",
    replacement: "    preVote: false,",
  },
  {
    name: "joint-commit-by-the-new-majority-alone",
    breaks: "quorums of successive configurations overlap",
    seenIn: "Raft §6",
    theme: "moves-under-elections",
    file: "src/raft/tracker.ts",
    target: ": Math.min(incoming, this.#quorumMatch(this.#outgoing));",
    replacement: ": incoming;",
  },
  {
    name: "joint-vote-by-the-new-majority-alone",
    breaks: "quorums of successive configurations overlap",
    seenIn: "Raft §6",
    theme: "moves-under-elections",
    recipe: killedBy("test/raft/components_test.ts")("majorities"),
    file: "src/raft/quorum.ts",
    target: "if (incoming === outgoing) return incoming;",
    replacement: "if (incoming === outgoing || config.outgoing.length > 0) return incoming;",
  },
];
