// Mutants of interactive transactions: read validation, pinned leases and the SDK's retry loop.

import { killedBy, type Mutant } from "../types.ts";

const readOnly = killedBy("test/node/read_only_txn_test.ts");
const pins = killedBy("test/store/lease_pins_test.ts");
const options = killedBy("test/sim/transact_options_test.ts");
const sdk = killedBy("test/client/transact_test.ts");

export const TRANSACT_MUTANTS: readonly Mutant[] = [
  {
    name: "reader-falls-back-to-range-locks",
    breaks: "only a transaction that writes locks ranges",
    seenIn: "invariant readers-lock-no-ranges",
    recipe: readOnly("falls"),
    file: "src/node/routing/read_only_txn.ts",
    target: "parts.length === 1 || command.compares.every(comparesRecord);",
    replacement: "parts.length >= 1 || command.compares.every(comparesRecord);",
  },
  {
    name: "validation-ignores-range-history",
    breaks: "a transaction's reads see one state",
    seenIn: "invariant readers-lock-no-ranges",
    recipe: readOnly("phantom"),
    file: "src/store/comparison_check.ts",
    target: "absent.has(key) || ranges.some(",
    replacement: "absent.has(key) && ranges.some(",
  },
  {
    name: "pinned-lease-expires",
    breaks: "a guarded commit precedes the next holder of the lock",
    seenIn: "invariant pinned-leases",
    recipe: pins("outlives"),
    file: "src/store/mutations.ts",
    target: "if (isPinned(state, lease)) continue;",
    replacement: "isPinned(state, lease);",
  },
  {
    name: "pinned-lease-dropped",
    breaks: "a guarded commit precedes the next holder of the lock",
    seenIn: "invariant pinned-leases",
    recipe: pins("dropped"),
    file: "src/store/lease_pins.ts",
    target: "if (!isPinned(state, lease)) continue;",
    replacement: "if (lease.endMs >= 0) continue;",
  },
  {
    name: "overdue-lease-guards-again",
    breaks: "a lease that is not renewed ends",
    seenIn: "invariant overdue-leases",
    recipe: pins("admits"),
    file: "src/store/leases.ts",
    target: "Math.min(named?.key === key",
    replacement: "Math.max(named?.key === key",
  },
  {
    name: "second-list-hides-phantom",
    breaks: "a transaction's reads see one state",
    seenIn: "invariant listed-ranges-stay-fixed",
    recipe: sdk("phantom"),
    file: "src/client/transact/read_set.ts",
    target: "const known = this.get(key);",
    replacement: "const known = this.#keys.get(key);",
  },
  {
    name: "caught-stale-read-ignored",
    breaks: "a transaction's reads see one state",
    seenIn: "invariant failed-read-ends-run",
    recipe: sdk("swallows"),
    file: "src/client/transact/transact.ts",
    target: "await reader.finish();",
    replacement: "await reader.finish().catch(() => {});",
  },
  {
    name: "stray-write-commits-half",
    breaks: "a transaction commits all of its writes or none",
    seenIn: "invariant no-partial-callback",
    recipe: options("goes"),
    file: "src/client/transact/transaction.ts",
    target: "if (!this.#hasStrayWrite) return;",
    replacement: "if (this.guards.length >= 0) return;",
  },
  {
    name: "transact-ignores-if-revision",
    breaks: "a write with a false condition has no effect",
    seenIn: "docs/reference/sdk.md",
    recipe: options("honors"),
    file: "src/client/transact/snapshot_reader.ts",
    target: "if (revision === expected) return;",
    replacement: "if (revision >= expected) return;",
  },
  {
    name: "replay-skips-written-partitions",
    breaks: "a client's stale reads include its own writes",
    seenIn: "docs/reference/sdk.md",
    recipe: options("replay"),
    file: "src/client/transact/receipt.ts",
    target: "while (compares.length > 0) {",
    replacement: "while (compares.length < 0) {",
  },
  {
    name: "unknown-commit-rerun",
    breaks: "a transaction is applied at most once",
    seenIn: "invariant failed-read-ends-run",
    recipe: sdk("rerun"),
    file: "src/client/transact/transact.ts",
    target: "if (!(error instanceof StaleRead)) throw error;",
    replacement: "if (!(error instanceof StaleRead || error instanceof PontoonError)) throw error;",
  },
];
