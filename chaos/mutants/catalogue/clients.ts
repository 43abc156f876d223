// Mutants that are exposed by many clients, or by clients that disconnect or stop reading.

import type { Mutant } from "../types.ts";

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "spent-sessions-forgotten-at-once",
    breaks: "a write takes effect at most once",
    seenIn: "a delayed duplicate of a write that its client has already acknowledged",
    recipe: "deno test -A --no-check test/store/invariants_long_test.ts",
    file: "src/store/idempotency_table.ts",
    target: "session.lastUsedMs + IDEMPOTENCY_SPENT_MS_MIN > timeMs",
    replacement: "session.lastUsedMs + 0 * IDEMPOTENCY_SPENT_MS_MIN > timeMs",
  },
  {
    name: "watch-waits-for-room-in-an-ended-stream",
    breaks: "a removed watch ends even if its client reads nothing",
    seenIn: "a wait for room that outlives its watch",
    recipe: "deno test -A --no-check --filter frees test/http/multiplexed_watch_test.ts",
    file: "src/http/watch/multiplexed_stream.ts",
    target: "      endWait?.();",
    replacement: "      void endWait;",
  },
  {
    name: "lock-for-the-dead",
    breaks: "a client that disconnected while waiting for a lock never acquires it",
    seenIn: "a wait queue entry that outlives its request",
    recipe: "deno test -A --no-check --filter entry test/http/coordination_test.ts",
    file: "src/http/coordination/lock_service.ts",
    target: "if (!isRevoked && !client?.signal.aborted) return turn;",
    replacement: "if (!isRevoked && !client?.signal.aborted || waitMs > 0) return turn;",
  },
];
