// Differential tests on random logs: the store against the reference model in `model.ts`, and
// against replicas that load snapshots along the way.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Level } from "../../src/base/levels.ts";
import type { Command, Idempotency, WatchEvent } from "../../src/store/mod.ts";
import { Model } from "./model.ts";
import { anyCommand, Driver, inSession, testSeed } from "./support.ts";
import { scanStore } from "./scan.ts";
import { eventsAfter } from "./events.ts";

// Keys, revisions and times come from small sets, so that commands interact.
const key = fc.constantFrom("a", "b", "c", "d", "\x00", "\xff", "ab", "b\x80");
const command = anyCommand({
  key,
  value: fc.nat(3).map((n) => new Uint8Array(n).fill(n)),
  contentType: fc.constantFrom("t", "u"),
  revision: fc.nat(30),
  ttlMs: fc.oneof(fc.integer({ min: 1, max: 20 }), fc.constant(200_000)),
});

const fingerprint = fc.integer({ min: 1, max: 2 });
const idempotency = fc.oneof(
  { weight: 2, arbitrary: fc.constant(undefined) },
  {
    weight: 1,
    arbitrary: fc.record<Idempotency & { kind: "key" }>({
      kind: fc.constant("key" as const),
      key: fc.constantFrom("k", "l", "m"),
      fingerprint: fingerprint.map((n) => new Uint8Array(16).fill(n)),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.tuple(fc.nat(2), fc.integer({ min: 1, max: 6 }), fc.nat(5), fingerprint)
      .map(([session, sequence, behind, print]) =>
        inSession(session, sequence, Math.max(0, sequence - behind), print)
      ),
  },
);

interface Step {
  readonly command: Command;
  readonly idempotency: Idempotency | undefined;
  readonly elapsedMs: number;
  /** Whether a new leader wrote this entry. */
  readonly elects: boolean;
  readonly reload: boolean;
  readonly start: string;
  readonly end: string | undefined;
}

const step: fc.Arbitrary<Step> = fc.record({
  command,
  idempotency,
  elapsedMs: fc.oneof(
    { weight: 10, arbitrary: fc.nat(5) },
    { weight: 1, arbitrary: fc.constantFrom(100_000, 299_999, 300_000, 900_000) },
    { weight: 1, arbitrary: fc.constant(-50) }, // The leader's clock is behind partition time.
  ),
  elects: fc.nat(9).map((n) => n === 0),
  reload: fc.nat(9).map((n) => n === 0),
  start: fc.oneof(fc.constant(""), key),
  end: fc.option(key, { nil: undefined }),
});
const steps = fc.array(step, { maxLength: 80, size: "max" });

function plain(events: readonly WatchEvent[] | undefined): unknown {
  return JSON.parse(JSON.stringify(events ?? "gone"));
}

Deno.test("Store matches the reference model on random logs", async () => {
  const counts: Record<string, number> = {};
  const property = fc.property(steps, (log) => {
    const driver = new Driver(Level.Leases);
    const model = new Model();
    let timeMs = 0;
    for (const { command, idempotency, elapsedMs, elects, start, end } of log) {
      timeMs = Math.max(0, timeMs + elapsedMs);
      if (elects) driver.term++;
      const applied = driver.apply(command, timeMs, idempotency);
      const isFirst = elects || driver.index === 1;
      const expected = model.apply(driver.index, command, timeMs, idempotency, isFirst);
      assertEquals(applied, expected);
      const label = applied.replayed ? "replayed" : applied.result.kind;
      counts[label] = (counts[label] ?? 0) + 1;

      const scanned = model.scan(start, end);
      assertEquals([...scanStore(driver.store, start, end)], scanned);
      assertEquals([...scanStore(driver.store, start, end, true)], scanned.reverse());
      assertEquals(driver.store.get(start), model.live(start));
      assertEquals(driver.store.nextExpiryMs(), model.nextExpiryMs());
      assertEquals(driver.store.timeMs, model.timeMs);
      assertEquals(driver.store.size, model.records.size);
    }
    const events = eventsAfter(driver.store, { revision: 0, subIndex: 0 }, 1e6);
    assertEquals(plain(events), plain(model.shownEvents()));
  });
  await fc.assert(property, { seed: testSeed(), numRuns: 150 });
  // The generators must reach every kind of result, or the test would be weaker than it looks.
  for (
    const label of [
      "put",
      "deleted",
      "touched",
      "not-found",
      "condition-failed",
      "txn",
      "txn-failed",
      "expired",
      "replayed",
      "idempotency-stale",
      "idempotency-key-reused",
    ]
  ) assert(counts[label] > 0, `no ${label} among ${JSON.stringify(counts)}`);
});

Deno.test("Store reaches the same state when it reloads from snapshots at random points", async () => {
  const property = fc.property(steps, (log) => {
    const straight = new Driver(Level.Leases);
    const reloaded = new Driver(Level.Leases);
    let timeMs = 0;
    for (const { command, idempotency, elapsedMs, elects, reload } of log) {
      timeMs = Math.max(0, timeMs + elapsedMs);
      if (elects) reloaded.term = ++straight.term;
      const applied = straight.apply(command, timeMs, idempotency);
      assertEquals(reloaded.apply(command, timeMs, idempotency), applied);
      if (!reload) continue;
      reloaded.reload();
      assertEquals(reloaded.hash(), straight.hash());
    }
    assertEquals(reloaded.hash(), straight.hash());
  });
  await fc.assert(property, { seed: testSeed(), numRuns: 100 });
});

Deno.test("Store.freeze() is isolated from entries that are applied later", async () => {
  const property = fc.property(steps, steps, (before, after) => {
    const driver = new Driver(Level.Leases);
    const run = (log: Step[]) => {
      for (const one of log) driver.apply(one.command, driver.timeMs, one.idempotency);
    };
    run(before);
    const scan = scanStore(driver.store);
    const records = [...scanStore(driver.store)];
    const frozen = driver.store.freeze();
    const twin = new Driver(Level.Leases);
    for (const one of before) twin.apply(one.command, twin.timeMs, one.idempotency);
    run(after);
    assertEquals([...scan], records);
    driver.store.replace(frozen);
    assertEquals(driver.hash(), twin.hash());
  });
  await fc.assert(property, { seed: testSeed(), numRuns: 50 });
});
