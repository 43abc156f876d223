// Tests the retry loop of `kv.transact`: its deadline, backoff, queueing and commit.

import { assertEquals, assertRejects } from "@std/assert";
import { GuardError, PontoonError } from "../../../src/client/error.ts";
import { flush } from "../../support/virtual_clock.ts";
import { countedSignal, sdkError, settle } from "../stubs.ts";
import { CONFLICT, page, start } from "./support.ts";

const write = (tx) => tx.delete("k");

/** Returns a conflict queue that records its turns, which start with the given fields. */
function recordingQueue(isContended, fields = {}) {
  const turns = [];
  const join = ({ writes }, runMs) => {
    const turn = { writes, runMs, hasLeft: false, leave: () => turn.hasLeft = true, ...fields };
    turns.push(turn);
    return Object.assign(turn, { beginRun() {}, endRun() {} });
  };
  return { turns, join, isContended: () => isContended, mayBeNested: () => false };
}

Deno.test("a transaction pauses after each conflict, then reserves, and cleans up", async () => {
  const { signal, listeners } = countedSignal();
  const steps = [{}, CONFLICT, {}, CONFLICT, { reservation: "r" }];
  const { result, sent, timer } = start(steps, async (tx) => {
    tx.set("k", await tx.get("k") ?? 1);
  }, { signal });
  await result;
  await settle();
  const kinds = sent.map((one) =>
    one.reserve ? "reserve" : one.release ? "release" : one.then?.[0].op ?? one
  );
  assertEquals(kinds.join(" "), "get put pause get put pause reserve release");
  assertEquals([timer.pending.size, listeners()], [0, 0]);
});

Deno.test("a transaction whose snapshot is unavailable makes its next run without one", async () => {
  const steps = [page([]), CONFLICT, sdkError("deadline"), page([]), CONFLICT, page([])];
  const { result, sent } = start(steps, (tx) => tx.list("p"));
  assertEquals(await result, []);
  assertEquals(sent.filter((one) => one === "POST /keys/moment").length, 1);
});

Deno.test("a failed guard or ifRevision ends a transaction without another run", async () => {
  const guard = { key: "lock", exists: true };
  const guarded = start([CONFLICT, CONFLICT], (tx) => tx.guard({ guard }));
  await assertRejects(() => guarded.result, GuardError);
  const conditional = start([], (tx) => tx.delete("k", { ifRevision: 3 }));
  await assertRejects(() => conditional.result, PontoonError, "its revision is 0, not 3");
  assertEquals(conditional.sent.length, 1);
  await start([], (tx) => tx.delete("k", { ifRevision: 0 })).result;
});

Deno.test("a hanging callback ends at the deadline or on an abort", async () => {
  for (const code of ["deadline", "aborted"]) {
    const { signal, abort } = countedSignal();
    const { result, timer } = start([], () => new Promise(() => {}), { signal });
    const failure = assertRejects(() => result, PontoonError);
    if (code === "aborted") abort();
    else await timer.ringNext();
    assertEquals((await failure).code, code);
  }
});

Deno.test("a write that follows a read which the callback did not await fails the commit", async () => {
  const { result, sent } = start([], (tx) => {
    tx.set("a", 1);
    tx.get("b").then(() => tx.set("b", 1)).catch(() => {});
  });
  await assertRejects(() => result, TypeError, "Await all");
  assertEquals(sent.filter(({ then }) => then?.[0].op === "put"), []);
});

Deno.test("a transaction that is aborted beforehand never runs its callback", async () => {
  let runs = 0;
  const { result } = start([], () => runs++, { signal: AbortSignal.abort("why") });
  const { code, outcome, cause } = await assertRejects(() => result, PontoonError, "by its signal");
  assertEquals([code, outcome, cause, runs], ["aborted", "none", "why", 0]);
});

Deno.test("a writer yields to queued transactions, and commits in its turn without a pause", async () => {
  const turn = Promise.withResolvers();
  const queue = recordingQueue(true, { ready: turn.promise });
  const { result, sent } = start([], write, {}, { queue });
  await flush();
  assertEquals([sent, queue.turns[0].writes], [[], ["k"]]);
  turn.resolve();
  await result;
  assertEquals(
    [sent, queue.turns[0].hasLeft],
    [[{ if: [], then: [{ op: "delete", key: "k" }] }], true],
  );
});

Deno.test("a guard that still holds after a failed commit makes it a conflict of a writer", async () => {
  const guard = { key: "lock", exists: true };
  const queue = recordingQueue(false, { ready: Promise.resolve() });
  const { result, sent } = start([CONFLICT], (tx) => tx.guard({ guard }), {}, { queue });
  await result;
  const commit = { if: [guard], then: [] };
  assertEquals([sent, queue.turns.length], [[commit, { if: [guard] }, "pause", commit], 1]);
});

Deno.test("a callback's error ends the transaction and releases its snapshot", async () => {
  let saved;
  const steps = [page([]), CONFLICT, { snapshot: "s" }, page([])];
  const { result, sent } = start(steps, async (tx) => {
    await (saved = tx).list("p");
    throw new Error("mine");
  });
  await assertRejects(() => result, Error, "mine");
  assertEquals(sent.at(-1), "DELETE /keys/moment?snapshot=s");
  await assertRejects(() => saved.get("k"), TypeError, "after its callback ended");
});
