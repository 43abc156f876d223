// Tests the tables of a two-phase commit participant: parts, commit records and abort markers.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { Level } from "../../../src/base/levels.ts";
import {
  COMMITS_REMEMBERED_MAX,
  PREPARED_SIZE_BYTES_MAX,
  PREPARED_TRANSACTIONS_MAX,
} from "../../../src/base/limits.ts";
import { ParticipantState, readPrepared } from "../../../src/store/txn/participant_state.ts";
import { largeTest } from "../../support/scale.ts";
import {
  attemptOf,
  entryOf,
  existsIs,
  getOf,
  prepareOf,
  putOf,
  rangeIs,
  settleOf,
  txn,
} from "../builders.ts";
import { bareKey, inSession } from "../support.ts";

/** Returns a prepared part whose entry has `sizeBytes`. */
function partOf(number, command, { sizeBytes = 40, ...envelope } = {}) {
  const entry = { length: sizeBytes };
  return {
    entry,
    level: 1,
    envelope: { timeMs: 0, command: prepareOf(number, command), ...envelope },
  };
}

const commitOf = (number) => ({ attempt: attemptOf(number), participants: [], timeMs: 0 });
const check = (state, attempt) =>
  state.checkAttempt({ ...prepareOf(0, txn([])), attempt }, Level.Tiering);

function listLocks({ locks }) {
  return Array.from(locks.within("", undefined), (key) => locks.isWriting(key) ? `${key}!` : key);
}

Deno.test("a part is rejected entirely if it is a duplicate or one of its keys is locked", () => {
  const state = new ParticipantState();
  assert(state.prepare(partOf(1, txn([putOf("a"), getOf("a"), getOf("b")]))));
  assert(!state.prepare(partOf(1, txn([putOf("c")]))));
  assert(!state.prepare(partOf(2, txn([putOf("c"), putOf("b")]))));
  assertEquals([state.preparedCount, listLocks(state)], [1, ["a!", "b"]]);
});

Deno.test("a release frees its part's keys, ranges and memory, and nothing else", () => {
  const state = new ParticipantState();
  state.prepare(partOf(1, txn([putOf("a")], [rangeIs("r", "s"), existsIs("b")])));
  state.prepare(partOf(2, txn([getOf("b")]), { sizeBytes: 100 }));
  const clone = state.clone();
  assertEquals(state.release(attemptOf(3)), undefined);
  state.release(attemptOf(1));
  const observe = (one) => [listLocks(one), one.locks.rangeCount, one.sizeBytes];
  assertEquals([observe(state), observe(clone)], [[["b"], 0, 260], [["a!", "b"], 1, 460]]);
});

Deno.test("a clone keeps its commit records and abort markers", () => {
  const state = new ParticipantState();
  state.remember(commitOf(1));
  state.markAborted(attemptOf(2));
  const clone = state.clone();
  state.forget(attemptOf(1));
  state.markAborted(attemptOf(3));
  assertEquals(
    [[...clone.committed()], [...clone.abortMarkers()]],
    [[commitOf(1)], [attemptOf(2)]],
  );
  assertEquals([state.sizeBytes, clone.sizeBytes], [160, 320]);
});

Deno.test("an abort marker never moves back, and bars attempts by boot and then by number", () => {
  const state = new ParticipantState();
  for (const attempt of [attemptOf(5, 2), attemptOf(9, 1), attemptOf(4, 2)]) {
    state.markAborted(attempt);
  }
  const attempts = [attemptOf(9, 1), attemptOf(5, 2), attemptOf(6, 2), attemptOf(1, 3)];
  assertEquals(attempts.map((one) => check(state, one)), ["void", "void", undefined, undefined]);
});

Deno.test("a prepared or committed attempt cannot be prepared again, and gets no abort marker", () => {
  const state = new ParticipantState();
  state.prepare(partOf(1, txn([])));
  state.prepare({ ...partOf(2, txn([])), veto: { kind: "txn-too-large" } });
  state.remember(commitOf(3));
  const attempts = [1, 2, 3].map((number) => attemptOf(number));
  assertEquals(attempts.map((one) => state.status(one)), ["prepared", "never", "committed"]);
  assertEquals(attempts.map((one) => check(state, one)), ["void", "void", "void"]);
  assertEquals(state.promiseCount, 0);
});

largeTest("the tables are full exactly at each of their limits", () => {
  const empty = txn([]);
  const fills = [
    [PREPARED_TRANSACTIONS_MAX, (state, i) => state.prepare(partOf(i, empty))],
    [COMMITS_REMEMBERED_MAX, (state, i) => state.remember(commitOf(1e6 + i))],
    [
      2,
      (state, i) =>
        state.prepare(partOf(i, empty, { sizeBytes: PREPARED_SIZE_BYTES_MAX / 2 - 160 })),
    ],
  ];
  for (const [count, add] of fills) {
    const state = new ParticipantState();
    for (let i = 1; i < count; i++) add(state, i);
    assertEquals(check(state, attemptOf(0, 2)), undefined);
    add(state, count);
    assertEquals(check(state, attemptOf(0, 2)), "full");
  }
});

Deno.test("only another attempt of the same request reports the locks that it shares", () => {
  const state = new ParticipantState();
  state.prepare(partOf(1, txn([getOf("a")]), { idempotency: bareKey("k") }));
  const batch = partOf(2, txn([getOf("b")]));
  batch.envelope.command.members = [{}, { idempotency: inSession(1, 2) }];
  state.prepare(batch);
  const retry = txn([getOf("a"), getOf("free")], [rangeIs("r", "s")]);
  for (const identity of [bareKey("k"), inSession(1, 2)]) {
    assertEquals(state.lockedByOtherAttempt(identity, retry), ["r", "a"]);
  }
  for (const identity of [undefined, bareKey("other"), inSession(1, 3), inSession(2, 2)]) {
    assertEquals(state.lockedByOtherAttempt(identity, retry), []);
  }
});

Deno.test("fences accumulate on a prepared part, and ignore an unknown one", () => {
  const state = new ParticipantState();
  const [known, unknown] = [attemptOf(1), attemptOf(2)];
  state.prepare(partOf(1, txn([])));
  state.fence(known, []);
  state.fence(unknown, [2]);
  assertEquals([state.isFenced(known), state.isFenced(unknown)], [false, false]);
  state.fence(known, [2]);
  state.fence(known, [3, 2]);
  assertEquals([state.isFenced(known), state.find(known).lost], [true, [2, 3]]);
});

Deno.test("precomputed locks take effect only with their part, in steps of distinct keys", () => {
  const state = new ParticipantState();
  const large = partOf(
    1,
    txn([..."abcda"].map((k) => putOf(k)), [existsIs("a"), rangeIs("r", "s")]),
  );
  assertEquals([[...state.precomputeLocks(large, 2)].length, listLocks(state)], [2, []]);
  state.prepare(large);
  assertEquals([listLocks(state), state.locks.rangeCount], [["a!", "b!", "c!", "d!"], 1]);
  assertEquals([...state.precomputeLocks(large, 2)].length, 0);
  state.prepare(partOf(2, txn([getOf("x")])));
  assertEquals([...state.precomputeLocks(large, 2)].length, 2);
  state.release(attemptOf(1));
  assertEquals([listLocks(state), state.locks.rangeCount], [["x"], 0]);
});

Deno.test("precomputed locks are discarded if another part changes the locks first", () => {
  const state = new ParticipantState();
  const large = partOf(1, txn([putOf("a")]));
  Array.from(state.precomputeLocks(large, 2));
  state.prepare(partOf(2, txn([putOf("b")])));
  state.prepare(large);
  assertEquals(listLocks(state), ["a!", "b!"]);
});

Deno.test("only a prepare entry can be read as a prepared part", () => {
  assertThrows(() => readPrepared(entryOf(settleOf(1)), 1), CodecError, "not a prepare");
});
