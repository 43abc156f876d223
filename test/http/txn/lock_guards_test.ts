// Tests when the guard of a lock is replaced with a comparison of its holder's key.

import { assertEquals } from "@std/assert";
import { TXN_RANGE_COMPARES_MAX } from "../../../src/base/limits.ts";
import { isLockGuard, resolveLockGuards } from "../../../src/http/txn/lock_guards.ts";
import { assertRows, createFailure, createService, FORWARD } from "../unit_fixtures.ts";

const TOKEN = "0000000000000007";
const GUARD = { target: "prefix", key: `{lock/a}/${TOKEN}`, exists: true };
const HOLDER = `${GUARD.key}/holder`;
const FAR = { kind: "delete", key: "far" };

const createTxn = (more) => ({ kind: "txn", compares: [GUARD], then: [FAR], else: [], ...more });
const createHeld = (records = [{ key: HOLDER }]) =>
  createService({ readMany: () => ({ ok: true, ranges: [records] }) });

Deno.test("a guard tests that a waiter with one whole fencing token exists", () =>
  assertRows((change) => isLockGuard({ ...GUARD, ...change }), [
    [{}, true],
    [{ key: `{election/a}/${TOKEN}` }, true],
    [{ target: "exists" }, false],
    [{ exists: false }, false],
    [{ key: `{queue/a}/${TOKEN}` }, false],
    [{ key: "{lock/a}/" }, false],
  ]));

Deno.test("a guard becomes a comparison of its holder's key, or of an absent key", async () => {
  const other = { target: "exists", key: "b", exists: false };
  for (const [records, key] of [[[{ key: HOLDER }], HOLDER], [[], GUARD.key]]) {
    const service = createHeld(records);
    const command = createTxn({ compares: [GUARD, other] });
    assertEquals(
      await resolveLockGuards(command, service, { ...FORWARD, forward: "never" }),
      createTxn({ compares: [other, { target: "exists", key, exists: true }] }),
    );
    const range = { start: GUARD.key, end: "{lock/a}/0000000000000008", limit: 1, reverse: false };
    const query = { keys: [], ranges: [range], ignoresValues: true };
    assertEquals(service.calls, [["readMany", 1, query, FORWARD]]);
  }
});

Deno.test("guards are replaced only if that lets the transaction span partitions", () => {
  return assertRows(async (more) => {
    const service = createHeld();
    return (await resolveLockGuards(createTxn(more), service, FORWARD)).compares[0].target;
  }, [
    [{}, "exists"],
    [{ then: [{ kind: "delete", key: "a" }] }, "prefix"],
    [{ then: [], else: [{ kind: "get", key: "far" }] }, "exists"],
    [{ compares: [GUARD, { ...GUARD, key: "{t}" }] }, "prefix"],
    [{ compares: Array(TXN_RANGE_COMPARES_MAX).fill(GUARD) }, "exists"],
    [{ compares: Array(TXN_RANGE_COMPARES_MAX + 1).fill(GUARD) }, "prefix"],
  ]);
});

Deno.test("a failed read of the holder fails the transaction", async () => {
  const failure = createFailure("no-leader");
  const service = createService({ readMany: () => failure });
  assertEquals(await resolveLockGuards(createTxn(), service, FORWARD), failure);
});
