// Mutants of locks, of the clocks that end them, and of the leases and queues beside them.

import { killedBy, type Mutant } from "../types.ts";

const SERVICE = "src/http/coordination/lock_service.ts";
const scene = killedBy("test/sim/themes/locks/scenes_long_test.ts");

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: "holder-removed-for-a-disconnect",
    breaks: "a lock has one holder",
    seenIn: "Pontoon 0.4.0: a node that noticed a disconnect late removed the head",
    theme: "locks",
    recipe: scene("notices"),
    file: SERVICE,
    target: "await this.#leave(standing, { sparesRewritten: !isRevoked });",
    replacement: "await this.release(withoutClient(standing));",
  },
  {
    name: "gap-taken-for-drift",
    breaks: "a lock has one holder",
    seenIn: "Pontoon 0.4.0: a node slewed away the error of the time for which it was cut off",
    theme: "locks",
    recipe: killedBy("test/time/cluster_clock_test.ts")("distorts"),
    file: "src/time/slewed_clock.ts",
    target: "if (sinceMs > GAP_MS_MIN && this.#offsetsMs.length > 0) this.#noteGap(nowMs);",
    replacement: "if (sinceMs < -GAP_MS_MIN && this.#offsetsMs.length > 0) this.#noteGap(nowMs);",
  },
  {
    name: "drift-ignored-after-a-gap",
    breaks: "no key expires early",
    recipe: killedBy("test/time/cluster_clock_test.ts")("slewed"),
    file: "src/time/slewed_clock.ts",
    target: "this.#offsetsMs = measuredMs;",
    replacement: "this.#offsetsMs = measuredMs.map(() => NaN);",
  },
  {
    name: "removed-waiter-told-it-holds",
    breaks: "a lock has one holder",
    recipe: killedBy("test/http/coordination/lock_service_test.ts")("between"),
    file: SERVICE,
    target: 'return last.records.length === 0 ? LOST : { kind: "front" };',
    replacement: 'return { kind: "front" };',
  },
  {
    name: "renewal-batched-with-long-polls",
    breaks: "a lock that was waited for is kept",
    recipe: scene("kept"),
    file: "src/client/run_txn.ts",
    target: "...isRenewal(document) && { isUrgent: true },",
    replacement: "...isRenewal(document) && { isUrgent: true, waitMs: 0 },",
  },
  {
    name: "replayed-renewal-trusted",
    breaks: "a holder never believes longer than the cluster",
    recipe: scene("replayed"),
    file: SERVICE,
    target: "{ ttlMs: renewal.ttlMs, renewedMs: replayed ? -Infinity : sentMs }",
    replacement: "{ ttlMs: renewal.ttlMs, renewedMs: replayed ? sentMs : sentMs }",
  },
  {
    name: "bare-lease-id-trusted",
    breaks: "a key joins only its own client's lease",
    recipe: killedBy("test/sim/themes/locks/leases_test.ts")("bare"),
    file: "src/http/txn/lease_check.ts",
    target: "if (strays.length === 0) continue;",
    replacement: "if (strays.length >= 0) continue;",
  },
];
