// Tests that idempotency keys, sessions and leases are scoped to owners, who share the quotas.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { IDEMPOTENCY_RETENTION_MS, LEASED_KEYS_MAX, LEASES_MAX } from "../../src/base/limits.ts";
import { IdempotencyTable } from "../../src/store/idempotency_table.ts";
import { BatchedEntryBuilder } from "../../src/store/entries/batched_entry.ts";
import {
  type Command,
  decodeEnvelope,
  encodeEnvelope,
  type Idempotency,
  isBatchable,
  type TxnOperation,
} from "../../src/store/mod.ts";
import type { LeaseCaller } from "../../src/store/types.ts";
import { largeTest } from "../support/scale.ts";
import { generator } from "./random.ts";
import { bareKey, Driver, inSession, put, testSeed } from "./support.ts";

const [A, B, C] = ["aaaaaaaa", "bbbbbbbb", "cccccccc"];
const by = (owner: string, idempotency: Idempotency): Idempotency => ({ ...idempotency, owner });

/** Applies a put. Returns "replayed", or the kind of its result. */
function write(driver: Driver, idempotency: Idempotency): string {
  const { replayed, result } = driver.apply(put("k"), driver.timeMs, idempotency);
  return replayed ? "replayed" : result.kind;
}

const KINDS = {
  key: (fingerprint = 1) => bareKey("order-1", fingerprint),
  session: (fingerprint = 1) => inSession(1, 1, 0, fingerprint),
};

for (const [kind, named] of Object.entries(KINDS)) {
  Deno.test(`two owners use the same ${kind} independently, also after a snapshot`, () => {
    const driver = new Driver(Level.Owners);
    assertEquals([A, B].map((owner) => write(driver, by(owner, named()))), ["put", "put"]);
    assertEquals(write(driver, by(C, named(2))), "put");
    const hash = driver.hash();
    driver.reload();
    assertEquals(driver.hash(), hash);
    assertEquals(driver.apply(put("k"), 0, by(B, named())).appliedIndex, 2);
    assertEquals(write(driver, by(A, named(2))), "idempotency-key-reused");
  });

  Deno.test(`a retry with the same ${kind} is recognized while the feature level rises`, () => {
    const before = new Driver(Level.Owners - 1);
    write(before, by(A, named()));
    assertEquals(write(before, by(B, named(2))), "idempotency-key-reused", "owners are ignored");
    before.apply({ kind: "level", level: Level.Owners });
    assertEquals(write(before, by(A, named())), "replayed");
    assertEquals(write(before, by(B, named(2))), "put");

    // The retry goes through a node that has not learned of the new level yet.
    const after = new Driver(Level.Owners);
    write(after, by(A, named()));
    assertEquals([write(after, named()), write(after, named(2))], ["replayed", "put"]);
    after.advance(IDEMPOTENCY_RETENTION_MS);
    assertEquals(write(after, named()), "put");
  });
}

Deno.test("an acknowledgement affects no other owner's session, but survives the upgrade", () => {
  const driver = new Driver(Level.Owners);
  write(driver, by(A, inSession(1, 1)));
  write(driver, by(B, inSession(1, 100, 99)));
  assertEquals(write(driver, by(A, inSession(1, 1))), "replayed");
  assertEquals(write(driver, by(A, inSession(1, 2))), "put");
  write(driver, inSession(2, 5, 4));
  assertEquals(write(driver, by(A, inSession(2, 4))), "idempotency-stale");
});

Deno.test("an owner that fills its idempotency quota leaves capacity for other owners", () => {
  const fills = {
    keys: [(i: number) => bareKey(`k${i}`), { outcomes: 40 }],
    outcomes: [(i: number) => inSession(i, 1), { outcomes: 40 }],
    sessions: [(i: number) => inSession(i, 1), { sharedSessions: 40 }],
    bytes: [(i: number) => bareKey(`${1000 + i}`), { sizeBytes: 40 * (160 + 4 + 9) }],
  } as const;
  for (const [name, [named, bound]] of Object.entries(fills)) {
    const table = new IdempotencyTable({
      sessions: 1e6,
      sharedSessions: 1e6,
      outcomes: 1e6,
      sizeBytes: 1e9,
      ...bound,
    });
    const fill = (owner: string, timeMs: number) => {
      for (let count = 0;; count++) {
        const idempotency = by(owner, named(count));
        if (table.begin(idempotency, timeMs, Level.Owners).kind !== "new") return count;
        table.cacheResult(idempotency, 1, { kind: "not-found" }, timeMs, Level.Owners);
      }
    };
    assertEquals([A, B, C].map((owner) => fill(owner, 0)), [40, 20, 10], name);
    table.purge(IDEMPOTENCY_RETENTION_MS, Infinity);
    assertEquals(fill(C, IDEMPOTENCY_RETENTION_MS), 40, name);
  }
});

Deno.test("writes with owners have the same results in batched entries as in separate entries", () => {
  const random = generator(testSeed());
  const [shared, single] = [new Driver(Level.Owners), new Driver(Level.Owners)];
  for (let step = 1; step <= 300; step++) {
    const named = random(2) === 0
      ? bareKey(`k${random(9)}`, random(2))
      : inSession(random(2), 1 + random(20));
    const idempotency = random(5) === 0 ? named : by([A, B][random(2)], named);
    const command: Command = [
      put("k", String(step), { ttlMs: 5 }),
      put("k", "", { condition: { kind: "absent" } }),
      { kind: "delete", key: "k" } as const,
    ][random(3)];
    const envelope = encodeEnvelope({ timeMs: 0, command, idempotency });
    assertEquals(decodeEnvelope(envelope).idempotency, idempotency);
    const batcher = new BatchedEntryBuilder();
    assert(isBatchable(envelope) && batcher.tryReserve(envelope, 0, envelope.length));
    batcher.add(envelope, 0, envelope.length, true);
    const results = shared.store.applyBatched(step, batcher.take(), true, 1);
    assertEquals(results.at(0), single.apply(command, 0, idempotency));
  }
  assertEquals(shared.hash(), single.hash());
});

// deno-lint-ignore no-explicit-any
function run(driver: Driver, caller: LeaseCaller, then: TxnOperation[]): any {
  return driver.apply({ kind: "txn", compares: [], then, else: [], caller }).result;
}

const grant = (key: string, ttlMs = 1000): TxnOperation => ({ kind: "grant", key, ttlMs });
const attach = (key: string, lease: number): TxnOperation => ({
  kind: "put",
  key,
  value: new Uint8Array(),
  contentType: "text/plain",
  expiry: { kind: "lease", lease },
});

largeTest("an owner that fills its lease quota leaves capacity for other owners", () => {
  const driver = new Driver(Level.Owners);
  for (let i = 0; i < LEASES_MAX; i++) {
    assertEquals(run(driver, { owner: A }, [grant("a")]).kind, "txn");
  }
  assertEquals(run(driver, { owner: A }, [grant("a")]).error, "too-many-leases");
  assertEquals(run(driver, { owner: B }, [grant("b")]).kind, "txn");
  driver.reload();
  assertEquals(run(driver, { owner: A }, [grant("a")]).error, "too-many-leases");
  assertEquals(run(driver, { owner: B }, [grant("b")]).kind, "txn");
  driver.advance(1000);
  assertEquals(run(driver, { owner: A }, [grant("a")]).kind, "txn");
});

largeTest("an owner that fills its quota of leased keys leaves capacity for other owners", () => {
  for (const level of [Level.Owners - 1, Level.Owners]) {
    const driver = new Driver(level);
    const lease = run(driver, { owner: A }, [grant("a")]).revision;
    for (let i = 0; i < LEASED_KEYS_MAX; i += 2000) {
      const then = Array.from({ length: 2000 }, (_, j) => attach(`a${i + j}`, lease));
      assertEquals(run(driver, { owner: A }, then).kind, "txn");
    }
    driver.reload();
    assertEquals(run(driver, { owner: A }, [grant("a"), attach("a", 0)]).error, "too-many-leases");
    const other = run(driver, { owner: B }, [grant("b"), attach("b", 0)]);
    assertEquals(other.error, level === Level.Owners ? undefined : "too-many-leases");
    for (const key of ["a0", "a1"]) driver.apply({ kind: "delete", key });
    assertEquals(run(driver, { owner: A }, [attach("a", lease)]).kind, "txn");
  }
});

Deno.test("a key can be attached only to a lease within the caller's prefixes", () => {
  const driver = new Driver(Level.Owners);
  const lease = run(driver, { owner: A }, [grant("a/lease")]).revision;
  const attachAs = (prefixes?: string[]) =>
    run(driver, { owner: B, prefixes }, [attach("b/k", lease)]).error;
  assertEquals(
    [attachAs(["b/"]), attachAs(["b/", "a/"]), attachAs()],
    ["no-lease", undefined, undefined],
  );
});

largeTest("a full quota of leased keys admits a key that it already counts", () => {
  for (const level of [Level.Owners - 1, Level.Owners]) {
    const driver = new Driver(level);
    const foreign = run(driver, { owner: B }, [grant("b")]).revision;
    const [lease, second] = [1, 2].map(() => run(driver, { owner: A }, [grant("a")]).revision);
    for (let i = 0; i < LEASED_KEYS_MAX; i += 2000) {
      run(driver, { owner: A }, Array.from({ length: 2000 }, (_, j) => attach(`a${i + j}`, lease)));
    }
    // Entries of earlier levels replay as they always did.
    const expected = level === Level.Owners ? undefined : "too-many-leases";
    assertEquals(run(driver, { owner: A }, [attach("a0", lease)]).error, expected);
    assertEquals(run(driver, { owner: A }, [attach("a0", second)]).error, expected);
    assertEquals(run(driver, { owner: A }, [attach("new", lease)]).error, "too-many-leases");
    run(driver, { owner: B }, [attach("b", foreign)]);
    assertEquals(run(driver, { owner: A }, [attach("b", lease)]).error, "too-many-leases");
  }
});
