// Tests of a store with a cold tier: eviction, trial runs, loading, and the limit on value reads.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Buffer } from "node:buffer";
import { CodecError } from "../../../src/base/codec.ts";
import { Level } from "../../../src/base/levels.ts";
import { MiB } from "../../../src/base/limits/units.ts";
import {
  BatchedEntryBuilder,
  encodeEnvelope,
  StoreMachine,
  txnLimits,
} from "../../../src/store/mod.ts";
import { joinMembers } from "../../../src/store/txn/batch.ts";
import { compressed, put } from "../support.ts";
import { assertLiveBytes, TieredDriver } from "./support.ts";

const keyOf = (i) => `k${String(i).padStart(6, "0")}`;
const valueOf = (i, length = 100) => `${i}`.padEnd(length, ".");
const txn = (then, compares = []) => ({
  kind: "txn",
  compares,
  then,
  else: [],
  limits: txnLimits(),
});
const touch = (key) => ({ kind: "touch", key, expiry: { kind: "none" } });
const ALL = { start: "", end: undefined, reverse: false, limit: 1e6, sizeBytesMax: 1e9 };
const attempt = { node: "n", boot: 1, number: 1 };
const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
const prepare = (fields) => ({
  kind: "prepare",
  attempt,
  participants: [1, 2],
  allowance,
  ...fields,
});

function filled(count, length = 100, level: number = Level.Tiering) {
  const driver = new TieredDriver(level);
  for (let i = 0; i < count; i++) driver.apply(put(keyOf(i), valueOf(i, length)));
  return driver;
}

function spilled(count, length = 100) {
  const driver = filled(count, length);
  driver.spill();
  assertEquals(driver.store.cold.size, count);
  return driver;
}

function batchOf(...commands) {
  const builder = new BatchedEntryBuilder();
  for (const command of commands) {
    const write = encodeEnvelope({ timeMs: 0, command });
    assert(builder.tryReserve(write, 0, write.length));
    builder.add(write, 0, write.length, true);
  }
  return builder.take();
}

Deno.test("a delete after an overwrite of a cold key does not uncover the old value", () => {
  const driver = spilled(3);
  driver.apply(put(keyOf(0), "new"));
  assertEquals(driver.applyEntry(batchOf(put(keyOf(1), "new"))).at(0).result.created, false);
  assertEquals([driver.store.size, driver.store.cold.size], [3, 1]);
  assertEquals(driver.store.get(keyOf(1)).createRevision, 2);
  driver.applyEntry(batchOf(...[0, 1, 2].map((i) => ({ kind: "delete", key: keyOf(i) }))));
  assertEquals([driver.store.size, driver.store.coldBytes], [0, 0]);
});

Deno.test("keys of both tiers expire in the order of expiry and key", () => {
  const driver = new TieredDriver();
  const write = (ttls) => {
    for (const [key, ttlMs] of Object.entries(ttls)) driver.apply(put(key, valueOf(0), { ttlMs }));
  };
  write({ b: 20, d: 20, e: 10, g: 99 });
  driver.spill();
  write({ a: 30, c: 20, f: 15 });
  assertEquals(driver.store.nextExpiryMs(), 10);
  const expired = [];
  driver.store.listen(({ key }) => expired.push(key));
  driver.timeMs = 50;
  driver.apply({ kind: "expire", limit: 100 });
  assertEquals([expired.join(""), driver.store.nextExpiryMs()], ["efbcda", 99]);
});

Deno.test("records that the watch history names stay hot, and the history stays whole", () => {
  const driver = filled(300, 1000);
  driver.apply({ kind: "trimHistory", sizeBytes: 100_000, limit: 1000 });
  const { historyBytes } = driver.store.stats();
  const hash = driver.hash();
  driver.evict();
  assert(driver.store.cold.size > 150);
  for (let i = 210; i < 300; i++) assertEquals(driver.store.cold.locate(keyOf(i)), undefined);
  assertEquals([driver.store.stats().historyBytes, driver.hash()], [historyBytes, hash]);
});

Deno.test("nothing is evicted or spilled below the level Tiering", () => {
  const driver = filled(50, 100, Level.Tiering - 1);
  driver.spill();
  driver.log.isOverBudget = true;
  driver.load(driver.image(), "image");
  assertEquals(driver.log.entries.size, 0);
});

Deno.test("eviction ends although long keys and surplus content types stay hot", () => {
  const driver = new TieredDriver();
  for (let i = 0; i < 300; i++) {
    driver.apply(put(keyOf(i), valueOf(i), { contentType: `type/${i}` }));
    driver.apply(put(keyOf(i).padEnd(256, "-"), valueOf(i)));
  }
  driver.spill();
  assertEquals([driver.store.size, driver.store.cold.size, driver.store.evict(1)], [600, 255, 0]);
  const hash = driver.hash();
  driver.log.isOverBudget = true;
  driver.load(driver.image(), "image");
  assertEquals([driver.store.cold.size, driver.hash()], [255, hash]);
});

Deno.test("the hot tables shrink with eviction, and take new keys afterwards", () => {
  const driver = new TieredDriver();
  const write = (from, count) => {
    for (let i = from; i < from + count; i += 100) {
      driver.apply(txn(Array.from({ length: 100 }, (_, j) => put(keyOf(i + j), "v"))));
    }
  };
  write(0, 30_000);
  driver.spill();
  assert(driver.store.hotBytes < 64 * 1024, `${driver.store.hotBytes} bytes are still hot`);
  write(28_000, 4000);
  assertEquals([driver.store.size, driver.store.cold.size], [32_000, 28_000]);
  for (let i = 27_000; i < 32_000; i++) assert(driver.store.get(keyOf(i)).key === keyOf(i));
});

Deno.test("a loaded image keeps the records that its history names on separate pages", () => {
  const driver = spilled(2000, 1000);
  for (let i = 0; i < 2000; i += 10) driver.apply(put(keyOf(i), valueOf(i, 1000)));
  for (const isOverBudget of [false, true]) {
    const copy = new TieredDriver();
    copy.log.isOverBudget = isOverBudget;
    copy.load(driver.image(), "image");
    assertEquals(copy.store.cold.size, isOverBudget ? 1799 : 0);
    copy.evict();
    assert(copy.store.cold.size >= 1799, `only ${copy.store.cold.size} records are cold`);
    assertEquals(copy.hash(), driver.hash());
  }
});

Deno.test("an image has the chunks of an untiered store, and fetches bounded runs", () => {
  const driver = filled(1500, 2000);
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 65_536 });
  const expected = driver.image();
  driver.evict();
  const { chunks, fetches } = driver.log.drive(driver.machine.image().steps());
  assertEquals(chunks.length, expected.length);
  assert(chunks.every((chunk, i) => Buffer.compare(chunk, expected[i]) === 0));
  assertEquals(fetches.flat().length, 1500);
  assert(fetches.every((run) => run.length * 2000 < 1.01 * MiB));
});

Deno.test("a trial finds all misses of a read at once, and leaves no placeholder behind", () => {
  const { log, store } = spilled(400, 1000);
  const query = { ...ALL, want: "records", sizeBytesMax: 10_000 };
  assertEquals(log.trial(() => store.page(query, "stop")).length, 10);
  const record = store.recordsIn(query).next().value;
  assertEquals(log.read(() => record.value), valueOf(0, 1000));
  const many = { keys: [], ranges: [ALL], inPlace: true };
  log.trial(() => assertEquals(store.readMany(many).release, undefined));
  const found = log.read(() => store.readMany(many));
  // The fetch has ended, and the records own their values.
  assertEquals(found.ranges[0][399].value, valueOf(399, 1000));
  found.release();
});

Deno.test("every clone and load gives up its value files", () => {
  const driver = spilled(200);
  const { log, machine } = driver;
  const steps = machine.stateHashSteps();
  steps.next();
  assertThrows(() => machine.stateHash(), Error, "without a fetch");
  const checkpoint = machine.checkpoint();
  assertEquals(checkpoint.files, new Set(driver.store.cold.liveBytes.keys()));
  const loader = machine.beginLoad(0, "checkpoint");
  loader.push(checkpoint.chunks().next().value);
  assertEquals([...log.users].map(({ liveBytes }) => liveBytes.size > 0), [true, true, true, true]);
  steps.return("");
  checkpoint.release();
  loader.abort();
  driver.load(driver.checkpoint(), "checkpoint");
  assertEquals([...log.users], [driver.store.cold]);
});

Deno.test("a damaged checkpoint is rejected, or loads as a consistent index", () => {
  const driver = new TieredDriver();
  for (let i = 0; i < 12; i++) {
    driver.apply(put(keyOf(i * 7), valueOf(i, i * 5), i % 2 ? { ttlMs: 1000 + i } : {}));
  }
  driver.spill();
  driver.apply(put(keyOf(8), "hot"));
  const chunks = driver.checkpoint();
  const copy = new TieredDriver();
  for (let count = 0; count < chunks.length; count++) {
    assertThrows(() => copy.load(chunks.slice(0, count), "checkpoint"), CodecError);
  }
  assertThrows(() => copy.load(chunks, "image"), CodecError);
  assertThrows(() => copy.load(driver.image(), "checkpoint"), CodecError);
  const untiered = new StoreMachine(Level.Tiering, Level.Tiering).beginLoad(0, "checkpoint");
  assertThrows(() => untiered.push(chunks[0]), CodecError, "no value files");
  const messages = new Set();
  for (const which of [0, 1]) {
    for (let at = 0; at < chunks[which].length; at++) {
      for (const mask of [1, 0x0f, 0x40, 0x80]) {
        const chunk = chunks[which].with(at, chunks[which][at] ^ mask);
        try {
          copy.load(chunks.with(which, chunk), "checkpoint");
        } catch (error) {
          assert(error instanceof CodecError, error);
          messages.add(error.message);
          continue;
        }
        const keys = copy.store.page({ ...ALL, want: "keys" }, "pass").records.map(({ key }) =>
          key
        );
        assertEquals([keys.length, keys], [13, [...new Set(keys)].sort()]);
        assertLiveBytes(copy.store.cold);
        assertEquals(keys.filter((key) => copy.store.cold.get(key)).length, 12);
      }
    }
  }
  assert(messages.has("Cannot load state: a key is both hot and cold"));
  assertEquals(copy.log.users.size, 1);
});

Deno.test("an image with keys out of order is rejected although it spills", () => {
  const [chunk] = spilled(3).image();
  const at = Buffer.from(chunk).indexOf(keyOf(1)) + 6;
  for (const digit of "03") {
    const copy = new TieredDriver();
    copy.log.isOverBudget = true;
    const load = () => copy.load([chunk.with(at, digit.charCodeAt(0))], "image");
    assertThrows(load, CodecError, "ascending");
  }
});

Deno.test("a transaction that names over 32 MiB of stored values fails in either tier", () => {
  const touches = (count) => Array.from({ length: count }, (_, i) => touch(keyOf(i)));
  const gets = touches(33).map(({ key }) => ({ kind: "get", key }));
  const compares = gets.map(({ key }) => ({
    target: "value",
    key,
    operator: "!=",
    value: put("").value,
  }));
  const moves = gets.map((_, i) => ({
    kind: "move",
    key: `m${i + 1}`,
    from: i ? `m${i}` : keyOf(0),
  }));
  for (const driver of [filled(33, MiB), spilled(33, MiB)]) {
    const { store } = driver;
    driver.apply({ kind: "markTiered" });
    for (const command of [txn(touches(33)), txn(gets), txn([], compares), txn(moves)]) {
      assertEquals(store.valuesReadBy(encodeEnvelope({ timeMs: 0, command })), []);
      assertEquals(driver.apply(command), { kind: "txn-too-large" });
    }
    assertEquals(store.check({ compares, since: 0 }), "txn-too-large");
    const members = joinMembers(touches(33).map((one) => ({ txn: txn([one]) })), txnLimits());
    const { verdicts } = driver.apply(prepare({ ticket: 1, ...members }));
    assertEquals(verdicts, gets.map(() => "alone"));
    const { veto, usage } = driver.apply(prepare({ txn: txn(touches(33)) }));
    assertEquals(veto, { kind: "txn-too-large" });
    assert(usage.workSizeBytes > txnLimits().workSizeBytesMax, "no allowance would be enough");
    assertEquals(driver.apply({ kind: "settle", attempt, commits: true }), veto);
    assertEquals(driver.apply(txn(touches(32))).kind, "txn");
  }
  assertEquals(filled(33, MiB, Level.Tiering - 1).apply(txn(touches(33))).kind, "txn");
});

Deno.test("the read limit applies only after the tiering mark, which snapshots keep", () => {
  const command = txn(Array(33).fill(touch(keyOf(0))));
  const driver = spilled(1, MiB);
  assertEquals(driver.apply(command).kind, "txn");
  const unmarked = driver.checkpoint();
  driver.apply({ kind: "markTiered" });
  for (const [chunks, kind] of [[driver.checkpoint(), "txn-too-large"], [unmarked, "txn"]]) {
    driver.load(chunks, "checkpoint");
    assertEquals(driver.apply(command).kind, kind);
  }
});

Deno.test("the read limit counts the copies of values that the transaction has written", () => {
  const driver = new TieredDriver();
  driver.apply({ kind: "markTiered" });
  const packed = { ...put("k"), value: compressed(new Uint8Array(MiB - 1)) };
  const bytes = Uint8Array.of(1);
  const append = { ...put("k"), kind: "append", bytes };
  const splice = { ...put("k"), kind: "splice", offset: MiB - 1, bytes };
  const touches = Array(33).fill(touch("k"));
  for (const writes of [[put("k", valueOf(0, MiB))], [splice], [packed, append]]) {
    assertEquals(driver.apply(txn([...writes, ...touches])).kind, "txn-too-large");
  }
  assertEquals(driver.apply(txn([append, ...touches])).kind, "txn");
  driver.apply(packed);
  for (const spills of [false, true]) {
    if (spills) driver.spill();
    assertEquals(driver.apply(txn([append, ...touches])).kind, "txn-too-large");
  }
});

Deno.test("a lease that ends with an entry does not bring the entry under the read limit", () => {
  const driver = filled(32, MiB);
  driver.apply({ kind: "markTiered" });
  const leased = { ...put(keyOf(32), valueOf(0)), expiry: { kind: "lease", lease: 0 } };
  driver.apply(txn([{ kind: "grant", key: "l", ttlMs: 10 }, leased]));
  driver.spill();
  driver.timeMs = 10;
  const command = txn(Array.from({ length: 33 }, (_, i) => touch(keyOf(i))));
  assertEquals(driver.apply(command).kind, "txn-too-large");
  assertEquals(driver.apply(command).kind, "txn");
});

Deno.test("a commit announces a value that has expired since its prepare", () => {
  const driver = new TieredDriver();
  driver.apply(put("a", valueOf(1), { ttlMs: 10 }));
  assertEquals(driver.apply(prepare({ txn: txn([{ kind: "get", key: "a" }]) })).kind, "prepared");
  driver.timeMs = 50;
  driver.spill();
  const { results } = driver.apply({ kind: "settle", attempt, commits: true });
  assertEquals([driver.store.cold.size, results[0].record.value], [1, valueOf(1)]);
});

Deno.test("only a touch or move of a value in a file copies a cold value", () => {
  const driver = spilled(1);
  driver.apply(put("hot"));
  const cold = keyOf(0);
  const copies = (command) => driver.store.copiesColdValue(command);
  const move = (key, from) => txn([{ kind: "move", key, from }]);
  const copying = [
    { kind: "touch", key: cold },
    move("a", cold),
    prepare({ txn: txn([touch(cold)]) }),
  ];
  assert(copying.every(copies));
  const others = [
    { kind: "touch", key: "hot" },
    move(cold, "hot"),
    txn([{ kind: "get", key: cold }]),
  ];
  assert(!others.some(copies));
});
