// Checks the parts of `kv.transact` that avoid conflicts, and the limits of one run.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Level, NEWEST_LEVEL } from "../../src/base/levels.ts";
import type { CallRequest } from "../../src/client/calls/call.ts";
import { GuardError, PontoonError } from "../../src/client/error.ts";
import {
  TRANSACT_GUARDS_MAX,
  TRANSACT_ITEMS_MAX_RELEASED,
  TRANSACT_KEYS_MAX,
  TRANSACT_OPERATIONS_MAX,
  TRANSACT_RANGES_MAX,
} from "../../src/client/limits.ts";
import { ConflictQueue } from "../../src/client/transact/conflict_queue.ts";
import { type Accesses, Footprint, type RunPlan } from "../../src/client/transact/footprint.ts";
import { ABSENT, ReadSet } from "../../src/client/transact/read_set.ts";
import { RunClaim } from "../../src/client/transact/run_claim.ts";
import { sendTxn } from "../../src/client/transact/send_txn.ts";
import { SnapshotReader, StaleRead } from "../../src/client/transact/snapshot_reader.ts";
import { transact } from "../../src/client/transact/transact.ts";
import { BufferedTransaction } from "../../src/client/transact/transaction.ts";
import type { Transaction, TransactOptions } from "../../src/client/transact/types.ts";
import type { TxnDocument } from "../../src/client/txn.ts";
import { callResponse, countedSignal, ManualTimer, observe, sdkError, settle } from "./stubs.ts";

const routingAt = (level: number) => ({ level, partitions: [1, 2], partitionOf: () => 2 });
const numbered = (count: number) => Array.from({ length: count }, (_, i) => `k${i}`);
const remaining = () => ({ timeoutMs: 9000 });

function run(reads: string[], writes: string[] = [], prefixes: string[] = []): Accesses {
  const ranges = prefixes.map((prefix) => ({ start: `${prefix}/`, end: `${prefix}0` }));
  return { reads: new Set(reads), writes, ranges };
}

function plan(runs: Accesses[], { level = NEWEST_LEVEL as number, isContended = false } = {}) {
  const footprint = new Footprint();
  return runs.map((accesses, i) => {
    footprint.add(accesses, false);
    return footprint.plan(routingAt(level) as never, i + 1, isContended);
  });
}

Deno.test("a read-only transaction pins its partition first, and then all partitions", () => {
  const pins = (accesses: Accesses, options = {}) =>
    plan([accesses, accesses, accesses], options).map(({ pin }) => pin);
  assertEquals(pins(run(["{t}a", "{t}b"])), [undefined, 2, "all"]);
  assertEquals(pins(run(["{t}a", "{u}b"])), [undefined, "all", "all"]);
  assertEquals(pins(run(numbered(32))), [undefined, "all", "all"]);
  assertEquals(pins(run(numbered(33))), ["all", "all", "all"]);
  assertEquals(pins(run([], [], ["{t}"])), [2, "all", "all"]);
  assertEquals(pins(run([], [], ["{t}"]), { isContended: true }), [undefined, 2, "all"]);
  assertEquals(pins({ ...run([]), ranges: [{ start: "{t}", end: "{u}" }] })[0], "all");
});

Deno.test("a writing transaction reserves all that its runs used after two conflicts", () => {
  const runs = [run(["a"], ["p/1"], ["p"]), run(["b"], [], ["q"])];
  assertEquals(plan(runs), [{ prefetch: ["a"] }, {
    prefetch: ["b"],
    reserve: [
      { key: "b", shared: true },
      { key: "p/1", shared: false },
      { key: "a", shared: true },
      { start64: "cC8", end64: "cDA", shared: false },
      { start64: "cS8", end64: "cTA", shared: true },
    ],
  }]);
  assertEquals(plan(runs, { level: Level.RangeComparisons - 1 })[1], {});
  assertEquals(plan(runs, { level: Level.Reservations - 1 })[1], { prefetch: ["b"] });
  assert(plan(runs, { level: Level.Reservations })[1].reserve);
});

Deno.test("a footprint counts guards as commits, and forgets old ranges at its limit", () => {
  const footprint = new Footprint();
  footprint.add(run([], [], numbered(TRANSACT_RANGES_MAX - 1)), false);
  assertEquals(footprint.commits, false);
  footprint.add(run([], [], ["x"]), true);
  assertEquals(footprint.accesses.ranges.length, TRANSACT_RANGES_MAX);
  footprint.add(run([], [], ["y"]), false);
  assertEquals([footprint.commits, footprint.accesses.ranges.length], [true, 1]);
});

Deno.test("a transaction waits for earlier writers of its reads, but not beyond their turn", async () => {
  const timer = new ManualTimer();
  const queue = new ConflictQueue(timer);
  const turns = [run([], ["p/1"]), run(["p/1"], ["p/1"]), run([], [], ["p"])]
    .map((accesses) => queue.join(accesses, 1));
  const states = turns.map(({ ready }) => observe(ready));
  const progress = () => [...states.map(({ isDone }) => isDone), queue.isContended(run(["p/1"]))];
  await settle();
  assertEquals(progress(), [true, false, false, true]);
  assertEquals(queue.isContended(run(["other"], ["p/1"], ["q"])), false);
  await timer.ringNext();
  assertEquals([progress(), turns[0].isOver], [[true, true, false, true], true]);
  turns[1].leave();
  turns[2].leave();
  await settle();
  assertEquals([progress(), timer.pending.size], [[true, true, true, false], 0]);
});

Deno.test("a read set detects a changed key and a key that appeared in a listed range", () => {
  const reads = new ReadSet();
  const added = [1, 2, 1].map((revision) => reads.add("b", { revision }));
  reads.addRange({ start: "a", end: "c" });
  assertEquals([added, reads.add("a", { revision: 1 })], [[true, false, true], false]);
  assertEquals([reads.get("a"), reads.get("c"), reads.keyCount], [ABSENT, undefined, 1]);
});

/** Returns a caller that records its requests. Each of `steps` is an error or response fields. */
function scripted(steps: (object | Error)[] = [], level: number = NEWEST_LEVEL) {
  const sent: (TxnDocument | string)[] = [];
  const call = ({ method, target, body }: CallRequest) => {
    const { unlogged: _, ...document } = JSON.parse(body as string ?? "{}");
    sent.push(body === undefined ? `${method} ${target}` : document);
    const step = steps.shift();
    if (step instanceof Error) return Promise.reject(step);
    const results = (document.then ?? []).map(() => ({ op: "get", revision: 0, record: null }));
    return Promise.resolve(callResponse({ succeeded: true, revision: 0, results, ...step }));
  };
  const caller = {
    routing: { ...routingAt(level), partitionOf: (key: string) => key.startsWith("far") ? 1 : 2 },
    call,
    execute: (make: () => CallRequest) => call(make()),
    runRounds: (send: () => unknown) => send(),
    sleep: () => sent.push("pause"),
    computeDeadline: (_: unknown, startedMs: number) => startedMs + 200_000,
    appliedAt: () => 4,
    noteAllApplied() {},
  } as never;
  return { caller, sent };
}

Deno.test("a run pins its snapshot once, reads from it and releases it once", async () => {
  for (const [pin, query] of [["all", ""], [2, "?partition=2"]] as const) {
    const { caller, sent } = scripted([{ snapshot: "s" }]);
    const claim = new RunClaim(caller, remaining, { pin });
    await claim.pin();
    await claim.pin();
    await claim.read({});
    claim.renew();
    claim.release();
    claim.release();
    assertEquals(sent, [
      `POST /keys/moment${query}`,
      { snapshot: "s" },
      "DELETE /keys/moment?moment=s",
    ]);
  }
  const failed = new RunClaim(scripted([sdkError("deadline")]).caller, remaining, { pin: 2 });
  await failed.pin();
  assertEquals([failed.hasPinFailed, failed.snapshot], [true, undefined]);
  const broken = new RunClaim(scripted([new RangeError()]).caller, remaining, { pin: 2 });
  await assertRejects(() => broken.pin(), RangeError);
});

const RESERVING: RunPlan = { reserve: [{ key: "k" }] };

Deno.test("a reservation is made once, and released once with or without a commit", async () => {
  for (const commits of [true, false]) {
    const { caller, sent } = scripted([{ reservation: "r" }]);
    const claim = new RunClaim(caller, remaining, RESERVING);
    assert(claim.isReserving);
    await claim.read({});
    await claim.read({});
    if (commits) await claim.commit({});
    claim.release();
    assertEquals(sent, [RESERVING, { reservation: "r" }, { reservation: "r", release: true }]);
  }
});

Deno.test("a run that may not reserve reads without a reservation", async () => {
  const read = { then: [{ op: "get", key: "k" }] } as const;
  const attempt = async (code: string, plan: RunPlan, document: TxnDocument) => {
    const { caller, sent } = scripted([sdkError(code)]);
    assert((await new RunClaim(caller, remaining, plan).read(document)).succeeded);
    return sent.slice(1);
  };
  assertEquals(await attempt("forbidden", RESERVING, read), [read]);
  assertEquals(await attempt("forbidden", RESERVING, {}), []);
  await assertRejects(() => attempt("forbidden", {}, read), PontoonError);
  await assertRejects(() => attempt("deadline", RESERVING, read), PontoonError);
});

Deno.test("a commit that is too large is retried only while expired keys are the cause", async () => {
  const compares = [{ start: "a", end: "b", others: false }] as const;
  const commit = { if: compares, then: [{ op: "delete", key: "k" }] } as const;
  const large = sdkError("txn-too-large");
  const cases: [TxnDocument, object[], string][] = [
    [commit, [large, large], "commit check pause check commit: true"],
    [commit, [large, {}, large], "commit check commit: txn-too-large"],
    [commit, [large, { succeeded: false }], "commit check: false"],
    [commit, [large, sdkError("odd")], "commit check: odd"],
    [commit, [sdkError("txn-too-large", { outcome: "unknown" })], "commit: txn-too-large"],
    [{ if: compares }, [sdkError("read-too-large")], "check check: true"],
    [{ then: commit.then }, [large], "commit: txn-too-large"],
  ];
  for (const [document, steps, expected] of cases) {
    const { caller, sent } = scripted(steps);
    const result = await sendTxn(caller, document, remaining)
      .then(({ succeeded }) => succeeded, ({ code }) => code);
    const kinds = sent.map((one) => typeof one === "string" ? one : one.then ? "commit" : "check");
    assertEquals(`${kinds.join(" ")}: ${result}`, expected);
  }
});

Deno.test("a malformed request is blamed on the feature level only if it needs a newer one", async () => {
  const comparing = (count: number) => ({
    if: numbered(count).map((key) => ({ key, revision: 0 })),
  });
  const leased = { if: [{ key: "k", lease: 1 }] };
  const cases: [TxnDocument, number, string][] = [
    [comparing(TRANSACT_ITEMS_MAX_RELEASED), Level.First, "invalid-body"],
    [comparing(TRANSACT_ITEMS_MAX_RELEASED + 1), Level.First, "more than 128 keys"],
    [leased, Level.RangeComparisons - 1, "use a lease as a guard"],
    [leased, Level.RangeComparisons, "invalid-body"],
  ];
  for (const [document, level, message] of cases) {
    const { caller } = scripted([sdkError("invalid-body")], level);
    await assertRejects(() => sendTxn(caller, document, remaining), PontoonError, message);
  }
});

function begin(steps: object[] = [], prefetch: string[] = []) {
  const { caller, sent } = scripted(steps);
  const reader = new SnapshotReader(
    caller,
    remaining,
    new RunClaim(caller, remaining, {}),
    prefetch,
  );
  return { reader, tx: new BufferedTransaction(reader, false), sent: sent as TxnDocument[] };
}

Deno.test("gets share a request with the prefetched keys, which is halved if too large", async () => {
  const { tx, sent } = begin([sdkError("read-too-large")], ["b", "c"]);
  await Promise.all([tx.get("a"), tx.get("b")]);
  await tx.get("c");
  const keys = sent.map(({ then }) => then!.map((one) => (one as { key: string }).key).join(""));
  assertEquals(keys, ["abc", "ab", "c"]);
  await assertRejects(() => begin([sdkError("read-too-large")]).tx.get("a"), PontoonError);
});

Deno.test("a read set of more than 32 keys is validated only if a new key has changed", async () => {
  const { tx, sent } = begin([{}, {}, {}, { succeeded: false }]);
  await Promise.all(numbered(32).map((key) => tx.get(key)));
  for (const key of ["a", "b", "c"]) await tx.get(key);
  assertEquals(sent.map((one) => one.since ?? one.if?.length), [0, 32, { 2: 4 }, { 2: 4 }, 34]);
});

Deno.test("a failed read ends the run, and a lost snapshot counts as a conflict", async () => {
  const { tx, reader, sent } = begin([sdkError("history-gone")]);
  await assertRejects(() => tx.get("a"), StaleRead);
  await assertRejects(() => tx.get("b"), StaleRead);
  await assertRejects(() => reader.finish(), StaleRead);
  assertEquals(sent.length, 1);
});

Deno.test("a run accepts writes and guards up to their limits, and nothing after its end", async () => {
  const { tx } = begin();
  for (let i = 0; i < TRANSACT_OPERATIONS_MAX; i++) tx.delete("k");
  assertThrows(() => tx.delete("k"), RangeError, "writes");
  const holders = numbered(TRANSACT_GUARDS_MAX + 1).map((key) => ({
    guard: { key, exists: true },
  }));
  for (const holder of [...holders.slice(1), holders[1]]) tx.guard(holder);
  assertThrows(() => tx.guard(holders[0]), RangeError, "guards");
  assertThrows(() => tx.guard({} as never), TypeError, "Cannot use this guard");
  tx.end();
  await assertRejects(() => tx.get("k"), TypeError, "after its callback ended");
  tx.checkComplete();
  assertThrows(() => tx.guard(holders[1]), TypeError, "after its callback ended");
  assertThrows(() => tx.checkComplete(), TypeError, "Await all");
});

Deno.test("a run reads its own values and TTLs", async () => {
  const { tx } = begin();
  const lease = { id: 1 } as never;
  const read = async (key: string) => {
    const { value, ttlMs } = await tx.getEntry(key) as { value: unknown; ttlMs?: number };
    return [value, ttlMs];
  };
  tx.set("k", "a", { ttlMs: 5 });
  tx.set("k", { b: 1 }, { keepTtl: true });
  assertEquals(await read("k"), [{ b: 1 }, 5]);
  tx.touch("k", null);
  assertEquals(await read("k"), [{ b: 1 }, undefined]);
  tx.delete("k");
  tx.touch("k", 5);
  tx.touch("absent", 5);
  tx.set("k", Uint8Array.of(255), { keepTtl: true, contentType: "text/plain" });
  assertEquals(await read("k"), [Uint8Array.of(255), undefined]);
  assertEquals(await read("absent"), [null, undefined]);
  tx.increment("n");
  await assertRejects(() => tx.get("n"), TypeError, "after incrementing");
  assertThrows(() => tx.set("k", 1, { ttlMs: 5, keepTtl: true }), TypeError, "more than one");
  assertThrows(() => tx.increment("k", 1, { ttlMs: 5, lease }), TypeError, "more than one");
  assertThrows(() => tx.delete("k", { ifRevision: -1 }), RangeError);
});

Deno.test("an empty list sends no request, and an invalid limit is rejected", async () => {
  const { tx, sent } = begin();
  assertEquals(await tx.list("p", { limit: 0 }), []);
  assertEquals([await tx.list({ start: "a", end: "a" }), sent], [[], []]);
  for (const limit of [-1, 0.5]) await assertRejects(() => tx.list("p", { limit }), RangeError);
});

const page = (keys: string[], revision = 1) => ({
  keys: keys.map((key) => ({ key, value: "v", revision, contentType: "text/plain" })),
  cursor: null,
  applied: {},
});

Deno.test("a list with a limit depends only on the keys up to its last result", async () => {
  for (const reverse of [false, true]) {
    const { tx, reader, sent } = begin([page(reverse ? ["d", "c", "b"] : ["b", "c", "d"])]);
    tx.set("c", "mine");
    tx.delete("bb");
    const found = await tx.list({ start: "a", end: "z" }, { limit: 2, reverse });
    assertEquals(found.map(({ value }) => value), ["v", "mine"]);
    const known = ["a", "b", "c", "d", "y"].filter((key) => reader.reads.get(key));
    assertEquals(known, reverse ? ["c", "d", "y"] : ["a", "b", "c"]);
    assertEquals([String(sent[0]).endsWith("limit=3"), sent[1].if?.length], [true, 3]);
  }
});

Deno.test("a list or a TTL that contradicts an earlier read is a conflict", async () => {
  const listed = begin([{}, page(["a"])]).tx;
  await listed.get("a");
  await assertRejects(() => listed.list("a"), StaleRead);
  const found = { results: [{ op: "get", revision: 1, record: page(["a"]).keys[0] }] };
  const entry = await begin([found, { revision: 1, ttlMs: 5 }]).tx.getEntry("a");
  assertEquals((entry as { ttlMs?: number }).ttlMs, 5);
  await assertRejects(() => begin([found, { revision: 2 }]).tx.getEntry("a"), StaleRead);
});

Deno.test("a run reads keys and lists ranges up to their limits", async () => {
  const ranged = begin(numbered(2 * TRANSACT_RANGES_MAX + 1).map(() => page([]))).tx;
  for (const name of numbered(TRANSACT_RANGES_MAX)) await ranged.list(`${name}/`);
  await assertRejects(() => ranged.list("x"), RangeError, "ranges");
  const { tx, reader } = begin([{}, page(numbered(TRANSACT_KEYS_MAX - 1))]);
  await reader.getReceipt("receipt");
  await tx.list("k", { keysOnly: true });
  await tx.get("last");
  await assertRejects(() => tx.get("excess"), RangeError, "keys");
});

/** Starts `kv.transact` against scripted responses. */
function start(
  steps: object[],
  callback: (tx: Transaction) => unknown,
  options: TransactOptions = {},
  level?: number,
) {
  const { caller, sent } = scripted(steps, level);
  const timer = new ManualTimer();
  const result = transact(caller, timer, new ConflictQueue(timer), callback, options);
  return { result, timer, sent: sent as TxnDocument[] };
}

const CONFLICT = { succeeded: false };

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

Deno.test("a receipt names the other partitions of its commit, and a replay reads them", async () => {
  const options = { idempotencyKey: "id", idempotencyTtlMs: 2000 };
  const first = start([], (tx) => {
    for (const key of ["near", "far"]) tx.delete(key);
    return 7;
  }, options);
  assertEquals(await first.result, 7);
  const { value, ttl, contentType } = first.sent[1].then![2] as never;
  assertEquals([JSON.parse(value), ttl], [{ result: 7, keys: ["ZmFy"] }, 2]);
  const stored = (value: object, contentType: string) => ({
    results: [{ op: "get", revision: 1, record: { key: "id", revision: 1, value, contentType } }],
  });
  const replay = start([stored(JSON.parse(value), contentType)], () => 8, options);
  assertEquals([await replay.result, replay.sent[1].if?.length], [7, 1]);
  const old = start([stored({ result: 7 }, contentType), page([])], () => 8, options);
  assertEquals([await old.result, String(old.sent[1]).startsWith("GET /keys?")], [7, true]);
  const misuses: [object[], (tx: Transaction) => unknown, TransactOptions, string][] = [
    [[stored({}, "application/json")], () => 8, options, "it holds other data"],
    [[], (tx) => tx.delete("id"), options, "it is the idempotency key"],
    [[], () => new Map(), options, "an instance of Map"],
    [[], () => 8, { idempotencyTtlMs: 0 }, "ttlMs must be"],
    [[], () => 8, { ttlMs: 1 } as never, "Unknown option"],
  ];
  for (const [steps, callback, given, message] of misuses) {
    await assertRejects(() => start(steps, callback, given).result, Error, message);
  }
});
