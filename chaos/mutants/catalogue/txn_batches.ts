// Mutants of lock queues and batched two-phase commit.

import type { Mutant } from "../types.ts";

const VOTES = {
  recipe: "deno test -A --no-check test/store/batch_votes_test.ts",
  file: "src/store/txn/batch.ts",
};
const QUEUE = {
  recipe: "deno test -A --no-check test/node/serving/txn_lock_queue_test.ts",
  file: "src/node/serving/txn_lock_queue.ts",
};
const BATCHES = {
  recipe: "deno test -A --no-check test/node/txn/txn_batches_test.ts",
  file: "src/node/txn/txn_batches.ts",
};

export const TXN_BATCH_MUTANTS: readonly Mutant[] = [
  {
    ...BATCHES,
    name: "member-misses-phantom",
    breaks: "transactions are serializable",
    file: "src/store/txn/batch.ts",
    target: "return ranges.length > 0 &&",
    replacement: "return ranges.length < 0 &&",
  },
  {
    ...VOTES,
    name: "refused-member-is-applied",
    breaks: "transactions are atomic",
    target: 'if (member.refusal === "passes") return',
    replacement: 'if (member.refusal === "passes" && i < 0) return',
  },
  {
    ...BATCHES,
    name: "refusals-run-alone",
    breaks: "refusals share commits",
    file: "src/store/txn/batch.ts",
    target: '? "failed" : "alone";',
    replacement: '? "alone" : "alone";',
  },
  {
    ...BATCHES,
    name: "batch-order-differs-by-partition",
    breaks: "transactions are serializable",
    target: ".map(([partition, parts]) => ({ partition, parts }))",
    replacement:
      ".map(([partition, parts]) => ({ partition, parts: partition % 2 ? parts.reverse() : parts }))",
  },
  {
    ...VOTES,
    name: "batch-prepared-despite-objection",
    breaks: "transactions are atomic",
    file: "src/store/txn/participant.ts",
    target: 'verdicts.some((verdict) => verdict !== "accepted")',
    replacement: 'verdicts.every((verdict) => verdict !== "accepted")',
  },
  {
    ...BATCHES,
    name: "batch-aborted-on-lost-vote",
    breaks: "transactions are atomic",
    file: "src/node/txn/votes.ts",
    target: 'kind !== "yes" && kind !== "unknown";',
    replacement: 'kind !== "yes";',
  },
  {
    ...BATCHES,
    name: "member-in-flight-reported-unapplied",
    breaks: "a transaction reported as not applied is never applied",
    target: "member.isInFlight ? IN_FLIGHT : CONTENDED",
    replacement: "member.isDone ? IN_FLIGHT : CONTENDED",
  },
  {
    ...VOTES,
    name: "members-share-a-revision",
    breaks: "a revision identifies one version of a key",
    target: "    if (i > 0) {",
    replacement: "    if (i < 0) {",
  },
  {
    ...BATCHES,
    name: "member-gets-foreign-results",
    breaks: "a client sees only its own results",
    target: "result.results.slice(at, at += part.then.length)",
    replacement: "result.results.slice(0, at += part.then.length)",
  },
  {
    ...VOTES,
    name: "trial-ignores-earlier-members",
    breaks: "a commit has the effects that were computed at prepare time",
    target: "this.#run({ ...txn, compares: [] }, this.#table)",
    replacement: "this.#run({ ...txn, compares: [] }, this.#table && state.records)",
  },
  {
    ...VOTES,
    name: "member-compares-earlier-write",
    breaks: "transactions are serializable",
    target: "if (txn.compares.some(({ key }) => this.#written.has(key))) return",
    replacement: "if (txn.compares.length < 0) return",
  },
  {
    ...VOTES,
    name: "false-member-forgotten",
    breaks: "a transaction reported as failing its comparison never commits later",
    target: "      if (idempotency !== undefined) {\n        state.idempotencyTable.cacheResult(",
    replacement:
      '      if (idempotency?.kind === "session") {\n        state.idempotencyTable.cacheResult(',
  },
  {
    ...BATCHES,
    name: "deferred-member-reported-false",
    breaks: "only a failure on the committed state is reported",
    target: 'if (verdict === "deferred") this.#defer(member, deferred);',
    replacement: 'if (verdict === "deferred") finish(member, toFalseComparison(member, vote));',
  },
  {
    ...VOTES,
    name: "request-twice-in-a-batch",
    breaks: "a transaction takes effect once",
    target: "      for (const name of names) this.#requests.add(name);\n",
    replacement: "",
  },
  {
    ...VOTES,
    name: "retry-beside-its-batch",
    breaks: "a transaction reported as failing its comparison never commits later",
    file: "src/store/txn/participant_state.ts",
    target: "envelope.command.members ?? [envelope]",
    replacement: "[envelope]",
  },
  {
    ...VOTES,
    name: "work-budget-for-each-member",
    breaks: "a transaction's work and response size are bounded",
    target: "this.#workBytes += outcome.usage.workSizeBytes;",
    replacement: "this.#workBytes += 0;",
  },
  {
    ...BATCHES,
    name: "waiting-transaction-overtaken",
    recipe: "deno test -A --no-check test/node/txn/txn_combiner_test.ts",
    breaks: "transactions neither deadlock nor starve",
    file: "src/node/txn/txn_combiner.ts",
    target: " && !this.#requested.blocksAny(accesses);",
    replacement: ";",
  },
  {
    ...QUEUE,
    name: "prepare-waits-for-higher-ticket",
    breaks: "transactions neither deadlock nor starve",
    target: "compareTickets(holder, prepare) > 0",
    replacement: "compareTickets(holder, prepare) === 0",
  },
  {
    ...QUEUE,
    name: "prepares-before-plain-requests",
    breaks: "transactions do not starve reads and writes",
    target:
      "      for (const waiter of [...this.#plain.all]) this.#wakePlain(waiter);\n      this.#wakePrepares();",
    replacement:
      "      this.#wakePrepares();\n      for (const waiter of [...this.#plain.all]) this.#wakePlain(waiter);",
  },
  {
    ...QUEUE,
    name: "lagging-ticket-overtakes-a-write",
    breaks: "transactions do not starve reads and writes",
    target: "plain.ticket > prepare.ticket! &&",
    replacement: "plain.ticket < 0 &&",
  },
];
