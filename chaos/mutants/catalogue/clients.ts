// Mutants that are exposed by many clients, or by clients that disconnect or stop reading.

import type { Mutant } from "../types.ts";

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "spent-sessions-forgotten-at-once",
    breaks: "at most once",
    seenIn: "a late copy of a write whose client has gone on",
    recipe: "deno test -A test/store/rules_test.ts",
    file: "src/store/dedupe.ts",
    target: "session.lastUsedMs + IDEMPOTENCY_SPENT_MS_MIN > timeMs",
    replacement: "session.lastUsedMs + 0 * IDEMPOTENCY_SPENT_MS_MIN > timeMs",
  },
  {
    name: "watch-waits-for-room-in-an-ended-stream",
    breaks: "a client that has gone harms nobody",
    seenIn: "a race with a promise that is settled already",
    recipe: "deno test -A --filter removes test/http/shared_watch_test.ts",
    file: "src/http/watch/shared_stream.ts",
    target: "if (await Promise.race([room, closed])) break;",
    replacement: "await Promise.race([room, closed]);",
  },
  {
    name: "lock-for-the-dead",
    breaks: "a client that died while it waited for a lock never becomes its holder",
    seenIn: "a place in line that outlives the request which waits for it",
    recipe: "deno test -A --filter place test/http/coordination_test.ts",
    file: "src/http/coordination/lines.ts",
    target: "if (!isRevoked && !client?.signal.aborted) return turn;",
    replacement: "if (!isRevoked && !client?.signal.aborted || waitMs > 0) return turn;",
  },
];
