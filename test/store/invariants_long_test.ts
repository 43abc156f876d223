// Tests the state machine's invariants, one clause per test: idempotent retries, logical expiry,
// the watch history and range limits. Each test name starts with the name of its invariant.

import { assert, assertEquals } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { Level } from "../../src/base/levels.ts";
import {
  HISTORY_BYTES_MAX,
  HISTORY_EVENTS_MAX,
  IDEMPOTENCY_RETENTION_MS,
  IDEMPOTENCY_SPENT_MS_MIN,
  TXN_RANGE_KEYS_MAX,
} from "../../src/base/limits.ts";
import { IdempotencyTable } from "../../src/store/idempotency_table.ts";
import type { Command, CommandResult, Idempotency, WatchEvent } from "../../src/store/mod.ts";
import { bareKey, Driver, imageOf, inSession, loaded, put, type PutExtra } from "./support.ts";
import { scanStore } from "./scan.ts";
import { eventsAfter } from "./events.ts";

// ------------------------------------------------------------------- sessions and idempotency keys

Deno.test("session-retention: an acknowledged result is dropped when the acknowledgement is applied", () => {
  const driver = new Driver();
  driver.apply(put("a", "1"), 0, inSession(1, 1));
  driver.apply(put("a", "2"), 0, inSession(1, 2));
  assertEquals(driver.store.freeze().idempotencyTable.outcomeCount, 2);
  driver.apply(put("a", "3"), 0, inSession(1, 3, 2));
  assertEquals(driver.store.freeze().idempotencyTable.outcomeCount, 1);
});

Deno.test("session-retention: an acknowledged sequence number is stale and is never executed", () => {
  const driver = new Driver();
  driver.apply(put("a", "1"), 0, inSession(1, 5, 4));
  for (const sequence of [1, 4]) {
    const { result, replayed } = driver.apply(put("a", "2"), 0, inSession(1, sequence));
    assertEquals([result.kind, replayed], ["idempotency-stale", false]);
  }
  assertEquals(driver.apply(put("a", "2"), 0, inSession(1, 6, 6)).result.kind, "idempotency-stale");
  assertEquals(driver.store.get("a")?.value, "1");
});

Deno.test("session-retention: the acknowledged sequence number never decreases", () => {
  const driver = new Driver();
  driver.apply(put("a", "1"), 0, inSession(1, 5, 4));
  driver.apply(put("a", "2"), 0, inSession(1, 6, 1));
  assertEquals(driver.apply(put("a", "3"), 0, inSession(1, 3)).result.kind, "idempotency-stale");
});

Deno.test("session-retention: sessions are isolated from each other and from sessionless keys", () => {
  const driver = new Driver();
  driver.apply(put("a", "1"), 0, inSession(1, 1));
  assertEquals(driver.apply(put("a", "2"), 0, inSession(2, 1)).replayed, false);
  const bare = bareKey("00000000000000000000000000000001");
  assertEquals(driver.apply(put("a", "3"), 0, bare).replayed, false);
  assertEquals(driver.apply(put("a", "1"), 0, inSession(1, 1)).replayed, true);
});

Deno.test("session-retention: a sessionless key expires five minutes after its first use", () => {
  const driver = new Driver();
  driver.apply(put("a"), 1000, bareKey("k"));
  assertEquals(driver.apply(put("a"), 100_000, bareKey("k")).replayed, true);
  assertEquals(driver.apply(put("a"), 300_999, bareKey("k")).replayed, true);
  assertEquals(driver.apply(put("a"), 301_000, bareKey("k")).replayed, false);
  assertEquals(driver.apply(put("a"), 301_001, bareKey("k")).appliedIndex, 4);
});

Deno.test("session-retention: a session expires five minutes after its last use", () => {
  const driver = new Driver();
  driver.apply(put("a"), 0, inSession(1, 1));
  driver.apply(put("a"), 299_999, inSession(1, 2));
  assertEquals(driver.apply(put("a"), 599_998, inSession(1, 1)).replayed, true);
  const later = 599_998 + IDEMPOTENCY_RETENTION_MS;
  driver.advance(later - 1);
  assertEquals(driver.store.freeze().idempotencyTable.sessionCount, 1);
  driver.advance(later);
  assertEquals(driver.store.freeze().idempotencyTable.sessionCount, 0);
  assertEquals(driver.store.freeze().idempotencyTable.outcomeCount, 0);
});

const anyResult: CommandResult = { kind: "put", created: true, revision: 1 };

function admits(
  idempotencyTable: IdempotencyTable,
  idempotency: Idempotency,
  timeMs: number,
  level?: number,
): string {
  const { kind } = idempotencyTable.begin(idempotency, timeMs, level);
  if (kind === "new") idempotencyTable.cacheResult(idempotency, 1, anyResult, timeMs);
  return kind;
}

const few = { sessions: 20, sharedSessions: 400, outcomes: 200, sizeBytes: 100_000 };
const level = Level.IdempotencyQuotas;

Deno.test("session-retention: a full table rejects writes until results expire, and evicts none", () => {
  const idempotencyTable = new IdempotencyTable(few);
  for (let i = 0; i < few.outcomes; i++) admits(idempotencyTable, bareKey(`k${i}`), 0);
  assertEquals(idempotencyTable.outcomeCount, few.outcomes);
  assertEquals(admits(idempotencyTable, bareKey("one too many"), 0), "idempotency-table-full");
  assertEquals(admits(idempotencyTable, inSession(1, 1), 0), "idempotency-table-full");
  assertEquals(admits(idempotencyTable, bareKey("k0"), 299_999), "replay");
  assertEquals(admits(idempotencyTable, bareKey("one too many"), 300_000), "new");
  assertEquals(idempotencyTable.outcomeCount < few.outcomes, true);
  assertEquals(admits(idempotencyTable, bareKey("k199", 2), 300_000), "new"); // The key has expired, but has not been purged yet.
});

Deno.test("session-retention: the table is bounded in bytes", () => {
  const idempotencyTable = new IdempotencyTable(few);
  const results = Array.from({ length: 128 }, () => ({ kind: "get" as const, revision: 0 }));
  const large: CommandResult = { kind: "txn", succeeded: true, revision: 1, results };
  let count = 0;
  while (idempotencyTable.begin(bareKey(`k${count}`), 0).kind === "new") {
    idempotencyTable.cacheResult(bareKey(`k${count++}`), 1, large, 0);
  }
  assert(idempotencyTable.sizeBytes >= few.sizeBytes && count < few.outcomes);
  assert(idempotencyTable.sizeBytes < few.sizeBytes + 8192);
});

Deno.test("session-retention: below level OutcomeShares, sessions are limited until idle ones expire", () => {
  const idempotencyTable = new IdempotencyTable(few);
  for (let i = 0; i < few.sessions; i++) admits(idempotencyTable, inSession(i, 1), i);
  const next = inSession(few.sessions, 1);
  assertEquals(admits(idempotencyTable, next, few.sessions), "idempotency-table-full");
  assertEquals(idempotencyTable.sessionCount, few.sessions);
  assertEquals(admits(idempotencyTable, next, IDEMPOTENCY_RETENTION_MS), "new");
});

Deno.test("session-retention: sessions and sessionless keys have separate quotas", () => {
  const idempotencyTable = new IdempotencyTable(few);
  const count = 2 * few.sessions;
  for (let i = 0; i < count; i++) admits(idempotencyTable, inSession(i, 1), i, level);
  assertEquals(idempotencyTable.sessionCount, count);
  for (let i = 0; i < few.outcomes; i++) admits(idempotencyTable, bareKey(`k${i}`), 100, level);
  const rejected = idempotencyTable.begin(bareKey("one too many"), 40_100, level);
  assertEquals(rejected, { kind: "idempotency-table-full", of: "keys", waitMs: 260_000 });
  assertEquals(admits(idempotencyTable, inSession(count, 1), 40_100, level), "new");
});

Deno.test("session-retention: one session uses at most half of the quota", () => {
  const idempotencyTable = new IdempotencyTable(few);
  let count = 0;
  while (admits(idempotencyTable, inSession(1, count + 1), 0, level) === "new") count++;
  assertEquals(count, few.outcomes / 2);
  const rejected = idempotencyTable.begin(inSession(1, count + 1), 0, level);
  assertEquals(rejected, { kind: "idempotency-table-full", of: "session" });
  assertEquals(admits(idempotencyTable, inSession(2, 1), 0, level), "new");
  assertEquals(admits(idempotencyTable, inSession(1, count + 2, 1), 0, level), "new");
});

Deno.test("session-retention: idle sessions without results are evicted first", () => {
  const idempotencyTable = new IdempotencyTable(few);
  for (let i = 0; i < few.sharedSessions; i++) {
    admits(idempotencyTable, inSession(i, 1, i === 0 ? 0 : 1), 0, level);
  }
  assertEquals(
    [idempotencyTable.outcomeCount, idempotencyTable.purgeCount],
    [1, few.sharedSessions],
  );
  const next = inSession(few.sharedSessions, 1);
  const early = IDEMPOTENCY_SPENT_MS_MIN - 1;
  assertEquals(admits(idempotencyTable, next, early, level), "idempotency-table-full");
  assertEquals(admits(idempotencyTable, next, IDEMPOTENCY_SPENT_MS_MIN, level), "new");
  assertEquals(idempotencyTable.sessionCount, idempotencyTable.purgeCount);
  assertEquals(
    admits(idempotencyTable, inSession(0, 1), IDEMPOTENCY_SPENT_MS_MIN, level),
    "replay",
  );
});

Deno.test("session-retention: a table loaded from a snapshot behaves like the original", () => {
  const step = (driver: Driver) => {
    driver.apply(put("a"), 1000, inSession(1, 4, 3));
    driver.apply(put("a"), 1000, inSession(2, 9, 9));
    driver.apply(put("a"), 250_000, inSession(1, 5, 4));
    driver.advance(301_000);
    driver.apply(put("a"), 301_000, inSession(2, 1));
    return driver.hash();
  };
  const started = () => {
    const driver = new Driver(level);
    for (let i = 1; i < 4; i++) driver.apply(put("a"), i, inSession(1, i));
    driver.apply(put("a"), 10, inSession(2, 8, 7));
    return driver;
  };
  const copy = started();
  copy.reload();
  assertEquals(step(copy), step(started()));
});

Deno.test("session-retention: an idle session expires even before it is purged", () => {
  const idempotencyTable = new IdempotencyTable();
  admits(idempotencyTable, inSession(1, 1), 0);
  admits(idempotencyTable, inSession(1, 3, 2), 0);
  assertEquals(
    admits(idempotencyTable, inSession(1, 1), IDEMPOTENCY_RETENTION_MS - 1),
    "idempotency-stale",
  );
  const later = 2 * IDEMPOTENCY_RETENTION_MS - 1;
  assertEquals(admits(idempotencyTable, inSession(1, 3), later), "new");
  assertEquals(admits(idempotencyTable, inSession(1, 1), later), "new");
  idempotencyTable.purge(later);
  assertEquals(
    [idempotencyTable.sessionCount, idempotencyTable.outcomeCount, idempotencyTable.purgeCount],
    [1, 2, 1],
  );
});

Deno.test("session-retention: expired results are purged in bounded steps", () => {
  const idempotencyTable = new IdempotencyTable();
  for (let i = 0; i < 1000; i++) admits(idempotencyTable, bareKey(`k${i}`), 0);
  idempotencyTable.purge(IDEMPOTENCY_RETENTION_MS);
  const first = idempotencyTable.outcomeCount;
  assert(first > 0 && first < 1000, `${first} are left`);
  for (let i = 0; i < 1000; i++) idempotencyTable.purge(IDEMPOTENCY_RETENTION_MS);
  assertEquals([idempotencyTable.outcomeCount, idempotencyTable.sizeBytes], [0, 0]);
});

Deno.test("request-fingerprint: an identical request replays the first result without executing", () => {
  const driver = new Driver();
  const first = driver.apply(put("a", "1"), 0, bareKey("k"));
  driver.put("a", "2");
  const again = driver.apply(put("a", "1"), 0, bareKey("k"));
  assertEquals(again, { result: first.result, appliedIndex: 1, replayed: true });
  assertEquals(again.result, { kind: "put", created: true, revision: 1 });
  assertEquals(driver.store.get("a")?.value, "2");
  assertEquals(driver.lastEvents(), []);
});

Deno.test("request-fingerprint: a different request with the same key or sequence is rejected", () => {
  const driver = new Driver();
  for (
    const [mine, other] of [
      [bareKey("k", 1), bareKey("k", 2)],
      [inSession(1, 1, 0, 1), inSession(1, 1, 0, 2)],
    ]
  ) {
    driver.apply(put("a", "1"), 0, mine);
    const rejected = driver.apply(put("a", "2"), 0, other);
    assertEquals([rejected.result.kind, rejected.replayed], ["idempotency-key-reused", false]);
    assertEquals(driver.store.get("a")?.value, "1");
    assertEquals(driver.apply(put("a", "1"), 0, mine).replayed, true);
  }
});

Deno.test("request-fingerprint: failed conditions, absent keys and false comparisons are cached", () => {
  const driver = new Driver();
  driver.put("a", "1");
  const commands: Command[] = [
    put("a", "2", { condition: { kind: "absent" } }),
    { kind: "delete", key: "b" },
    {
      kind: "txn",
      compares: [{ target: "exists", key: "b", exists: true }],
      then: [],
      else: [{ kind: "get", key: "a" }],
    },
  ];
  const firsts = commands.map((command, i) => driver.apply(command, 0, bareKey(`k${i}`)));
  driver.apply({ kind: "delete", key: "a" });
  driver.put("b");
  commands.forEach((command, i) => {
    const again = driver.apply(command, 0, bareKey(`k${i}`));
    assertEquals([again.replayed, again.appliedIndex], [true, firsts[i].appliedIndex]);
    assertEquals(again.result.kind, firsts[i].result.kind);
  });
});

Deno.test("request-fingerprint: a replayed format-1 transaction returns revisions, not values", () => {
  const driver = new Driver();
  driver.put("a", "secret");
  const command: Command = {
    kind: "txn",
    compares: [],
    then: [{ kind: "get", key: "a" }, { kind: "delete", key: "a" }],
    else: [],
  };
  driver.apply(command, 0, bareKey("k"));
  const again = driver.apply(command, 0, bareKey("k"));
  assertEquals(again.result.kind === "txn" && again.result.results, [
    { kind: "get", revision: 1, omitted: true },
    { kind: "delete", deleted: true, revision: 2 },
  ]);
});

Deno.test("request-fingerprint: the idempotency table is in snapshots and in the state hash", () => {
  const plain = new Driver();
  const keyed = new Driver();
  plain.apply(put("a", "1"), 0);
  keyed.apply(put("a", "1"), 0, bareKey("k"));
  assert(plain.hash() !== keyed.hash());
  const sessions = new Driver();
  sessions.apply(put("a", "1"), 0, inSession(1, 1));
  const acknowledged = new Driver();
  acknowledged.apply(put("a", "1"), 0, inSession(1, 1));
  assertEquals(acknowledged.hash(), sessions.hash());
  acknowledged.apply({ kind: "time" }, 0, inSession(1, 2, 2));
  sessions.apply({ kind: "time" }, 0);
  assert(acknowledged.hash() !== sessions.hash());
  keyed.reload();
  assertEquals(keyed.apply(put("a", "1"), 0, bareKey("k")).replayed, true);
});

// ------------------------------------------------------------------------------------------ expiry

Deno.test("partition-time: time never decreases, whatever a leader writes", () => {
  const driver = new Driver();
  driver.put("a", "1", { ttlMs: 100 }, 1000);
  driver.advance(1100);
  assertEquals(driver.store.get("a"), undefined);
  driver.put("b", "1", { ttlMs: 100 }, 500);
  assertEquals(driver.store.timeMs, 1100);
  assertEquals(driver.store.get("a"), undefined);
  assertEquals(driver.store.get("b")?.expiresAtMs, 1200);
});

Deno.test("logical-expiry: reads, conditions, comparisons and scans treat an expired key as absent", () => {
  const driver = new Driver();
  driver.put("a", "1", { ttlMs: 100 }, 1000);
  driver.put("b", "1", {}, 1099);
  const exists = { target: "exists", key: "a", exists: true } as const;
  const succeeded = () => {
    const txn = driver.apply({ kind: "txn", compares: [exists], then: [], else: [] });
    return txn.result.kind === "txn" && txn.result.succeeded;
  };
  assertEquals(succeeded(), true);
  assertEquals([...scanStore(driver.store)].length, 2);
  driver.advance(1100);
  assertEquals(succeeded(), false);
  assertEquals(driver.store.get("a"), undefined);
  assertEquals([...scanStore(driver.store)].map((record) => record.key), ["b"]);
  const range = driver.apply({
    kind: "txn",
    compares: [],
    then: [{ kind: "get", key: "a" }, { kind: "deleteRange", start: "a", end: "c" }],
    else: [],
  });
  assertEquals(range.result.kind === "txn" && range.result.results, [
    { kind: "get", revision: 0 },
    { kind: "deleteRange", deletedCount: 1 },
  ]);
  const condition = { kind: "present" } as const;
  const failed = { kind: "condition-failed", revision: 0 } as const;
  assertEquals(driver.put("a", "2", { condition }).result, failed);
  assertEquals(driver.apply({ kind: "delete", key: "a" }).result, { kind: "not-found" });
});

Deno.test("logical-expiry: a write to an unreaped key emits its expire event first, in the same entry", () => {
  const driver = new Driver();
  const expiring = () => driver.put("a", "1", { ttlMs: 10 }, driver.timeMs + 10);
  expiring();
  const created = driver.put("a", "2", {}, driver.timeMs + 10);
  assertEquals(created.result, { kind: "put", created: true, revision: 2 });
  assertEquals(driver.lastEvents(), ["expire a", "put a"]);
  assertEquals(driver.store.get("a")?.createRevision, 2);
  expiring();
  driver.apply({ kind: "delete", key: "a" }, driver.timeMs + 10);
  assertEquals(driver.lastEvents(), ["expire a"]);
  expiring();
  const value = utf8Bytes("3");
  const then = [{ kind: "put" as const, key: "a", value, contentType: "t" }];
  driver.apply({ kind: "txn", compares: [], then, else: [] }, driver.timeMs + 10);
  assertEquals(driver.lastEvents(), ["expire a", "put a"]);
});

Deno.test("logical-expiry: a put without a TTL clears it, and a put with a TTL restarts it", () => {
  const driver = new Driver();
  driver.put("a", "1", { ttlMs: 100 }, 1000);
  driver.put("a", "2", { ttlMs: 100 }, 1050);
  assertEquals(driver.store.get("a")?.expiresAtMs, 1150);
  assertEquals(driver.store.nextExpiryMs(), 1150);
  driver.put("a", "3", {}, 1060);
  assertEquals(driver.store.get("a")?.expiresAtMs, undefined);
  assertEquals(driver.store.nextExpiryMs(), undefined);
  driver.advance(1_000_000);
  assertEquals(driver.store.get("a")?.value, "3");
});

Deno.test("logical-expiry: expired keys are reaped in bounded batches, oldest first, with events", () => {
  const driver = new Driver();
  const count = 20_000;
  const limit = 1000;
  for (let i = 0; i < count; i++) driver.put(`k${i}`, "v", { ttlMs: 1 + (i * 7919) % count }, 0);
  driver.advance(count);
  assertEquals(driver.store.size, count);
  assertEquals([...scanStore(driver.store)], []);
  let last = 0;
  for (let left = count; left > 0; left -= limit) {
    const { result } = driver.apply({ kind: "expire", limit });
    assertEquals(result, { kind: "expired", count: limit });
    const events = eventsAfter(driver.store, { revision: driver.index - 1, subIndex: 1e9 }, 1e6)!;
    assertEquals(events.length, limit);
    for (const { key, kind } of events) {
      const due = 1 + (Number(key.slice(1)) * 7919) % count;
      assert(kind === "expire" && due > last, "keys must be reaped in order of expiry");
      last = due;
    }
  }
  assertEquals(driver.apply({ kind: "expire", limit }).result, { kind: "expired", count: 0 });
  assertEquals([driver.store.size, driver.store.nextExpiryMs()], [0, undefined]);
});

Deno.test("logical-expiry: a key is reaped neither early nor twice", () => {
  const driver = new Driver();
  driver.put("a", "1", { ttlMs: 100 }, 1000);
  assertEquals(driver.apply({ kind: "expire", limit: 10 }, 1099).result, {
    kind: "expired",
    count: 0,
  });
  driver.apply({ kind: "expire", limit: 10 }, 1100);
  assertEquals(driver.lastEvents(), ["expire a"]);
  driver.put("a", "2");
  assertEquals(driver.lastEvents(), ["put a"]);
});

Deno.test("logical-expiry: the longest TTL yields an expiry that snapshots can encode", () => {
  const driver = new Driver();
  driver.put("a", "1", { ttlMs: Number.MAX_SAFE_INTEGER }, 1_000_000);
  const hash = driver.hash();
  driver.reload();
  assertEquals(driver.hash(), hash);
  assertEquals(driver.store.get("a")?.expiresAtMs, Number.MAX_SAFE_INTEGER);
});

// ----------------------------------------------------------------------------------- watch history

Deno.test("replicated-watch-history: resuming at any (revision, sub-index) skips no event", () => {
  const driver = new Driver();
  for (let i = 0; i < 50; i++) {
    const operations = Array.from({ length: i % 4 }, (_, j) => ({
      kind: "put" as const,
      key: `${i}/${j}`,
      value: utf8Bytes(""),
      contentType: "t",
    }));
    driver.apply({ kind: "txn", compares: [], then: operations, else: [] });
  }
  const all = eventsAfter(driver.store, { revision: 0, subIndex: 0 }, 1e6)!;
  assertEquals(all.length, 73);
  all.forEach((position, i) => {
    assertEquals(eventsAfter(driver.store, position, 1e6), all.slice(i + 1));
    assertEquals(eventsAfter(driver.store, position, 2), all.slice(i + 1, i + 3));
  });
  const between = { revision: all[10].revision, subIndex: 1e9 };
  const next = all.findIndex((event) => event.revision > between.revision);
  assertEquals(eventsAfter(driver.store, between, 1e6), all.slice(next));
});

/**
 * Asserts that retained positions resume without a gap, and that dropped positions are reported.
 */
function assertNoGap(driver: Driver, everything: readonly WatchEvent[]): void {
  const { history } = driver.store.freeze();
  const kept = eventsAfter(driver.store, history.floor, 1e9)!;
  assertEquals(kept.length, history.count);
  assertEquals(kept, everything.slice(everything.length - kept.length));
  const dropped = everything.length - kept.length;
  for (const i of [dropped - 1, dropped, dropped + 300, everything.length - 1]) {
    const resumed = eventsAfter(driver.store, everything[i], 1e9);
    assertEquals(resumed?.length, everything.length - i - 1);
  }
  for (const i of [0, dropped - 2]) {
    assertEquals(eventsAfter(driver.store, everything[i], 1e9), undefined);
  }
}

Deno.test("replicated-watch-history: the event limit leaves no gap, before and after a snapshot", () => {
  const driver = new Driver();
  const everything: WatchEvent[] = [];
  driver.store.listen((event) => everything.push(event));
  for (let i = 0; i < HISTORY_EVENTS_MAX + 777; i++) driver.put(`k${i % 100}`, "");
  assertEquals(driver.store.freeze().history.count, HISTORY_EVENTS_MAX);
  assertNoGap(driver, everything);
  const hash = driver.hash();
  driver.reload();
  assertEquals(driver.hash(), hash);
  assertNoGap(driver, everything);
});

Deno.test("replicated-watch-history: the byte limit drops the oldest events and keeps the newest", () => {
  const driver = new Driver();
  const value = "v".repeat(1 << 20);
  const everything: WatchEvent[] = [];
  driver.store.listen((event) => everything.push(event));
  for (let i = 0; i < 1000; i++) driver.put("small", String(i));
  for (let i = 0; i < 40; i++) driver.put("a", value);
  const { history } = driver.store.freeze();
  assert(history.sizeBytes <= HISTORY_BYTES_MAX);
  assertEquals(history.count, 15);
  const chunks = imageOf(driver.store);
  assertEquals(loaded(chunks).freeze().history.sizeBytes, history.sizeBytes);
  assertEquals(
    eventsAfter(driver.store, everything.at(-16)!, 100)?.map((event) => event.revision),
    everything.slice(-15).map((event) => event.revision),
  );
  assertEquals(eventsAfter(driver.store, everything.at(-17)!, 100), undefined);
});

Deno.test("replicated-watch-history: a watch resumes on a replica that loaded a snapshot", () => {
  const driver = new Driver();
  for (let i = 0; i < 10; i++) driver.put(`k${i}`, "v", { ttlMs: 5 } as PutExtra, i);
  const position = { revision: 4, subIndex: 0 };
  const before = eventsAfter(driver.store, position, 100);
  driver.reload();
  assertEquals(eventsAfter(driver.store, position, 100), before);
});

// ------------------------------------------------------------------------------------------ ranges

Deno.test("a transaction over the range limit fails and changes nothing", () => {
  const driver = new Driver();
  for (let i = 0; i <= TXN_RANGE_KEYS_MAX; i++) driver.put(`{t}${i}`);
  driver.put("{t}x", "expiring", { ttlMs: 1 });
  driver.advance(1);
  const sizeBefore = driver.store.size;
  const clear: Command = {
    kind: "txn",
    compares: [],
    then: [{ kind: "delete", key: "{t}0" }, { kind: "deleteRange", start: "{t}", end: "{t}~" }],
    else: [],
  };
  assertEquals(driver.apply(clear).result, { kind: "range-too-large" });
  assertEquals([driver.store.size, driver.lastEvents()], [sizeBefore, []]);
  driver.apply({ kind: "delete", key: "{t}1" });
  const { result } = driver.apply(clear);
  assert(result.kind === "txn");
  // An expired key is neither counted against the limit nor deleted. The reaper removes it.
  assertEquals(result.results[1], { kind: "deleteRange", deletedCount: TXN_RANGE_KEYS_MAX - 1 });
  assertEquals(driver.store.size, 1);
  driver.apply({ kind: "expire", limit: 10 });
  assertEquals(driver.lastEvents(), ["expire {t}x"]);
});
