// Tests of when the combiner starts transactions, and of which ones share a batch.

import { assert, assertEquals } from "@std/assert";
import { TxnCombiner } from "../../../src/node/txn/txn_combiner.ts";
import {
  TXN_BATCH_MEMBERS_MAX,
  TXN_BATCH_SIZE_BYTES_MAX,
  TXN_COMBINER_SIZE_BYTES_MAX,
  TXN_OPERATIONS_MAX,
} from "../../../src/base/limits.ts";
import { createStub, reading, readingRange, repeat, writing } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createCombiner() {
  const clock = new VirtualClock();
  const run = createStub((batch) => batch.map(({ name }) => name));
  const combiner = new TxnCombiner({
    clock,
    run: (batch, requeue) => run(batch).then((items) => items.length > 0 && requeue(items)),
    isUncontended: (item) => !item.isContended,
  });
  /** Adds an item that writes the given keys, by default only its name. */
  const add = (name, keys = [name], rest = {}) =>
    combiner.add({ name, accesses: [...keys].map(writing), sizeBytes: 1, ...rest });
  const addPooled = (name, rest = {}) => add(name, [name], { pool: 1, ...rest });
  return { clock, run, combiner, add, addPooled };
}

Deno.test("an item waits for running and waiting conflicts, and follows the deferred items", async () => {
  const { run, add } = createCombiner();
  const admissions = [add("a", "x"), add("b", "xy"), add("c", "y"), add("d", "z")];
  assertEquals(admissions, ["started", "queued", "queued", "started"]);
  add("done", "x", { isDone: true });
  await run.answer([{ name: "a", accesses: [writing("x")], sizeBytes: 1 }]);
  assertEquals(run.open(), [["d"], ["a", "b", "c"]]);
  await run.answer([], []);
  assertEquals([add("e", "xyz"), run.open()], ["started", [["e"]]]);
  await run.answer([{ name: "again", accesses: [] }]);
  assertEquals(run.open(), [["again"]]);
});

Deno.test("the combiner's queue is bounded in bytes", async () => {
  const { run, add } = createCombiner();
  add("a", "x");
  for (let round = 0; round < 2; round++) {
    const sizes = [TXN_COMBINER_SIZE_BYTES_MAX, 1];
    assertEquals(sizes.map((sizeBytes) => add("b", "x", { sizeBytes })), ["queued", "refused"]);
    await run.answer([]);
  }
});

Deno.test("a batch is filled exactly up to each of its limits", async () => {
  const using = (count, access) => ({ accesses: [writing("x"), ...repeat(count, access)] });
  const rows = [
    [{ sizeBytes: TXN_BATCH_SIZE_BYTES_MAX / 2 }, 2],
    [{ sizeBytes: TXN_BATCH_SIZE_BYTES_MAX + 1 }, 1],
    [using(TXN_OPERATIONS_MAX / 2 - 1, () => reading("y")), 2],
    [using(TXN_BATCH_MEMBERS_MAX, () => readingRange("y", "z")), 2],
  ];
  for (const [rest, count] of rows) {
    const { run, add } = createCombiner();
    add("a", "x");
    repeat(3, () => add("b", "x", rest));
    await run.answer([]);
    assertEquals(run.open().map(({ length }) => length), [count]);
  }
});

Deno.test("a range shares a batch with the writers of its keys, from its start to before its end", async () => {
  const rows = [
    [["bd"], "abcd", ["bd b c", "a", "d"]],
    [["ab", "cd"], "bd", ["ab", "cd", "b", "d"]],
    [["ac", "bf"], "bde", ["ac bf b d e"]],
    [["af", "bc"], "be", ["af bc b e"]],
    [["cd", "ab"], "ac", ["cd c", "ab a"]],
  ];
  for (const [ranges, keys, expected] of rows) {
    const { run, add } = createCombiner();
    add("first", "abcdef");
    for (const name of ranges) add(name, [], { accesses: [readingRange(...name)] });
    for (const key of keys) add(key);
    await run.answer([]);
    assertEquals(run.open().map((names) => names.join(" ")), expected);
  }
});

Deno.test("a pool's groups are packed whole into batches of bounded size", async () => {
  const { run, addPooled } = createCombiner();
  for (const name of "abccdef") addPooled(name, { sizeBytes: TXN_BATCH_SIZE_BYTES_MAX / 2 });
  await run.answer([]);
  assertEquals(run.open(), [["b"], ["c", "c"], ["d", "e"], ["f"]]);
});

Deno.test("under lasting overload, pooled batches stay large and never overlap on a key", async () => {
  const clock = new VirtualClock();
  const running = new Set();
  const batches = [];
  async function run(batch) {
    const keys = batch.map(({ accesses }) => accesses[0].start);
    const locked = [...running].flat();
    batches.push({ meetsLock: keys.some((key) => locked.includes(key)) });
    running.add(keys);
    await new Promise((resolve) => clock.setTimer(600, resolve));
    running.delete(keys);
  }
  const combiner = new TxnCombiner({ clock, run, isUncontended: () => true });
  for (let i = 0; i < 1000; i++) {
    if (i === 500) batches.length = 0;
    combiner.add({ accesses: [writing(`k${i % 50}`)], sizeBytes: 1, pool: 1 });
    combiner.tick();
    await clock.advance(10);
  }
  assertEquals(batches.filter(({ meetsLock }) => meetsLock), []);
  assert(batches.length > 0 && batches.length < 50, `500 items took ${batches.length} batches`);
});

Deno.test("slow pooled batches do not lengthen the wait behind a stuck single turn", async () => {
  async function measureWaitMs(slowBatches) {
    const { clock, run, combiner, add, addPooled } = createCombiner();
    for (let i = 0; i < slowBatches; i++) {
      addPooled("pooled");
      await clock.advance(1000);
      await run.answer([]);
    }
    const startMs = clock.nowMs;
    for (const name of ["stuck", "next"]) add(name, "x");
    while (run.open().length < 2) combiner.tick(await clock.advance(50));
    return clock.nowMs - startMs;
  }
  assertEquals(await measureWaitMs(8), await measureWaitMs(0));
});
