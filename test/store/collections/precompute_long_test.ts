// Tests that an entry with many edits is precomputed in steps, and gives the same state as without.

import { assert, assertEquals } from "@std/assert";
import { Level, READABLE_LEVEL } from "../../../src/base/levels.ts";
import { EDIT_CHANGES_AT_ONCE_MAX } from "../../../src/base/limits.ts";
import { CountedBTree } from "../../../src/store/collections/counted_btree.ts";
import {
  CollectionEditBuilder,
  encodeEnvelope,
  NewItem,
  StoreMachine,
  txnLimits,
} from "../../../src/store/mod.ts";
import { stateHash } from "../../../src/store/state_hash.ts";
import { precomputeEntry } from "../../../src/store/precompute.ts";
import { PartitionState } from "../../../src/store/state.ts";
import { entryOf, getOf, prepareOf, settleOf } from "../builders.ts";

const COUNT = EDIT_CHANGES_AT_ONCE_MAX + 100;
const contentType = "application/x-redis-list+json";
const item = new NewItem();

function edit(key, isNew, change) {
  const builder = new CollectionEditBuilder();
  if (!isNew) {
    fill(builder, "old");
    builder.take();
  }
  change(builder);
  return { kind: "edit", key, contentType, isNew, edits: builder.take() };
}

function fill(builder, text) {
  for (let i = 0; i < 2 * COUNT; i++) builder.splice(0, i, 0, item.begin(0).text(text + i % 7));
}

const create = (key, text = "old") => edit(key, true, (builder) => fill(builder, text));
const thin = (key) =>
  edit(key, false, (builder) => {
    for (let i = COUNT - 1; i >= 0; i--) builder.splice(0, 2 * i, 1);
  });
const dropFirst = (key) => edit(key, false, (builder) => builder.splice(0, 0, 1));
const txn = (then, compares = []) => ({
  kind: "txn",
  compares,
  then,
  else: [],
  limits: txnLimits(),
});

/** Two replicas, of which only the first precomputes. */
class Pair {
  readonly machines = [0, 1].map(() => new StoreMachine(Level.Reservations, READABLE_LEVEL));
  index = 0;
  term = 1;
  timeMs = 0;

  /** Applies a command. Returns the number of pauses, and of the removals left for apply. */
  apply(command, betweenSteps = () => {}) {
    const [machine, plain] = this.machines;
    // An edit needs a comparison of its key's revision.
    const { then = [], compares } = command.txn ?? command;
    for (const { key } of then.filter(({ kind }) => kind !== "put" && kind !== "grant")) {
      const revision = plain.store.get(key)?.revision ?? 0;
      compares.push({ target: "revision", operator: "=", key, revision });
    }
    const data = encodeEnvelope({ timeMs: this.timeMs, command });
    const before = machine.stateHash();
    let pauses = 0;
    for (const steps = machine.precompute(data); steps?.next().done === false; pauses++) {
      betweenSteps();
    }
    assertEquals(machine.stateHash(), before);
    const expected = plain.apply(++this.index, this.term, data, true);
    const { remove } = CountedBTree.prototype;
    let removals = 0;
    CountedBTree.prototype.remove = function (...range) {
      removals++;
      remove.apply(this, range);
    };
    try {
      assertEquals(machine.apply(this.index, this.term, data, true), expected);
    } finally {
      CountedBTree.prototype.remove = remove;
    }
    assertEquals(machine.stateHash(), plain.stateHash());
    return { pauses, removals };
  }
}

Deno.test("many edits are precomputed in steps, and snapshots taken meanwhile stay unchanged", () => {
  const pair = new Pair();
  const { store } = pair.machines[0];
  assert(pair.apply(txn([create("a")])).pauses >= 8);
  const before = pair.machines[0].stateHash();
  const frozen = [];
  const work = pair.apply(txn([thin("a")]), () => frozen.push(store.freeze()));
  assertEquals(work, { pauses: 4, removals: 0 });
  assertEquals(pair.apply(txn([dropFirst("a")])), { pauses: 0, removals: 1 });
  assertEquals(store.lists("a")[0].size, COUNT - 1);
  assertEquals([stateHash(frozen[0]), stateHash(frozen[3])], [before, before]);
});

Deno.test("the edits of a two-phase commit are precomputed before its settle entry", () => {
  const pair = new Pair();
  pair.apply(txn([create("a")]));
  const attempt = { node: "n", boot: 1, number: 1 };
  const prepare = { kind: "prepare", attempt, participants: [1, 2], txn: txn([thin("a")]) };
  assertEquals(pair.apply(prepare).pauses, 0);
  assertEquals(pair.apply({ kind: "settle", attempt, commits: true }), { pauses: 4, removals: 0 });
  assertEquals(pair.machines[0].store.lists("a")[0].size, COUNT);
});

Deno.test("precomputed edits are not used if the entry fails or changes their lists first", () => {
  const pair = new Pair();
  const move = (from, key) => ({ kind: "move", from, key });
  pair.apply(txn([create("a"), create("b", "other")]));
  pair.apply(txn([thin("a")], [{ target: "exists", key: "a", exists: false }]));
  pair.apply(txn([move("a", "c"), dropFirst("c"), move("c", "a"), thin("a")]));
  pair.apply(txn([move("b", "a"), thin("a")]));
  // The list is now too short for these edits, and the next ones are cut off.
  pair.apply(txn([thin("a")]));
  const whole = create("d");
  pair.apply(txn([{ ...whole, edits: whole.edits.subarray(0, -1) }]));
  assertEquals(
    [pair.machines[0].store.lists("a")[0].size, pair.machines[0].store.get("d")],
    [COUNT, undefined],
  );
});

Deno.test("the locks of a large part are taken and released in steps", () => {
  const pair = new Pair();
  const keys = Array.from({ length: COUNT / 2 }, (_, i) => `k${i}`);
  const prepare = (number, written, read = keys) => ({
    kind: "prepare",
    attempt: { node: "n", boot: 1, number },
    participants: [1, 2],
    txn: txn(
      [{ kind: "delete", key: written }],
      read.map((key) => ({ target: "exists", key, exists: false })),
    ),
  });
  const resolve = (number, commits) => ({
    kind: "settle",
    attempt: prepare(number, "").attempt,
    commits,
  });
  const apply = (command) => {
    const { pauses } = pair.apply(command);
    const [locks, expected] = pair.machines.map(({ store }) =>
      Array.from(
        store.transactions.locks.within("", undefined),
        (key) => [key, store.transactions.locks.isWriting(key)],
      ).join()
    );
    assert(locks === expected, "the lock tables differ");
    return [pauses, pair.machines[0].store.transactions.locks.size];
  };
  assertEquals(apply(prepare(1, "a")), [6, keys.length + 1]);
  assertEquals(apply(prepare(2, "b")), [6, keys.length + 2]);
  assertEquals(apply(prepare(3, "k7")), [4, keys.length + 2], "a conflict takes no locks");
  assertEquals(apply(resolve(1, true)), [6, keys.length + 1]);
  assertEquals(apply(prepare(4, "a", [])), [0, keys.length + 2]);
  assertEquals(apply(resolve(2, false)), [3, 1]);
});

Deno.test("a large transaction is evaluated ahead only for the revision and time that it gets", () => {
  const pair = new Pair();
  const value = new Uint8Array(8);
  const putAll = (expiry) =>
    Array.from(
      { length: COUNT / 2 },
      (_, i) => ({ kind: "put", key: `k${i}`, value, contentType, expiry }),
    );
  const grant = { kind: "grant", key: "lease", ttlMs: 100 };
  const briefly = { kind: "after", ttlMs: 10 };
  assertEquals(pair.apply(txn(putAll(briefly))).pauses, 4);
  // The keys expire at the time of the next entry.
  pair.timeMs += 10;
  pair.apply(txn(putAll(briefly)));
  // An entry without a command has taken a revision.
  pair.index++;
  pair.apply(txn(putAll(briefly)));
  // A new leader's clock step does not count towards a lease.
  pair.term++;
  pair.timeMs += 50;
  pair.apply(txn([grant, ...putAll({ kind: "lease", lease: 0 })]));
  // The lease ends, and takes its keys along.
  pair.timeMs += 100;
  pair.apply(txn(putAll({ kind: "keep" })));
  assertEquals(pair.machines[0].store.get("k0").createRevision, pair.index);
});

Deno.test("the commit of a large part is evaluated ahead, with TTLs that start at the commit", () => {
  const pair = new Pair();
  const expiry = { kind: "after", ttlMs: 1000 };
  const value = new Uint8Array(8);
  const puts = Array.from(
    { length: COUNT / 2 },
    (_, i) => ({ kind: "put", key: `k${i}`, value, contentType, expiry }),
  );
  const attempt = { node: "n", boot: 1, number: 1 };
  pair.apply({ kind: "prepare", attempt, participants: [1, 2], txn: txn(puts) });
  pair.timeMs += 50;
  assertEquals(pair.apply({ kind: "settle", attempt, commits: true }).pauses, 4);
  assertEquals(pair.machines[0].store.get("k0").expiresAtMs, 1050);
});

const STEP_COUNT = EDIT_CHANGES_AT_ONCE_MAX / 4;
const manyGets = (count) => txn(Array(count).fill(getOf("some key")));

Deno.test("a commit is evaluated ahead only for a single part of level 24 that voted yes", () => {
  const part = manyGets(STEP_COUNT + 1);
  const isEvaluated = (changes, fields = {}, commits = true) => {
    const state = new PartitionState(undefined, Level.Reservations);
    const command = { ...prepareOf(1, part), ...fields };
    const entry = new Uint8Array(3 * EDIT_CHANGES_AT_ONCE_MAX).fill(Level.Reservations, 0, 1);
    state.transactions.prepare({
      entry,
      level: state.level,
      envelope: { timeMs: 0, command },
      ...changes,
    });
    Array.from(precomputeEntry(state, entryOf(settleOf(1, commits))).steps);
    return state.evaluatedAhead !== undefined;
  };
  assert(isEvaluated({}));
  assert(!isEvaluated({ level: Level.Reservations - 1 }));
  assert(!isEvaluated({ veto: { kind: "txn-too-large" } }));
  assert(!isEvaluated({}, { members: [] }));
  assert(!isEvaluated({}, {}, false));
});
