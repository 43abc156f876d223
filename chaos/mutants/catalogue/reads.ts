// Mutants of linearizable reads (ReadIndex).

import { killedBy, type Mutant } from "../types.ts";

const BREAKS = "a read sees every write committed before it started";

export const READ_MUTANTS: readonly Mutant[] = [
  {
    name: "leader-local-reads",
    breaks: BREAKS,
    seenIn: "Jepsen, etcd and Consul, 2014; Jepsen, MongoDB stale reads, 2015",
    file: "src/node/serving/linearizable_reader.ts",
    target: "    const onOutcome = (outcome: ReadOutcome) => {",
    replacement:
      "    if (this.#replica.isLeader && this.#replica.serving) return done(response());\n    const onOutcome = (outcome: ReadOutcome) => {",
  },
  {
    name: "read-index-without-quorum",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4, step 3",
    theme: "stale-leader",
    file: "src/raft/read_only.ts",
    target: 'if (raft.config.readOnly === "lease-based") {',
    replacement: "if (raft.term > 0) {",
  },
  {
    name: "read-index-before-first-commit-of-term",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4, step 1",
    file: "src/raft/read_only.ts",
    target: "  if (!committedInTerm(raft)) {\n    raft.reads.postponed",
    replacement: "  if (raft.term < 0) {\n    raft.reads.postponed",
  },
  {
    name: "transferee-reads-before-its-first-commit",
    breaks: BREAKS,
    seenIn: "Raft dissertation §3.10 and §6.4: a transferee has the log, but not the commit index",
    recipe: "deno task chaos --workload register --nemesis transfer+lag --time-limit 15s",
    file: "src/raft/read_only.ts",
    target: "    raft.reads.postponed.push({ from, context });\n",
    replacement: `    if (raft.isTransferee) respond(raft, from, raft.log.committed, context);
    else raft.reads.postponed.push({ from, context });
`,
    // Followers learn the commit index only with the next entry or heartbeat, as in plain Raft.
    also: {
      file: "src/raft/replication.ts",
      target: `  if (maybeCommit(raft)) {
    bcastAppend(raft);
  } else if (progress.id !== raft.id && progress.canBumpCommit(raft.log.committed)) {
    maybeSendAppend(raft, progress, true);
  }
`,
      replacement: "  maybeCommit(raft);\n",
    },
  },
  {
    name: "read-index-answer-matched-to-a-retried-request",
    breaks: BREAKS,
    seenIn: "etcd's server: a ReadIndex response is valid only for its own request ID",
    theme: "slow-handover",
    file: "src/replica/reads.ts",
    target: "const context = this.#nextContext++;",
    replacement:
      "const context = this.#isLate(nowMs) ? this.#rounds.at(-1)!.context : this.#nextContext++;",
  },
  {
    name: "read-served-below-its-index",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4, step 4",
    recipe: killedBy("test/replica/reads_test.ts")("reached"),
    file: "src/replica/reads.ts",
    target: 'if (index <= appliedIndex) finishAll(reads, "ready");',
    replacement: 'if (index <= appliedIndex + 4) finishAll(reads, "ready");',
  },
  {
    name: "read-joins-a-round-already-sent",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4: a heartbeat round covers only reads that preceded it",
    theme: "slow-handover",
    file: "src/replica/reads.ts",
    target: "else this.#queue.push({ deadlineMs, done });",
    replacement: "else (this.#rounds.at(-1)?.reads ?? this.#queue).push({ deadlineMs, done });",
  },
  {
    name: "read-vote-of-any-term",
    breaks: "a forwarded read's vote counts only in the term in which it was cast",
    theme: "forwarded-reads",
    file: "src/raft/read_only.ts",
    target: "if (raft.role !== Role.Leader || vote.term !== raft.term) return undefined;",
    replacement: "if (raft.role !== Role.Leader) return undefined;",
  },
  {
    name: "read-vote-without-quorum",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4, step 3",
    theme: "forwarded-reads",
    file: "src/raft/read_only.ts",
    target: "  if (!raft.tracker.isQuorumOfTwo(raft.id, vote.from)) return undefined;\n",
    replacement: "",
  },
  {
    name: "read-vote-before-first-commit-of-term",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4, step 1",
    theme: "forwarded-reads",
    file: "src/raft/read_only.ts",
    target: "return committedInTerm(raft) ? raft.log.committed : undefined;",
    replacement: "return raft.log.committed;",
  },
  {
    name: "lease-by-wall-clock",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4.1: leases need bounded clocks",
    file: "src/replica/replica.ts",
    target:
      "  read(deadlineMs: number, done: (outcome: ReadOutcome) => void): void {\n    if (this.#stopped)",
    replacement:
      '  #leaseEndMs = 0;\n  read(deadlineMs: number, reader: (outcome: ReadOutcome) => void): void {\n    const { clock } = this.#options;\n    if (this.isLeader && clock.wallMs() < this.#leaseEndMs) return reader("ready");\n    const done = (outcome: ReadOutcome) => {\n      if (outcome === "ready") this.#leaseEndMs = clock.wallMs() + 1000;\n      reader(outcome);\n    };\n    if (this.#stopped)',
  },
];
