// Tests the commit of transactions that read nothing.

import { assertEquals } from "@std/assert";
import { TXN_OPERATIONS_MAX } from "../../../src/base/limits.ts";
import { commitWriteOnly, isWriteOnly } from "../../../src/redis/speculation/write_only.ts";
import { failureOf } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, get, increment, put, remove, spy, touch } from "../doubles.ts";

Deno.test("a plan is write-only if it unconditionally sets, deletes or expires keys", () => {
  const plain = [put(), remove(), touch({ kind: "none" })];
  assertEquals(isWriteOnly({ operations: plain }), true);
  assertEquals(isWriteOnly({ operations: [] }), false);
  for (
    const operation of [get(), increment(), put({ previous: true }), {
      ...remove(),
      previous: true,
    }]
  ) {
    assertEquals(isWriteOnly({ operations: [...plain, operation] }), false);
  }
});

async function commit(count: number, overrides = {}) {
  const submit = asyncSpy({ ok: true, results: [], timeMs: 5 });
  const context = {
    clock: new VirtualClock({ runsDeferred: true }),
    dispatcher: { checkEntryLimits: spy(), submit, ...overrides },
  };
  const work = { operations: Array(count).fill(remove()), reply: (_, timeMs) => timeMs };
  return { result: await commitWriteOnly({ context }, 7, work), submit, ...context };
}

Deno.test("a write-only commit yields before and after a large entry", async () => {
  for (const [count, yieldCount] of [[TXN_OPERATIONS_MAX, 0], [TXN_OPERATIONS_MAX + 1, 2]]) {
    const { result, clock } = await commit(count);
    assertEquals([result, clock.deferCount], [{ ok: true, reply: 5 }, yieldCount]);
  }
});

Deno.test("a write-only commit reports an exceeded limit without being sent, and passes on a failure", async () => {
  const { result, submit } = await commit(1, { checkEntryLimits: () => "too many" });
  assertEquals([result, submit.calls], [{ ok: true, reply: "too many" }, []]);
  assertEquals(
    (await commit(1, { submit: asyncSpy(failureOf("timeout")) })).result,
    failureOf("timeout"),
  );
});
