// Mutants of cross-partition operations: two-phase commit, validated reads and consistent cuts.

import type { Mutant } from "../types.ts";

const VOTES = "deno test -A test/store/participant_test.ts";
const BINDING = "deno test -A test/store/binding_votes_test.ts";
const BALLOT = "deno test -A test/node/txn_participant_test.ts";
const COORDINATOR = "deno test -A test/node/txn_coordinator_test.ts";
const LOOKS = "deno test -A test/node/optimistic_read_test.ts";
const MOMENTS = "deno test -A test/node/consistent_cut_test.ts";
const KEPT = "deno test -A test/node/pinned_views_test.ts";
const PARTITION = "deno test -A test/node/data_partition_test.ts";
const STANDSTILL = "deno test -A test/node/write_barrier_test.ts";

export const SPREAD_MUTANTS: readonly Mutant[] = [
  {
    name: "one-look-at-several-partitions",
    breaks: "a multi-partition read is a consistent cut",
    recipe: LOOKS,
    file: "src/node/routing/optimistic_read.ts",
    target: "if (views.length < 2) return snapshotOf(views, keys.length);",
    replacement: "if (views.length > 0) return snapshotOf(views, keys.length);",
  },
  {
    name: "key-came-and-went-unseen",
    breaks: "a multi-partition read is a consistent cut",
    recipe: LOOKS,
    file: "src/store/reads.ts",
    target: "if (revision === 0) missing.add(key);",
    replacement: "if (revision < 0) missing.add(key);",
  },
  {
    name: "second-look-blind-to-time",
    breaks: "a multi-partition read is a consistent cut",
    seenIn: "validation that checks the history but not expiry",
    recipe: LOOKS,
    file: "src/store/reads.ts",
    target: "if ((getRecord(state, key)?.revision ?? 0) !== revision) return false;",
    replacement: "if ((state.records.get(key)?.revision ?? 0) !== revision) return false;",
  },
  {
    name: "promise-not-kept",
    breaks: "a transaction reported as not applied is never applied",
    recipe: VOTES,
    file: "src/store/txn/participant_state.ts",
    target: "    this.promise(attempt);\n",
    replacement: "",
  },
  {
    name: "attempt-prepared-twice",
    breaks: "a transaction takes effect once",
    recipe: VOTES,
    file: "src/store/txn/participant_state.ts",
    target: "if (this.#prepared.has(id) || this.#committed.has(id)) return",
    replacement: 'if (id === "") return',
  },
  {
    name: "failed-vote-forgotten",
    breaks: "a transaction reported as failing its comparison never commits later",
    recipe: VOTES,
    file: "src/store/txn/participant.ts",
    target: "state.dedupe.remember(idempotency, index, result, steadyMs, state.level);",
    replacement:
      "if (index < 0) state.dedupe.remember(idempotency, index, result, steadyMs, state.level);",
  },
  {
    name: "locked-key-read",
    breaks: "transactions become visible atomically",
    recipe: VOTES,
    file: "src/store/txn/conflicts.ts",
    target: "if (locks.isWriting(key)) return true;",
    replacement: "if (locks.size < 0) return true;",
  },
  {
    name: "locked-key-reaped",
    breaks: "a commit applies to the state that was prepared",
    recipe: VOTES,
    file: "src/store/apply.ts",
    target: ".filter((key) => !locks.has(key))",
    replacement: ".filter(() => locks.size >= 0)",
  },
  {
    name: "settled-at-another-time",
    breaks: "a commit has the effects that were computed at prepare time",
    recipe: VOTES,
    file: "src/store/txn/participant.ts",
    target: "  state.timeMs = timeMs;\n  state.level = level;",
    replacement: "  state.timeMs = Math.max(timeMs, now.timeMs);\n  state.level = level;",
  },
  {
    name: "commit-compares-again",
    breaks: "transactions are atomic",
    seenIn: "a watch history that is trimmed between prepare and commit",
    recipe: BINDING,
    file: "src/store/txn/participant.ts",
    target: "const binds = isBinding(entry);\n  const now =",
    replacement: "const binds = entry.length < 0;\n  const now =",
  },
  {
    name: "history-compared-in-old-prepare",
    breaks: "transactions are atomic",
    recipe: BALLOT,
    file: "src/node/hosting/txn_participant.ts",
    target: "if (unprotected.length === 0) return",
    replacement: "if (unprotected.length >= 0) return",
  },
  {
    name: "retry-fails-beside-its-first-attempt",
    breaks: "a transaction reported as failing its comparison never commits later",
    recipe: BINDING,
    file: "src/store/txn/participant.ts",
    target: "if (shared.length > 0) return",
    replacement: "if (shared.length < 0) return",
  },
  {
    name: "own-veto-ignored",
    breaks: "transactions are atomic",
    recipe: COORDINATOR,
    file: "src/node/routing/txn_recovery.ts",
    target: "const commits = decided ?? await",
    replacement: "const commits = decided || await",
  },
  {
    name: "veto-taken-for-a-yes",
    breaks: "transactions are atomic",
    recipe: COORDINATOR,
    file: "src/store/txn/participant_state.ts",
    target: 'prepared.veto === undefined ? "prepared" : "never"',
    replacement: '"prepared"',
  },
  {
    name: "silence-taken-for-a-refusal",
    breaks: "transactions are atomic",
    recipe: COORDINATOR,
    file: "src/node/routing/txn_recovery.ts",
    target: 'return fates.every((fate) => fate?.kind === "prepared") ? true : undefined;',
    replacement: 'return fates.every((fate) => fate?.kind === "prepared");',
  },
  {
    name: "commit-forgotten-early",
    breaks: "transactions are atomic",
    recipe: COORDINATOR,
    file: "src/node/routing/txn_recovery.ts",
    target: "if (!commits || settled.includes(undefined)) return;",
    replacement: "if (!commits || settled.length === 0) return;",
  },
  {
    name: "acknowledged-by-votes",
    breaks: "an acknowledged transaction is visible on all its partitions",
    recipe: COORDINATOR,
    file: "src/node/routing/txn_coordinator.ts",
    target: "const leftMs = Math.max(0, deadlineMs - clock.monotonicMs());",
    replacement: "const leftMs = Math.min(0, deadlineMs - clock.monotonicMs());",
  },
  {
    name: "nothing-to-settle-without-an-entry",
    breaks: "transactions are atomic",
    seenIn: "a deposed leader that does not know it",
    recipe: PARTITION,
    file: "src/node/hosting/data_partition.ts",
    target:
      "    if (isPrepare(envelope)) return this.#ballot.vote(envelope, deadlineMs, settle);\n",
    replacement:
      `    if (isPrepare(envelope)) return this.#ballot.vote(envelope, deadlineMs, settle);
    if (isSettling(envelope) && this.#store.transactions.preparedCount === 0) {
      const { appliedIndex } = this.#replica;
      return settle(this.#answerOf({ result: { kind: "settled" }, appliedIndex, replayed: false }));
    }
`,
  },
  {
    name: "new-leader-blind-to-locks",
    breaks: "pipelined requests keep their order",
    recipe: PARTITION,
    file: "src/node/hosting/txn_lock_gate.ts",
    target: "return appliedTerm === term ||",
    replacement: "return appliedTerm <= term ||",
  },
  {
    name: "no-room-to-settle",
    breaks: "locks are eventually released",
    recipe: PARTITION,
    file: "src/node/hosting/data_partition.ts",
    target: "return isSettling(envelope) ? undefined",
    replacement: "return envelope.length === 0 ? undefined",
  },
  {
    name: "asleep-with-locked-keys",
    breaks: "locks are eventually released",
    recipe: PARTITION,
    file: "src/node/hosting/data_partition.ts",
    target: "this.#store.transactions.preparedCount === 0 &&",
    replacement: "this.#store.transactions.preparedCount >= 0 &&",
  },
  {
    name: "whole-allowance-for-each-part",
    breaks: "a transaction's work and response size are bounded",
    recipe: COORDINATOR,
    file: "src/node/routing/txn_parts.ts",
    target: "Math.ceil(share * whole.workSizeBytesMax)",
    replacement: "whole.workSizeBytesMax",
  },
  {
    name: "younger-one-waits-for-the-older",
    breaks: "transactions neither deadlock nor starve",
    recipe: BALLOT,
    file: "src/node/hosting/txn_participant.ts",
    target: "(this.#holders.get(key) ?? -Infinity) >= bornMs",
    replacement: "(this.#holders.get(key) ?? -Infinity) <= bornMs",
  },
  {
    name: "second-look-through-a-lock",
    breaks: "a multi-partition read is a consistent cut",
    recipe: VOTES,
    file: "src/store/reads.ts",
    target: "if (isLockedForReading(state, key)) return false;",
    replacement: "if (revision < 0 && isLockedForReading(state, key)) return false;",
  },
  {
    name: "moment-of-one-look",
    breaks: "a restored backup is a consistent cut",
    recipe: MOMENTS,
    file: "src/node/routing/consistent_cut.ts",
    target: " || !second[i].isStill",
    replacement: "",
  },
  {
    name: "moment-of-a-lost-answer",
    breaks: "an export is a consistent cut",
    recipe: KEPT,
    file: "src/node/hosting/pinned_views.ts",
    target: "!kept?.isProven",
    replacement: "kept === undefined",
  },
  {
    name: "moment-amid-a-transaction",
    breaks: "a restored backup is a consistent cut",
    recipe: STANDSTILL,
    file: "src/node/hosting/write_barrier.ts",
    target: "store.transactions.preparedCount === 0",
    replacement: "store.transactions.preparedCount >= 0",
  },
];
