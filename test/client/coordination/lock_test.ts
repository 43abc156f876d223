// Tests locks and elections against scripted transactions and long polls.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { acquire, leader, leaders, tryLock } from "../../../src/client/coordination/lock.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { flush } from "../../support/virtual_clock.ts";
import { callResponse, countedSignal, observe, sdkError, untilAborted } from "../stubs.ts";
import { VirtualTime } from "../virtual_time.ts";
import { DAY_MS, pollingCaller, scripted } from "./support.ts";

const FIRST = { succeeded: true, revision: 7 };
const QUEUED = { succeeded: false, revision: 7 };
const listOperations = (txn) => txn.calls.map(([{ then }]) => then[0].op);

/** Returns a caller whose long polls end only with their signal. */
const unanswered = () => ({ ...pollingCaller(), call: (_, { signal }) => untilAborted(signal) });

Deno.test("a candidate's Blob is stored as bytes", async () => {
  const txn = scripted(FIRST, {});
  const value = new Blob(["me"]);
  await using _lease = await acquire({ txn }, undefined, "election", "job", value, {
    ttlMs: DAY_MS,
  });
  const { prefix, value: stored, encoding } = txn.calls[0][0].then[1];
  assertEquals([prefix, atob(stored), encoding], ["{election/job}/", "me", "base64"]);
});

Deno.test("a holder's signal names the lock or the election", async () => {
  const subjects = { lock: 'The lock "job"', election: 'The leadership of "job"' };
  for (const [kind, subject] of Object.entries(subjects)) {
    const held = await acquire({ txn: scripted(FIRST, {}) }, undefined, kind, "job", null, {});
    await held.release();
    assertEquals(held.signal.reason.message, `${subject} was released`);
  }
});

Deno.test("a lock with an empty name is rejected, and leaves no timer behind", async () => {
  using time = new VirtualTime();
  await assertRejects(() => acquire({}, undefined, "lock", "", null, { timeoutMs: 50 }), TypeError);
  assertEquals(time.pendingMs, []);
});

Deno.test("a waiter whose entry is lost joins the queue again", async () => {
  using _time = new VirtualTime();
  const txn = scripted(QUEUED, {}, { ...QUEUED, revision: 9 });
  const caller = pollingCaller(sdkError("no-lease"), callResponse({ front: true }));
  assertEquals((await acquire({ txn }, caller, "lock", "job", null, {})).token, 9);
  assertEquals(caller.call.calls.map(([{ body }]) => JSON.parse(body).token), [7, 9]);
});

Deno.test("a lock wait that times out leaves the queue and reports the lock as held", async () => {
  using time = new VirtualTime();
  for (const [dropped, expected] of [[{}, "none"], [sdkError("deadline"), "unknown"]]) {
    for (const signal of [undefined, new AbortController().signal]) {
      const txn = scripted(QUEUED, dropped);
      const options = { timeoutMs: 50, signal };
      const wait = observe(acquire({ txn }, unanswered(), "lock", "job", null, options));
      await time.advance(49);
      assertEquals(wait.isDone, false);
      await time.advance(1);
      const { name, code, outcome, retryable } = wait.error;
      assertEquals([name, code, outcome, retryable], ["TimeoutError", "locked", expected, true]);
      assertEquals([listOperations(txn), time.pendingMs], [["grant", "drop"], []]);
    }
  }
});

Deno.test("a waiter that has to join again keeps its timeout", async () => {
  using time = new VirtualTime();
  const steps = scripted(QUEUED, {});
  const txn = (_document, { signal }) =>
    steps.calls.length < 2 ? steps() : untilAborted(signal).catch(scripted(sdkError("aborted")));
  const caller = pollingCaller(sdkError("no-lease"));
  const wait = observe(acquire({ txn }, caller, "lock", "job", null, { timeoutMs: 50 }));
  await time.advance(50);
  assertEquals(wait.error.code, "locked");
});

Deno.test("an aborted wait leaves the queue and throws the signal's reason", async () => {
  using time = new VirtualTime();
  const { signal, abort } = countedSignal();
  const txn = scripted(QUEUED, {});
  const wait = observe(acquire({ txn }, unanswered(), "lock", "job", null, { signal }));
  await flush();
  abort();
  await flush();
  assertEquals([wait.error.message, listOperations(txn)], ["stopped", ["grant", "drop"]]);
  assertEquals(time.pendingMs, []);
});

Deno.test("tryLock() leaves the queue if another waiter is ahead", async () => {
  using _time = new VirtualTime();
  for (
    const [joined, token, operations] of [
      [FIRST, 7, ["grant"]],
      [QUEUED, undefined, [
        "grant",
        "drop",
      ]],
    ]
  ) {
    const kv = { txn: scripted(joined, {}), list: () => [{ key: "other" }] };
    assertEquals(
      [(await tryLock(kv, "job", {}))?.token, listOperations(kv.txn)],
      [token, operations],
    );
  }
});

Deno.test("a failed tryLock() has an unknown outcome only if it could not leave the queue", async () => {
  using _time = new VirtualTime();
  for (const [dropped, outcome] of [[{}, "none"], [sdkError("deadline"), "unknown"]]) {
    const list = () => {
      throw sdkError("forbidden");
    };
    const txn = scripted(QUEUED, dropped);
    const error = await assertRejects(() => tryLock({ txn, list }, "job", {}), PontoonError);
    assertEquals([error.code, error.outcome], ["forbidden", outcome]);
    assertEquals(listOperations(txn), ["grant", "drop"]);
  }
});

Deno.test("leader() returns the oldest candidate, if there is one", async () => {
  const entries = [{ value: "new", createRevision: 9 }, { value: "old", createRevision: 4 }];
  const kv = { list: ({ prefix }) => prefix === "{election/job}/" ? entries : [] };
  assertEquals(await leader(kv, "job", {}), { value: "old", token: 4 });
  assertEquals(await leader(kv, "other", {}), undefined);
});

Deno.test("leaders() yields each change of the leader once, and closes its watch", async () => {
  const heads = [1, 1, 2, 2, undefined];
  const joined = { type: "put", revision: 3, createRevision: 3 };
  const events = [joined, { ...joined, revision: 4 }, { type: "delete" }, joined, {
    type: "expire",
  }];
  let isClosed = false;
  const kv = {
    watch: () => Object.assign(events, { close: () => isClosed = true }),
    list() {
      assert(heads.length > 0, "an update of an entry needs no list");
      const token = heads.shift();
      return token === undefined ? [] : [{ value: `v${token}`, createRevision: token }];
    },
  };
  const seen = await Array.fromAsync(leaders(kv as never, "job"));
  assertEquals(seen, [{ value: "v1", token: 1 }, { value: "v2", token: 2 }, undefined]);
  assert(isClosed);
  await assertRejects(() => leaders(kv as never, "job").next(), Error, "needs no list");
});

Deno.test("leaders() lists only after its watch is established, and again after a deletion", async () => {
  const ready = Promise.withResolvers();
  const lines = [[{ value: "v", createRevision: 1 }], []];
  const watch = Object.assign([{ type: "delete", revision: 5 }], {
    ready: ready.promise,
    close() {},
  });
  const seen = Array.fromAsync(leaders({ watch: () => watch, list: () => lines.shift() }, "job"));
  await flush();
  assertEquals(lines.length, 2);
  ready.resolve();
  assertEquals(await seen, [{ value: "v", token: 1 }, undefined]);
});

Deno.test("an abort ends leaders() without an error", async () => {
  const kv = { watch: () => ({ ready: Promise.reject(sdkError("aborted")), close() {} }) };
  assertEquals(await Array.fromAsync(leaders(kv, "job", AbortSignal.abort())), []);
});
