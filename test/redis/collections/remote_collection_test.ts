// Tests that commands on excerpts of a large collection have the results of commands on all of it.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { RemoteCollection } from "../../../src/redis/collections/remote_collection.ts";
import { LargeHash, LargeList, LargeSortedSet } from "../../../src/redis_data/large_collections.ts";
import { ExcerptWriter } from "../../../src/store/collections/excerpts.ts";
import { buildLists, CollectionEditBuilder } from "../../../src/store/mod.ts";
import { testSeed } from "../../store/support.ts";
import { largeTest, scale } from "../../support/scale.ts";

const name = (i: number) => `m${String(i).padStart(5, "0")}`;

function build(Type, count: number, add) {
  const collection = new Type(new CollectionEditBuilder());
  for (let i = 0; i < count; i++) add(collection, 2 * i);
  return buildLists(collection.builder.take());
}

function runOn(Type, lists, steps) {
  const collection = new Type(new CollectionEditBuilder(lists));
  const results = steps.map((step) => step(collection));
  return { results, size: collection.size, edits: collection.builder.take() };
}

/** Repeats the steps on growing excerpts, as a request does. Also returns what that has cost. */
function runRemotely(Type, lists, steps, sizeBytesMax = 1_000_000) {
  const remote = new RemoteCollection();
  for (let rounds = 1, sizeBytes = 0;; rounds++) {
    assert(rounds < 100, "the rounds end");
    if (remote.need === "too-much") remote.wantAll();
    const wanted = new Map([["k", remote.wanted]]);
    const excerpt = new ExcerptWriter({ endCount: 2, wanted, sizeBytesMax }).write("k", lists);
    sizeBytes += excerpt.length;
    let hasMissed = false;
    try {
      const sparse = remote.open(excerpt, () => hasMissed = true);
      const outcome = sparse && runOn(Type, sparse, steps);
      if (!hasMissed) return { outcome, rounds, sizeBytes };
    } catch (error) {
      assertEquals([error.reason ?? error, hasMissed], ["remote", true]);
    }
  }
}

const COUNT = 60;
const nat = fc.nat(2 * COUNT + 2);
const within = (collection, i: number) => i % (collection.size + 1);
const step = (run) => fc.tuple(nat, nat).map(([i, j]) => (collection) => run(collection, i, j));

const TYPES = {
  hash: [LargeHash, (hash, i) => hash.set(name(i), "v"), [
    (hash, i) => hash.get(name(i)),
    (hash, i, j) => hash.set(name(i), name(j)),
    (hash, i) => hash.delete(name(i)),
    (hash, i, j) => hash.slice(i, i + j % 5),
  ]],
  list: [LargeList, (list, i) => list.splice(list.size, 0, name(i)), [
    (list, i) => list.at(i - COUNT),
    (list, i, j) => list.splice(within(list, i), j % 3, name(j)),
    (list, i) => list.splice(i % 2 * list.size, 0, name(i)),
    (list, i, j) => list.remove(within(list, i), Math.min(j % 20, list.size - within(list, i))),
    (list, i) => list.size > 0 && list.search(name(i), 0, Math.min(list.size, 9)),
  ]],
  "sorted set": [LargeSortedSet, (set, i) => set.set(name(i), i % 7 - 3), [
    (set, i, j) => set.set(name(i), j % 7 - 3),
    (set, i) => set.delete(name(i)),
    (set, i) => set.rank(name(i)),
    (set, i, j) => set.countBelow(i % 9 - 4, j % 2 === 0),
    (set, i, j) => set.deleteRanks(within(set, i), Math.min(set.size, within(set, i) + j % 4)),
  ]],
};

for (const [type, [Type, add, runs]] of Object.entries(TYPES)) {
  Deno.test(`random commands on excerpts of a ${type} give the replies and edits of a replica`, async () => {
    const lists = build(Type, COUNT, add);
    const steps = fc.array(fc.oneof(...runs.map(step)), { maxLength: 30, size: "max" });
    await fc.assert(
      fc.property(steps, (own) => {
        assertEquals(runRemotely(Type, lists, own).outcome, runOn(Type, lists, own));
      }),
      { seed: testSeed(), numRuns: scale(10, 100) },
    );
  });
}

Deno.test("a score bound counts the members below it, with or without those that equal it", () => {
  const scores = [-Infinity, -1, -Number.MIN_VALUE, 0, Number.MIN_VALUE, 1 - 2 ** -53, 1, Infinity];
  const set = new LargeSortedSet(new CollectionEditBuilder());
  for (const score of scores) for (const end of ["", "\xff"]) set.set(end + score, score);
  scores.forEach((score, i) => {
    assertEquals([set.countBelow(score, false), set.countBelow(score, true)], [2 * i, 2 * i + 2]);
  });
});

Deno.test("the ends of a list take one round, and many fields of a hash take two", () => {
  const [list, hash] = [TYPES.list, TYPES.hash].map(([Type, add]) => build(Type, 5000, add));
  const rotate = (own) => own.splice(0, 0, ...own.splice(own.size - 1, 1));
  const gets = Array.from({ length: 50 }, (_, i) => (own) => own.get(name(100 * i + i % 2)));
  const costs = [runRemotely(LargeList, list, [rotate]), runRemotely(LargeHash, hash, gets)];
  assertEquals(costs.map(({ rounds, sizeBytes }) => [rounds, sizeBytes < 2000]), [
    [1, true],
    [2, true],
  ]);
});

Deno.test("a request stops asking for a field whose items do not fit in an excerpt", () => {
  const lists = build(LargeHash, 100, (hash, i) => hash.set(name(i), "v".repeat(2000)));
  const { outcome, rounds } = runRemotely(LargeHash, lists, [(hash) => hash.get(name(50))], 1000);
  assertEquals([outcome, rounds], [undefined, 3]);
});

largeTest("a request that reads or adds very many items gets all of them, if they fit", () => {
  const lists = build(LargeList, 5000, TYPES.list[1]);
  const pushAll = (list) => list.splice(0, 0, ...Array(5000).fill("x"));
  for (const steps of [[(list) => list.slice()], [pushAll]]) {
    const { outcome, rounds } = runRemotely(LargeList, lists, steps);
    assertEquals([outcome, rounds], [runOn(LargeList, lists, steps), 2]);
    const tooLarge = runRemotely(LargeList, lists, steps, 10_000);
    assertEquals([tooLarge.outcome, tooLarge.sizeBytes < 1000], [undefined, true]);
  }
});
