// Tests the idempotency table directly, with small bounds.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import {
  IDEMPOTENCY_PURGES_WHEN_FULL_MAX,
  IDEMPOTENCY_RETENTION_MS,
  IDEMPOTENCY_SPENT_MS_MIN,
} from "../../src/base/limits.ts";
import { cachedSizeBytes } from "../../src/store/commands/cached_result.ts";
import { formatTableFull, IdempotencyTable } from "../../src/store/idempotency_table.ts";
import { recordOf } from "./builders.ts";
import { bareKey, inSession } from "./support.ts";

const RETENTION_MS = IDEMPOTENCY_RETENTION_MS;
const OWNER = "12345678";
const NONE = { kind: "none" };
const KEY_BYTES = 160 + 1;
const PLACE_BYTES = 160 + 32;

const tableWith = (bounds = {}) =>
  new IdempotencyTable({
    sessions: 99,
    sharedSessions: 99,
    outcomes: 99,
    sizeBytes: 1e6,
    ...bounds,
  });
const owned = (identity) => ({ ...identity, owner: OWNER });
const countsOf = (
  table,
) => [table.sessionCount, table.outcomeCount, table.purgeCount, table.sizeBytes];

/** Looks a write up and caches its result if it is new. Returns the exceeded quota or the kind. */
function write(table, identity, timeMs = 0, level = Level.Owners) {
  const found = table.begin(identity, timeMs, level);
  if (found.kind === "new") table.cacheResult(identity, 1, NONE, timeMs, level);
  return found.of ?? found.kind;
}

Deno.test("a key expires exactly after its retention, and its old purge spares a new result", () => {
  const table = tableWith();
  const outcomes = [0, RETENTION_MS - 1, RETENTION_MS].map((timeMs) =>
    write(table, bareKey("k"), timeMs)
  );
  assertEquals([outcomes, countsOf(table)], [["new", "replay", "new"], [0, 1, 2, KEY_BYTES]]);
  table.purge(RETENTION_MS);
  assertEquals(countsOf(table), [0, 1, 1, KEY_BYTES]);
  table.purge(2 * RETENTION_MS);
  assertEquals(countsOf(table), [0, 0, 0, 0]);
});

Deno.test("a session that was used since its purge was scheduled is scheduled again", () => {
  const table = tableWith();
  write(table, inSession(1, 1));
  write(table, inSession(1, 2), 7);
  table.purge(RETENTION_MS);
  assertEquals(Array.from(table.purges(), ({ timeMs }) => timeMs), [RETENTION_MS + 7]);
  table.purge(RETENTION_MS + 7);
  assertEquals(countsOf(table), [0, 0, 0, 0]);
});

Deno.test("results that arrive out of order are kept and dropped by sequence", () => {
  const table = tableWith();
  for (const sequence of [5, 1, 3, 4]) write(table, inSession(1, sequence));
  assertEquals([1, 3, 5, 2].map((n) => write(table, inSession(1, n))), [
    "replay",
    "replay",
    "replay",
    "new",
  ]);
  write(table, inSession(1, 6, 3));
  assertEquals(Array.from(table.sessionResults(), ({ sequence }) => sequence), [4, 5, 6]);
  assertEquals(table.sizeBytes, 3 * PLACE_BYTES);
});

Deno.test("a retry with or without an owner is replayed only while the first result is retained", () => {
  for (const identity of [bareKey("k"), inSession(1, 1)]) {
    for (const [first, retry] of [[identity, owned(identity)], [owned(identity), identity]]) {
      const retryAt = (timeMs, fields = {}) => {
        const table = tableWith();
        write(table, first);
        return write(table, { ...retry, ...fields }, timeMs);
      };
      assertEquals([retryAt(RETENTION_MS - 1), retryAt(RETENTION_MS)], ["replay", "new"]);
      assertEquals(retryAt(0, { fingerprint: new Uint8Array(16) }), "new");
    }
  }
});

Deno.test("each quota of bytes is full exactly at its limit", () => {
  const keys = [..."abc"].map((key) => bareKey(key));
  const sessions = [1, 2, 3].map((number) => inSession(number, 1));
  const rows = [
    [keys, 2 * KEY_BYTES, Level.First, "keys"],
    [keys, 2 * KEY_BYTES, Level.Owners, "keys"],
    [sessions, 2 * PLACE_BYTES, Level.Owners, "sessions"],
    [[1, 2, 3].map((sequence) => inSession(1, sequence)), 4 * PLACE_BYTES, Level.Owners, "session"],
  ];
  for (const [identities, sizeBytes, level, quota] of rows) {
    const outcomes = (table) => identities.map((identity) => write(table, identity, 0, level));
    assertEquals(outcomes(tableWith({ sizeBytes })), ["new", "new", quota]);
    assertEquals(outcomes(tableWith({ sizeBytes: sizeBytes + 1 })), ["new", "new", "new"]);
  }
});

Deno.test("an acknowledgement frees a session's share of bytes", () => {
  const table = tableWith({ sizeBytes: 2 * PLACE_BYTES });
  assertEquals([1, 2, 3].map((n) => write(table, inSession(1, n, n - 1))), ["new", "new", "new"]);
});

Deno.test("a full table purges what has expired, and otherwise reports the wait for its quota", () => {
  const table = tableWith({ outcomes: 1, sharedSessions: 1 });
  write(table, inSession(1, 1), 10);
  write(table, bareKey("a"), 20);
  const full = (of, waitMs) => ({ kind: "idempotency-table-full", of, waitMs });
  assertEquals(table.begin(bareKey("b"), 30, Level.Owners), full("keys", RETENTION_MS - 10));
  assertEquals(table.begin(inSession(2, 1), 30, Level.Owners), full("sessions", RETENTION_MS - 20));
  assertEquals(write(table, inSession(2, 1), RETENTION_MS + 10), "new");
  assertEquals(write(table, bareKey("b"), RETENTION_MS + 20), "new");
});

Deno.test("a new session evicts a limited number of spent sessions, once they are idle enough", () => {
  const count = IDEMPOTENCY_PURGES_WHEN_FULL_MAX + 1;
  const table = tableWith({ sharedSessions: count });
  for (let i = 1; i <= count; i++) write(table, inSession(i, 1, 1));
  const clone = table.clone();
  assertEquals(write(clone, inSession(0, 1), IDEMPOTENCY_SPENT_MS_MIN - 1), "sessions");
  assertEquals(write(clone, inSession(0, 1), IDEMPOTENCY_SPENT_MS_MIN), "new");
  assertEquals([countsOf(clone), table.sessionCount], [[2, 1, 2, PLACE_BYTES], count]);
});

Deno.test("a clone keeps its results and each owner's usage", () => {
  const table = tableWith({ outcomes: 2 });
  for (const identity of [bareKey("a"), bareKey("b"), inSession(1, 1)]) {
    write(table, owned(identity));
  }
  const clone = table.clone();
  const counts = countsOf(table);
  write(table, owned(inSession(1, 2, 1)));
  table.purge(RETENTION_MS);
  const outcomes = [bareKey("c"), inSession(1, 1)].map((identity) => write(clone, owned(identity)));
  assertEquals([countsOf(clone), outcomes], [counts, ["keys", "replay"]]);
});

Deno.test("a late result exceeds a quota, but opens no session and replaces no result", () => {
  const isCached = (bounds, earlier, identity, level = Level.BindingVotes) => {
    const table = tableWith(bounds);
    write(table, earlier, 0, level);
    table.cacheResultLate(identity, 2, NONE, 0, level);
    return [...table.keys(), ...table.sessionResults()].some(({ index }) => index === 2);
  };
  assert(isCached({ outcomes: 1 }, bareKey("a"), bareKey("b")));
  assert(isCached({ outcomes: 2 }, inSession(1, 1), inSession(1, 2), Level.BindingVotes - 1));
  assert(isCached({ outcomes: 1 }, inSession(1, 1), inSession(2, 1)));
  assert(!isCached({ outcomes: 1 }, inSession(1, 1), inSession(2, 1), Level.BindingVotes - 1));
  assert(!isCached({ sharedSessions: 1 }, inSession(1, 1), inSession(2, 1)));
  assert(!isCached({}, bareKey("a"), bareKey("a")));
  assert(!isCached({}, inSession(1, 2, 1), inSession(1, 1)));
});

Deno.test("a transaction's result counts each operation and its records", () => {
  const table = tableWith();
  const results = [
    { kind: "get", revision: 1, record: recordOf("k") },
    { kind: "get", revision: 0 },
  ];
  table.cacheResult(bareKey("k"), 1, { kind: "txn", results }, 0);
  assertEquals(table.sizeBytes, KEY_BYTES + 2 * 48 + cachedSizeBytes(results));
});

Deno.test("the message of a full table names the quota and the wait in whole seconds", () => {
  const rows = [
    ["keys", /for idempotency keys, for 5 minutes\. Retry in 2 s/],
    ["sessions", /for client sessions, for 5 minutes\. Retry in 2 s/],
    ["session", /Acknowledge earlier writes/],
    [undefined, /too many range deletions/],
  ];
  for (const [of, pattern] of rows) assertMatch(formatTableFull({ of, waitMs: 1001 }), pattern);
});
