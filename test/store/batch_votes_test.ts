// Tests of how a participant votes on a batch of transactions, and commits it.

import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { CodecError } from "../../src/base/codec.ts";
import { Level, readEntryLevel } from "../../src/base/levels.ts";
import { decodeEnvelope, editsFromJson, encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import {
  formatRequest,
  joinMembers,
  mayJoinBatch,
  splitMembers,
  toRefusedResults,
} from "../../src/store/txn/batch.ts";
import { InvariantError } from "../../src/base/assert.ts";
import { scale } from "../support/scale.ts";
import { bareKey, Driver, inSession, put, testSeed } from "./support.ts";
import {
  after,
  deleteOf,
  editOf,
  getOf,
  prepareOf,
  putOf,
  rangeIs,
  SET,
  touchOf,
  txn,
  valueIs,
} from "./builders.ts";
import { eventsAfter } from "./events.ts";
import { times } from "../support/arrays.ts";

const newDriver = () => new Driver(Level.BatchedTransactions);
const attempt = (number) => ({ node: "n", boot: 1, number });
const add = (key, amount) => ({
  kind: "increment",
  key,
  amount: BigInt(amount),
  min: 0n,
  contentType: "text/plain",
});
const append = (key) => ({ kind: "append", key, bytes: utf8Bytes("x"), contentType: "text/plain" });
const exists = (key, exists = true) => ({ target: "exists", key, exists });
const member = (then, compares = [], idempotency?) => ({
  idempotency,
  txn: { kind: "txn", compares, then, else: [], limits: txnLimits() },
});

function batch(number, members, workSizeBytes = 1e6, answerSizeBytes = 1e6) {
  const allowance = { workSizeBytes, answerSizeBytes };
  const head = { kind: "prepare", attempt: attempt(number), participants: [1, 2], allowance };
  return { ...head, ticket: number, ...joinMembers(members, txnLimits()) };
}

/** Returns `prepared`, `busy`, or the verdicts. */
function vote(driver, ...args) {
  const { result } = driver.apply(batch(...args));
  return result.verdicts ?? result.kind;
}

const commit = (driver, number) =>
  driver.apply({ kind: "settle", attempt: attempt(number), commits: true });

Deno.test("a batch survives encoding, and one whose members do not add up is rejected", () => {
  const owned = { ...inSession(1, 2), owner: "12345678" };
  const command = batch(7, [member([add("a", 1)], [exists("b")], owned), member([put("c")])]);
  const entry = encodeEnvelope({ timeMs: 0, command });
  assertEquals(readEntryLevel(entry), Level.BatchedTransactions);
  const decoded = decodeEnvelope(entry).command;
  assertEquals([decoded.ticket, decoded.members], [7, command.members]);
  assertEquals(splitMembers(decoded).map(({ txn }) => txn.then[0].key), ["a", "c"]);
  for (const wrong of [{ members: command.members.slice(1) }, { ticket: undefined }]) {
    assertThrows(
      () => encodeEnvelope({ timeMs: 0, command: { ...command, ...wrong } }),
      CodecError,
    );
  }
});

Deno.test("one entry commits all members, each at its own revision", () => {
  const driver = newDriver();
  const members = [1, 2, 3].map((n) => member([add("k", n)], [], bareKey(`r${n}`)));
  assertEquals(vote(driver, 1, members), "prepared");
  driver.reload();
  assertEquals(driver.put("k").result.kind, "busy");
  const { result, appliedIndex } = commit(driver, 1);
  const expected = [["1", 3], ["3", 4], ["6", 5]];
  assertEquals(result.results.map(({ value, revision }) => [value, revision]), expected);
  assertEquals([appliedIndex, driver.store.transactions.locks.size], [5, 0]);
  const events = eventsAfter(driver.store, { revision: 2, subIndex: 0 }, 10);
  assertEquals(events.map(({ revision, subIndex }) => [revision, subIndex]), [
    [3, 0],
    [4, 0],
    [5, 0],
  ]);
  driver.reload();
  assertEquals(driver.put("other").result.revision, 6);
  const replay = driver.apply(members[1].txn, 0, members[1].idempotency);
  assertEquals([replay.replayed, replay.appliedIndex], [true, 4]);
  assertEquals(replay.result.results, [result.results[1]]);
});

Deno.test("a batch with an objection locks nothing", () => {
  const driver = newDriver();
  const members = [member([add("a", 1)]), member([add("b", -1)])];
  assertEquals(vote(driver, 1, members), ["accepted", "alone"]);
  assertEquals(driver.store.transactions.locks.size, 0);
  assertEquals(driver.apply({ kind: "ask", attempt: attempt(1) }).result.kind, "never");
});

Deno.test("a member that fails only behind an earlier member is deferred", () => {
  const driver = newDriver();
  driver.put("stock", "1");
  const buy = (name) => member([add("stock", -1)], [], bareKey(name));
  assertEquals(vote(driver, 1, [buy("a"), buy("b")]), ["accepted", "deferred"]);
  assertEquals(vote(driver, 2, [buy("b"), member([add("other", 1)])]), "prepared");
});

Deno.test("a member that compares an earlier member's write is deferred", () => {
  const create = member([put("k")], [exists("k", false)]);
  assertEquals(vote(newDriver(), 1, [create, create]), ["accepted", "deferred"]);
});

Deno.test("a false comparison is final, so a delayed attempt cannot commit", () => {
  const driver = newDriver();
  const guarded = member([put("x")], [exists("open")], bareKey("r"));
  assertEquals(vote(driver, 1, [member([put("open")]), guarded]), ["accepted", "false"]);
  driver.put("open");
  assertEquals(driver.apply(guarded.txn, 0, guarded.idempotency).result.succeeded, false);
});

Deno.test("a request is accepted at most once, within a batch and across batches", () => {
  const driver = newDriver();
  const write = member([add("k", 1)], [], bareKey("write"));
  assertEquals(vote(driver, 1, [write, write]), ["accepted", "deferred"]);
  const read = member([], [exists("absent", false)], bareKey("read"));
  assertEquals(vote(driver, 2, [write, read]), "prepared");
  // The lock on the compared key is shared, so only the identity excludes the retry.
  assertEquals(vote(driver, 3, [read]), ["alone"]);
  commit(driver, 2);
  assertEquals(vote(driver, 4, [write]), ["alone"]);
});

Deno.test("all members share one allowance, and failed trials count against it", () => {
  const driver = newDriver();
  driver.put("big", "x".repeat(10_000));
  const failing = member([append("big"), add("stock", -1)]);
  const verdicts = vote(driver, 1, Array(20).fill(failing), 50_000);
  assertEquals([verdicts[0], verdicts.at(-1)], ["alone", "deferred"]);
  assert(verdicts.filter((one) => one === "alone").length <= 5, `${verdicts}`);
  assertEquals(vote(driver, 2, [member([append("big")])], 100), ["alone"]);
  const read = member([{ kind: "get", key: "big" }]);
  assertEquals(vote(driver, 3, [read, read], 1e6, 15_000), ["accepted", "deferred"]);
});

Deno.test("members with leased keys run alone, and below level 24 also those with ranges", () => {
  const driver = newDriver();
  const leased = { ...put("leased"), expiry: { kind: "lease", lease: 0 } };
  driver.apply(member([{ kind: "grant", key: "leased", ttlMs: 100 }, leased]).txn);
  const range = member([], [{ target: "range", key: "r", end: "s" }]);
  assertEquals(vote(driver, 1, [member([put("leased")]), range]), ["alone", "alone"]);
});

Deno.test("members that create or touch a large collection run alone", () => {
  const driver = newDriver();
  const contentType = "application/x-redis-list+json";
  const { edits } = editsFromJson(contentType, '["item"]', true);
  const create = member(
    [{ kind: "edit", key: "list", contentType, isNew: true, edits }],
    [{ target: "revision", key: "list", operator: "=", revision: 0 }],
  );
  assertEquals(vote(driver, 1, [create]), ["alone"]);
  driver.apply(create.txn);
  assertEquals(vote(driver, 2, [member([{ kind: "get", key: "list" }])]), ["alone"]);
});

Deno.test("a committed batch has the effect of its members in sequence", async () => {
  const key = fc.constantFrom("a", "b", "c");
  const operation = fc.oneof(
    fc.tuple(key, fc.integer({ min: -2, max: 3 })).map(([key, by]) => add(key, by)),
    fc.tuple(key, fc.option(fc.constant(5), { nil: undefined }))
      .map(([key, ttlMs]) => put(key, "1", { ttlMs })),
    key.map(append),
    key.map((key) => ({ kind: "get", key })),
    key.map((key) => ({ kind: "delete", key })),
  );
  const anyMember = fc.tuple(
    fc.array(operation, { minLength: 1, maxLength: 3 }),
    fc.array(fc.tuple(key, fc.boolean()).map(([key, is]) => exists(key, is)), { maxLength: 1 }),
    fc.constantFrom("undo", "continue"),
  ).map(([then, compares, onFailure]) => ({ txn: { ...member(then, compares).txn, onFailure } }));
  const property = fc.property(fc.array(anyMember, { minLength: 1, maxLength: 8 }), (members) => {
    const [batched, serial] = [newDriver(), newDriver()];
    for (const driver of [batched, serial]) driver.put("a", "2", { ttlMs: 5 });
    let number = 0;
    for (let verdicts; (verdicts = vote(batched, ++number, members)) !== "prepared";) {
      members = members.filter((_, i) => verdicts[i] === "accepted");
      if (members.length === 0) return;
    }
    serial.index = batched.index;
    const results = members.flatMap(({ txn }) => serial.apply(txn).result.results);
    for (const driver of [batched, serial]) driver.timeMs = 10;
    const plain = (value) => JSON.parse(JSON.stringify(value));
    assertEquals(plain(commit(batched, number).result.results), plain(results));
    serial.advance(10);
    for (const key of "abc") assertEquals(batched.store.get(key), serial.store.get(key));
  });
  await fc.assert(property, { seed: testSeed(), numRuns: scale(20, 200) });
});

Deno.test("from level 24, a relative TTL starts at the commit, and an absolute one stays", () => {
  const after = (ttlMs) => ({ kind: "after", ttlMs });
  const expiring = (key, expiry) => ({ ...put(key, "1"), expiry });
  const then = [
    expiring("relative", after(100)),
    add("relative", 1),
    { kind: "touch", key: "relative", expiry: after(100), only: "earlier" },
    { kind: "get", key: "relative" },
    expiring("absolute", after(100)),
    { kind: "touch", key: "absolute", expiry: { kind: "at", timeMs: 2000 } },
    add("kept", 1),
  ];
  for (const [level, expectedMs] of [[Level.Tiering, 100], [Level.Reservations, 550]]) {
    const driver = new Driver(level);
    driver.put("kept", "1", { ttlMs: 1000 });
    assertEquals(vote(driver, 1, [member(then)]), "prepared");
    driver.reload();
    driver.timeMs = 450;
    const { results } = commit(driver, 1).result;
    assertEquals([results[2].touched, results[3].record.expiresAtMs], [false, expectedMs]);
    assertEquals(
      ["relative", "absolute", "kept"].map((key) => driver.store.get(key)?.expiresAtMs),
      [expectedMs > 450 ? expectedMs : undefined, 2000, 1000],
    );
  }
});

Deno.test("a member that compares an earlier member's TTL is deferred", () => {
  const expiry = { kind: "after", ttlMs: 100 };
  const members = [
    member([{ ...put("k"), expiry }]),
    member([{ kind: "touch", key: "k", expiry, only: "earlier" }]),
  ];
  assertEquals(vote(new Driver(Level.Reservations), 1, members), ["accepted", "deferred"]);
});

Deno.test("a refused member is confirmed only as marked, and its commit changes nothing", () => {
  const driver = new Driver(Level.Reservations);
  const [failing, passing] = [
    member([put("x"), add("a", -1)], [], bareKey("r")),
    member([put("y")]),
  ];
  const as = (refusal, one) => ({ ...one, refusal });
  assertEquals(vote(driver, 1, [failing, as("fails", passing)]), ["failed", "deferred"]);
  assertEquals(vote(driver, 2, [as("passes", failing)]), ["failed"]);
  const members = [as("fails", failing), as("passes", passing)];
  const entry = encodeEnvelope({ timeMs: 0, command: batch(3, members) });
  assertEquals(readEntryLevel(entry), Level.Reservations);
  assertEquals(vote(driver, 3, members), "prepared");
  driver.reload();
  const { results } = commit(driver, 3).result;
  assertEquals(results.map(({ kind }) => kind), ["skipped", "failed", "skipped"]);
  assertEquals(driver.store.size, 0);
  driver.put("a", "5");
  assertEquals(driver.apply(failing.txn, 0, failing.idempotency).result.kind, "txn-failed");
});

Deno.test("range comparisons may join a batch from level 24, and edits and prefixes never", () => {
  const mayJoin = (part) => [23, 24].map((level) => mayJoinBatch(part, level));
  assertEquals(mayJoin(txn([put("a")], [exists("a")])), [true, true]);
  assertEquals(mayJoin(txn([], [rangeIs("a", "b")])), [false, true]);
  assertEquals(mayJoin(txn([], [{ target: "prefix", key: "a", exists: true }])), [false, false]);
  assertEquals(mayJoin(txn([editOf("a", SET, "[]")])), [false, false]);
});

Deno.test("a request's identity ignores its owner and its fingerprint", () => {
  assertEquals(formatRequest({ ...bareKey("k", 2), owner: "12345678" }), "key k");
  assertEquals(formatRequest(inSession(1, 7, 3)), `session ${"0".repeat(31)}1 7`);
});

Deno.test("splitting a batch returns each member's mode and refusal", () => {
  const parts = [
    { idempotency: bareKey("k"), txn: txn([put("a")], [exists("b")], { onFailure: "continue" }) },
    { idempotency: undefined, txn: txn([put("c")], [], { onFailure: "undo" }), refusal: "passes" },
  ];
  assertEquals(splitMembers(joinMembers(parts, txnLimits())), parts);
});

Deno.test("a member that exceeds the allowance runs alone only if it had all of it", () => {
  const driver = newDriver();
  driver.put("long", "x".repeat(50));
  const costly = [member([], [valueIs("long", "y", "<")]), member([append("long")])];
  for (const one of costly) {
    assertEquals(vote(driver, 1, [one], 10), ["alone"]);
    assertEquals(vote(driver, 1, [member([append("a")]), one], 10), ["accepted", "deferred"]);
  }
});

Deno.test("members are accepted until the work allowance is exceeded, not just reached", () => {
  const members = [member([append("a")]), member([put("b")])];
  assertEquals(vote(newDriver(), 1, members, 1), "prepared");
  assertEquals(vote(newDriver(), 1, members, 0), ["alone", "deferred"]);
});

Deno.test("the responses of all members share the allowance", () => {
  const driver = newDriver();
  driver.put("a");
  const reads = times(2, () => member([getOf("a")]));
  assertEquals(vote(driver, 1, reads, 1e6, 400), ["accepted", "deferred"]);
});

Deno.test("a member sees the removals of its predecessors", () => {
  const driver = newDriver();
  driver.put("a", "text");
  assertEquals(vote(driver, 1, [member([deleteOf("a")]), member([add("a", 1)])]), "prepared");
});

Deno.test("a member is deferred if a predecessor has written into its compared range", () => {
  const voteAfter = (key) =>
    vote(new Driver(Level.Reservations), 1, [member([put(key)]), member([], [rangeIs("b", "d")])]);
  assertEquals(["a", "b", "d"].map(voteAfter), ["prepared", ["accepted", "deferred"], "prepared"]);
});

Deno.test("only a conditional touch of a predecessor's key is deferred, from level 24", () => {
  const voteOn = (level, operation) =>
    vote(new Driver(level), 1, [member([put("a")]), member([operation])]);
  const earlier = (key) => ({ ...touchOf(key, after(5)), only: "earlier" });
  assertEquals(voteOn(24, earlier("a")), ["accepted", "deferred"]);
  assertEquals(voteOn(23, earlier("a")), "prepared");
  for (const operation of [earlier("b"), touchOf("a"), putOf("a", "v", { only: "absent" })]) {
    assertEquals(voteOn(24, operation), "prepared");
  }
});

Deno.test("a member whose other attempt holds read locks runs alone", () => {
  const driver = newDriver();
  driver.apply(prepareOf(1, txn([getOf("a")])), 0, bareKey("k"));
  assertEquals(vote(driver, 2, [member([getOf("a")], [], bareKey("k"))]), ["alone"]);
});

Deno.test("a refused part reports its failure, and every other operation as skipped", () => {
  const part = txn([put("a"), add("b", 1)]);
  const skipped = { kind: "skipped", revision: 0 };
  const failure = { kind: "txn-failed", operation: 1, error: "not-a-number" };
  assertEquals(toRefusedResults(part), [skipped, skipped]);
  assertEquals(toRefusedResults(part, failure), [skipped, {
    kind: "failed",
    error: "not-a-number",
  }]);
  assertThrows(() => toRefusedResults(part, { kind: "none" }), InvariantError);
});
