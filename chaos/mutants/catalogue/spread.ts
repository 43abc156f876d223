// Mutants of cross-partition operations: two-phase commit, validated reads and consistent cuts.

import type { Mutant } from "../types.ts";

const VOTES = "deno test -A test/store/transactions_test.ts";
const BINDING = "deno test -A test/store/binding_votes_test.ts";
const BALLOT = "deno test -A test/node/ballot_test.ts";
const COORDINATOR = "deno test -A test/node/coordinator_test.ts";
const LOOKS = "deno test -A test/node/two_looks_test.ts";
const MOMENTS = "deno test -A test/node/moment_test.ts";
const KEPT = "deno test -A test/node/kept_moments_test.ts";
const PARTITION = "deno test -A test/node/data_partition_test.ts";
const STANDSTILL = "deno test -A test/node/standstill_test.ts";

export const SPREAD_MUTANTS: readonly Mutant[] = [
  {
    name: "one-look-at-several-partitions",
    breaks: "a read shows one moment",
    recipe: LOOKS,
    file: "src/node/routing/two_looks.ts",
    target: "if (views.length < 2) return snapshotOf(views, keys.length);",
    replacement: "if (views.length > 0) return snapshotOf(views, keys.length);",
  },
  {
    name: "key-came-and-went-unseen",
    breaks: "a read shows one moment",
    recipe: LOOKS,
    file: "src/store/store.ts",
    target: "if (revision === 0) missing.add(key);",
    replacement: "if (revision < 0) missing.add(key);",
  },
  {
    name: "second-look-blind-to-time",
    breaks: "a read shows one moment",
    seenIn: "a second look that goes by the history alone",
    recipe: LOOKS,
    file: "src/store/store.ts",
    target: "if ((this.get(key)?.revision ?? 0) !== revision) return false;",
    replacement: "if ((this.#records.get(key)?.revision ?? 0) !== revision) return false;",
  },
  {
    name: "promise-not-kept",
    breaks: "what was said not to be applied is not",
    recipe: VOTES,
    file: "src/store/spread/transactions.ts",
    target: "    this.promise(attempt);\n",
    replacement: "",
  },
  {
    name: "attempt-prepared-twice",
    breaks: "a transaction takes effect once",
    recipe: VOTES,
    file: "src/store/spread/transactions.ts",
    target: "if (this.#prepared.has(id) || this.#committed.has(id)) return",
    replacement: 'if (id === "") return',
  },
  {
    name: "failed-vote-forgotten",
    breaks: "a client that was told of a failed comparison is not proved wrong later",
    recipe: VOTES,
    file: "src/store/store.ts",
    target: "this.#dedupe.remember(idempotency, index, result, steadyMs, this.#level);",
    replacement:
      "if (index < 0) this.#dedupe.remember(idempotency, index, result, steadyMs, this.#level);",
  },
  {
    name: "locked-key-read",
    breaks: "a transaction is seen whole or not at all",
    recipe: VOTES,
    file: "src/store/store.ts",
    target: "if (locks.isWriting(key)) return true;",
    replacement: "if (locks.size < 0) return true;",
  },
  {
    name: "locked-key-reaped",
    breaks: "a commit rests on what its votes have seen",
    recipe: VOTES,
    file: "src/store/store.ts",
    target: ".filter((key) => !locks.has(key))",
    replacement: ".filter(() => locks.size >= 0)",
  },
  {
    name: "settled-at-another-time",
    breaks: "a commit does what its votes have tried out",
    recipe: VOTES,
    file: "src/store/store.ts",
    target: "    this.#timeMs = timeMs;\n    this.#level = level;",
    replacement: "    this.#timeMs = Math.max(timeMs, now.timeMs);\n    this.#level = level;",
  },
  {
    name: "commit-compares-again",
    breaks: "a transaction is done whole or not at all",
    seenIn: "a watch history that is shortened between a vote and its commit",
    recipe: BINDING,
    file: "src/store/store.ts",
    target: "const binds = isBinding(entry);\n    const now =",
    replacement: "const binds = entry.length < 0;\n    const now =",
  },
  {
    name: "history-compared-in-old-prepare",
    breaks: "a transaction is done whole or not at all",
    recipe: BALLOT,
    file: "src/node/hosting/ballot.ts",
    target: "if (unprotected.length === 0) return",
    replacement: "if (unprotected.length >= 0) return",
  },
  {
    name: "retry-fails-beside-its-first-attempt",
    breaks: "a client that was told of a failed comparison is not proved wrong later",
    recipe: BINDING,
    file: "src/store/store.ts",
    target: "if (shared.length > 0) return",
    replacement: "if (shared.length < 0) return",
  },
  {
    name: "own-veto-ignored",
    breaks: "a transaction is done whole or not at all",
    recipe: COORDINATOR,
    file: "src/node/routing/finisher.ts",
    target: "const commits = decided ?? await",
    replacement: "const commits = decided || await",
  },
  {
    name: "veto-taken-for-a-yes",
    breaks: "a transaction is done whole or not at all",
    recipe: COORDINATOR,
    file: "src/store/spread/transactions.ts",
    target: 'prepared.veto === undefined ? "prepared" : "never"',
    replacement: '"prepared"',
  },
  {
    name: "silence-taken-for-a-refusal",
    breaks: "a transaction is done whole or not at all",
    recipe: COORDINATOR,
    file: "src/node/routing/finisher.ts",
    target: 'return fates.every((fate) => fate?.kind === "prepared") ? true : undefined;',
    replacement: 'return fates.every((fate) => fate?.kind === "prepared");',
  },
  {
    name: "commit-forgotten-early",
    breaks: "a transaction is done whole or not at all",
    recipe: COORDINATOR,
    file: "src/node/routing/finisher.ts",
    target: "if (!commits || settled.includes(undefined)) return;",
    replacement: "if (!commits || settled.length === 0) return;",
  },
  {
    name: "acknowledged-by-votes",
    breaks: "what is acknowledged shows everywhere",
    recipe: COORDINATOR,
    file: "src/node/routing/coordinator.ts",
    target: "const leftMs = Math.max(0, deadlineMs - clock.monotonicMs());",
    replacement: "const leftMs = Math.min(0, deadlineMs - clock.monotonicMs());",
  },
  {
    name: "nothing-to-settle-without-an-entry",
    breaks: "a transaction is done whole or not at all",
    seenIn: "a leader that others have replaced, and does not know it",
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
    breaks: "what a client sent together keeps its order",
    recipe: PARTITION,
    file: "src/node/hosting/lock_gate.ts",
    target: "return appliedTerm === term ||",
    replacement: "return appliedTerm <= term ||",
  },
  {
    name: "no-room-to-settle",
    breaks: "nobody waits for ever",
    recipe: PARTITION,
    file: "src/node/hosting/data_partition.ts",
    target: "return isSettling(envelope) ? undefined",
    replacement: "return envelope.length === 0 ? undefined",
  },
  {
    name: "asleep-with-locked-keys",
    breaks: "nobody waits for ever",
    recipe: PARTITION,
    file: "src/node/hosting/data_partition.ts",
    target: "this.#store.transactions.preparedCount === 0 &&",
    replacement: "this.#store.transactions.preparedCount >= 0 &&",
  },
  {
    name: "whole-allowance-for-each-part",
    breaks: "a transaction's work and answer are bounded",
    recipe: COORDINATOR,
    file: "src/node/routing/txn_parts.ts",
    target: "Math.ceil(share * whole.workSizeBytesMax)",
    replacement: "whole.workSizeBytesMax",
  },
  {
    name: "younger-one-waits-for-the-older",
    breaks: "no two transactions wait for each other, and none loses for ever",
    recipe: BALLOT,
    file: "src/node/hosting/ballot.ts",
    target: "(this.#holders.get(key) ?? -Infinity) >= bornMs",
    replacement: "(this.#holders.get(key) ?? -Infinity) <= bornMs",
  },
  {
    name: "second-look-through-a-lock",
    breaks: "a read shows one moment",
    recipe: VOTES,
    file: "src/store/store.ts",
    target: "      if (this.isLockedForReading(key)) return false;\n",
    replacement: "",
  },
  {
    name: "moment-of-one-look",
    breaks: "a restored backup shows one moment",
    recipe: MOMENTS,
    file: "src/node/routing/moment.ts",
    target: " || !second[i].isStill",
    replacement: "",
  },
  {
    name: "moment-of-a-lost-answer",
    breaks: "an export shows one moment",
    recipe: KEPT,
    file: "src/node/hosting/kept_moments.ts",
    target: "!kept?.isProven",
    replacement: "kept === undefined",
  },
  {
    name: "moment-amid-a-transaction",
    breaks: "a restored backup shows one moment",
    recipe: STANDSTILL,
    file: "src/node/hosting/standstill.ts",
    target: "store.transactions.preparedCount === 0",
    replacement: "store.transactions.preparedCount >= 0",
  },
];
