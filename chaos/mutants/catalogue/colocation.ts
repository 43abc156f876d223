// Mutants of transactions at one leader, and of the leader placement that brings them there.

import type { Mutant } from "../types.ts";

const COLOCATION = {
  recipe: "deno test -A --no-check test/sim/scenarios/txn/colocation_long_test.ts",
  file: "src/node/txn/txn_colocation.ts",
};
const PLACEMENT = {
  recipe: "deno test -A --no-check test/sim/scenarios/cluster/leader_placement_long_test.ts",
  breaks: "the leader placement changes rarely",
};

export const COLOCATION_MUTANTS: readonly Mutant[] = [
  {
    ...COLOCATION,
    name: "forwarded-transaction-resent",
    breaks: "a transaction without an idempotency key is applied at most once",
    file: "src/node/routing/delegation.ts",
    target: "return isDeclined(response) ? undefined : response;",
    replacement: "return isDeclined(response) || !response?.ok ? undefined : response;",
  },
  {
    ...COLOCATION,
    name: "forwarded-transaction-loses-its-key",
    breaks: "a retry returns the first result",
    file: "src/node/routing/delegation.ts",
    target: "body = encodeTxnRequest(txn);",
    replacement: "body = encodeTxnRequest({ ...txn, idempotency: undefined });",
  },
  {
    ...COLOCATION,
    name: "reserved-member-joins-pool",
    breaks: "a reservation delays only the writers of its keys",
    target: "reservations.check(accesses) !== undefined",
    replacement: "reservations.check([]) !== undefined",
  },
  {
    ...COLOCATION,
    name: "preview-decides",
    breaks: "only a participant finds a comparison false",
    file: "src/node/txn/txn_batches.ts",
    target: "for (const member of members) this.#runAlone(member);",
    replacement: "for (const member of members) finish(member, CONTENDED);",
  },
  {
    ...COLOCATION,
    name: "false-member-aborts-pool",
    breaks: "false comparisons do not slow down other transactions",
    target: "return !store.holds(compare);",
    replacement: "return false;",
  },
  {
    ...COLOCATION,
    name: "stop-abandons-forwarded-transactions",
    breaks: "a rolling restart fails no request",
    file: "src/node/cluster/placement/leadership_drain.ts",
    target: " || isCoordinating();",
    replacement: ";",
  },
  {
    name: "batch-repeated-without-proof",
    breaks: "a transaction without an idempotency key is applied at most once",
    recipe: "deno test -A --no-check --filter forgotten test/node/txn/txn_batches_test.ts",
    file: "src/node/txn/txn_attempts.ts",
    target: 'results.some((result) => result?.kind === "never")',
    replacement: "results.length > 0",
  },
  {
    name: "aborted-batch-is-not-recalled",
    breaks: "a failure spares the transactions that use none of the node's partitions",
    recipe: "deno test -A --no-check --filter outwaits test/sim/scenarios/txn/pool_long_test.ts",
    file: "src/store/txn/commit_results.ts",
    target: "this.#aborts.has(formatAttempt(attempt))",
    replacement: 'this.#aborts.has("")',
  },
  {
    ...PLACEMENT,
    name: "returning-node-takes-gathered-leaders",
    file: "src/partition/leader_balance.ts",
    target: "2 * countLed(node) > set.length",
    replacement: "countLed(node) > set.length",
  },
];
