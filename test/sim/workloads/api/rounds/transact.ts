// Checks `kv.transact` without contention: reads of its own writes, reruns after a conflict, and
// the calls that must commit nothing. `transact_turns.ts` adds contention.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import type { Entry, Kv, PontoonError, Transaction } from "../../../../../src/client/mod.ts";
import type { Round } from "./round.ts";
import { checkTransactTurns } from "./transact_turns.ts";

/** TTL that no clock fault reaches. */
const LONG_TTL_MS = 30 * 86_400_000;

/** Expects `work` to fail with `expected`, and lets any other failed request end the round. */
async function expectFailure(work: Promise<unknown>, expected: RegExp): Promise<void> {
  const error = await assertRejects(() => work, Error);
  if (!expected.test(`${error.name} ${(error as PontoonError).code} ${error.message}`)) throw error;
}

async function listAll(kv: Kv, prefix: string): Promise<unknown[]> {
  return (await Array.fromAsync(kv.list({ prefix }))).map(({ key, value }) => [key, value]);
}

/** Checks that a read-modify-write keeps a key's metadata and its exact numbers. */
async function checkMetadata({ kv, name }: Round): Promise<void> {
  const [key, contentType] = [`${name}-metadata`, "application/ld+json"];
  const { revision } = await kv.set(key, "[9007199254740993]", { contentType, ttlMs: LONG_TTL_MS });
  await kv.transact(async (tx) => {
    const entry = await tx.getEntry<string>(key, { json: "text" }) as Entry<string>;
    assertEquals([entry.revision, entry.ttlMs !== undefined], [revision, true]);
    const options = { contentType: entry.contentType, keepTtl: true, ifRevision: revision };
    tx.set(key, `[${entry.value}]`, options);
  });
  await expectFailure(
    kv.transact((tx) => tx.delete(key, { ifRevision: revision })),
    /condition-failed/,
  );
  const kept = await kv.get(key, { json: "text" }) as Entry;
  assertEquals(
    [kept.value, kept.contentType, kept.ttlMs !== undefined],
    ["[[9007199254740993]]", contentType, true],
  );
  await kv.transact((tx) => tx.touch(key, null, { ifRevision: kept.revision }));
  assertEquals((await kv.get(key) as Entry).ttlMs, undefined);
}

export async function checkTransact(round: Round): Promise<void> {
  const checks = [checkCalls, checkMetadata, checkTransactTurns];
  for (const check of round.isLast ? checks : [round.env.random.pick(checks)]) await check(round);
}

async function checkCalls({ env: { random }, kv, name }: Round): Promise<void> {
  const prefix = random.chance(0.5) ? `{${name}}` : `${name}/`;
  const [a, b, c, receipt] = [..."abcr"].map((letter) => prefix + letter);
  const values = [{ list: [1, null] }, "text", new Uint8Array([0, 255]), 7];
  const [first, second] = [random.pick(values), random.pick(values)];
  let ended: Transaction | undefined;
  await kv.transact(async (tx) => {
    ended = tx;
    tx.set(a, first);
    tx.set(b, second);
    assertEquals([await tx.get(a), await tx.get(b), await tx.get(c)], [first, second, undefined]);
  });
  assertThrows(() => ended!.delete(a), TypeError);
  await assertRejects(() => ended!.get(a), TypeError);

  // A key that appears in a listed range reruns the callback, even if it catches the error.
  let hasInserted = false;
  const counts = await kv.transact(async (tx) => {
    const before = await tx.list(prefix);
    if (!hasInserted) hasInserted = (await kv.set(c, "phantom")).ok;
    const after = await tx.list(prefix, { reverse: true }).catch(() => []);
    tx.delete(b);
    return [before.length, after.length, (await tx.list({ start: b, end: receipt })).length];
  });
  assertEquals(counts, [3, 3, 1]);

  const stop = new AbortController();
  const [callback, expected] = random.pick<[(tx: Transaction) => unknown, RegExp]>([
    [() => Promise.reject(new Error("from the callback")), /from the callback/],
    [(tx) => tx.increment(b, -1, { min: 0 }), /out-of-range/],
    [(tx) => tx.increment(c), /not-a-number/],
    [(tx) => (tx.increment(b), tx.get(b)), /^TypeError .*after incrementing/],
    [(tx) => tx.guard({ guard: { key: b, exists: true } }), /^GuardError/],
    [(tx) => tx.guard(undefined!), /^TypeError .*guard/],
    [(tx) => tx.list(prefix, { limit: -1 }), /^RangeError/],
    [(tx) => void tx.get(c).then(() => tx.delete(c)).catch(() => {}), /^TypeError .*Await all/],
    [(tx) => tx.set(receipt, 1), /^TypeError .*idempotency key/],
    [() => new Promise(() => stop.abort()), /aborted/],
  ]);
  const options = { idempotencyKey: receipt, signal: stop.signal };
  await expectFailure(kv.transact((tx) => (tx.delete(a), callback(tx)), options), expected);
  await expectFailure(kv.transact(() => 1, { idempotencyKey: c }), /idempotency-key-reused/);
  assertEquals(await listAll(kv, prefix), [[a, first], [c, "phantom"]]);

  const once = { idempotencyKey: receipt, idempotencyTtlMs: LONG_TTL_MS };
  assertEquals(await kv.transact(() => false, once), false);
  assertEquals(
    await kv.transact(() => assert(false, "the callback ran again"), once) as unknown,
    false,
  );
}
