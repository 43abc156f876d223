// Mutants of reservations, and of how a range deletion waits for locks.

import type { Mutant } from "../types.ts";

const QUEUE = {
  recipe: "deno test -A --no-check test/sim/scenarios/txn/reservations_long_test.ts",
  file: "src/node/serving/reservations.ts",
};

export const RESERVATION_MUTANTS: readonly Mutant[] = [
  {
    ...QUEUE,
    name: "reservation-overtakes-waiters",
    breaks: "a waiting write gets its turn",
    target: "if (conflicts(this.#entries[i], entry)) return",
    replacement:
      'if (this.#entries[i].kind !== "write" && conflicts(this.#entries[i], entry)) return',
  },
  {
    ...QUEUE,
    name: "reservation-granted-before-drain",
    breaks: "a request that keeps conflicting commits under its reservation",
    target: "if (mark?.()) return this.#proceed(entry);",
    replacement: "if (mark?.() || entry.sizeBytes > 0) return this.#proceed(entry);",
  },
  {
    ...QUEUE,
    name: "reservation-outlives-its-lease",
    theme: "sustained-load",
    breaks: "writers resume within one lease of a holder's crash",
    target: "Math.min(leaseEndMs, deadlineMs,",
    replacement: "Math.min(leaseEndMs + RESERVATION_MS_MAX, deadlineMs,",
  },
  {
    ...QUEUE,
    name: "token-takes-all-reservations",
    theme: "sustained-load",
    breaks: "one token cannot occupy all reservations",
    target: "own.length >= RESERVATION_TOKEN_SHARE * RESERVATIONS_MAX",
    replacement: "own.length >= RESERVATIONS_MAX",
  },
  {
    ...QUEUE,
    name: "coordinator-takes-no-turn",
    breaks: "a transaction gets its turn between reservations",
    file: "src/node/txn/txn_attempts.ts",
    target: 'reserver.acquire("turn", { accesses },',
    replacement: 'reserver.acquire("turn", { accesses: accesses.slice(0, 0) },',
  },
  {
    ...QUEUE,
    name: "holder-waits-for-holder",
    breaks: "holders of reservations do not deadlock",
    file: "src/node/routing/reserver.ts",
    target: "    this.releaseReservation(reservation);\n    const timeoutMs",
    replacement: "    const timeoutMs",
  },
  {
    ...QUEUE,
    name: "range-deletion-claims-no-key",
    theme: "sustained-load",
    breaks: "a range deletion gets its turn among shared locks",
    file: "src/node/serving/range_deleter.ts",
    target: "queue.waitForLocks(busy([key]), {",
    replacement: "queue.waitForLocks(busy([]), {",
  },
];
