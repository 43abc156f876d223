// Tests that commands pause by the work that they do, however large their members or replies are.

import { assert, assertEquals } from "@std/assert";
import { COMMAND_TABLE } from "../../src/redis/commands/table.ts";
import { checkReplySizeInSlices, LongSlices } from "../../src/redis/speculation/slices.ts";
import { withStepBudget } from "../../src/redis_data/budget.ts";
import { openLargeCollection } from "../../src/redis_data/codec.ts";
import { MeteredEditBuilder } from "../../src/redis_data/large_collections.ts";
import { measureReply } from "../../src/redis_data/resp/reply_encoder.ts";
import { Stream } from "../../src/redis_data/stream.ts";
import { ConsumerGroup } from "../../src/redis_data/stream_group.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { largeTest } from "../support/scale.ts";

const FAT = "x".repeat(1024 ** 2);
const FAT_COUNT = 24;

/** Runs a command on one collection. Returns its reply, its pauses and its largest step's bytes. */
function run(collection, ...words) {
  const cursors = { find: () => undefined, advance: () => "0" };
  const context = { random: new SeededRandom(1), cursors };
  const access = COMMAND_TABLE.named(words[0]).collection({ words, context });
  const steps = access.run({ find: () => collection, changed() {}, announce() {} }, 0);
  let stepBytes = 0;
  for (let pauses = 0;; pauses++) {
    const copied = { bytes: 0 };
    const step = withStepBudget(() => steps.next(), copied);
    stepBytes = Math.max(stepBytes, copied.bytes);
    if (step.done) return { reply: step.value, pauses, stepBytes };
  }
}

function fat(kind, add) {
  const collection = openLargeCollection(kind, new MeteredEditBuilder());
  for (let i = 0; i < FAT_COUNT; i++) add(collection, i);
  return collection;
}

const fatList = () => fat("list", (list) => list.splice(0, 0, FAT));

largeTest("a read of few large members pauses by their size", () => {
  const hash = fat("hash", (hash, i) => hash.set(i + FAT, ""));
  const set = fat("set", (set, i) => set.add(i + FAT));
  const sorted = fat("zset", (set, i) => set.set(i + FAT, i));
  const stream = fat(
    "stream",
    (stream, i) => stream.add({ id: `1-${i}`, fields: ["f"], values: [FAT] }),
  );
  const results = [
    run(fatList(), "lrange", "k", "0", "-1"),
    run(hash, "hkeys", "k"),
    run(hash, "hvals", "k"),
    run(set, "srandmember", "k", "100"),
    run(sorted, "zrange", "k", "0", "-1"),
    run(stream, "xrange", "k", "-", "+"),
  ];
  for (const { reply, stepBytes } of results) {
    assertEquals(reply.length, FAT_COUNT);
    assert(stepBytes < 12 * FAT.length, `one step copied ${stepBytes} bytes`);
  }
  const scanned = run(sorted, "zscan", "k", "0", "COUNT", "100");
  assertEquals(scanned.reply[1].length, 2 * FAT_COUNT);
  assert(scanned.stepBytes < 12 * FAT.length);
});

Deno.test("a search for a large member pauses between its comparisons", () => {
  const { reply, pauses } = run(fatList(), "lpos", "k", FAT, "COUNT", "0");
  assertEquals(reply.length, FAT_COUNT);
  assert(pauses >= 3, `${pauses} pauses`);
});

Deno.test("XCLAIM pauses while it parses its IDs", () => {
  const stream = new Stream([], new Map([["g", new ConsumerGroup("0-0", 0)]]));
  const ids = Array.from({ length: 30_000 }, (_, i) => `1-${i}`);
  const words = ["xclaim", "k", "g", "c", "0", ...ids, "WRONG"];
  const steps = COMMAND_TABLE.named("xclaim").collection({ words }).run({
    find: () => stream,
    wallOffsetMs: () => 0,
  }, 0);
  // The unknown option is not reached in the first step.
  assertEquals(withStepBudget(() => steps.next()).done, false);
});

Deno.test("a long request yields while it measures a large reply, and measures it once", async () => {
  let nowMs = 0;
  let turns = 0;
  let reads = 0;
  const slices = new LongSlices({
    clock: { monotonicMs: () => nowMs += 10 },
    awaitTurn: () => Promise.resolve(void turns++),
  });
  const reply = new Proxy(new Array(100_000).fill(null), {
    get: (items, name) => (reads++, items[name]),
  });
  assertEquals(await checkReplySizeInSlices(slices, reply, 3), 500_009);
  assert(turns >= 6, `${turns} turns`);
  reads = 0;
  assertEquals([measureReply(reply, 2), measureReply(reply, 3)], [500_009, 300_009]);
  assert(reads < 10);
});
