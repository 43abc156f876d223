// Differential test of a tiered store against one without a cold tier. The tiered store's value log
// fails on any read that `valuesReadBy`, a trial run or a fetch step did not announce.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Buffer } from "node:buffer";
import { bytesFromLatin1, utf8Bytes } from "../../../src/base/bytes.ts";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import {
  BatchedEntryBuilder,
  ChangeResults,
  editsFromJson,
  encodeEnvelope,
  maySpanPartitions,
  plainRecord,
  readMultiPartitionPage,
  StoreMachine,
  txnLimits,
} from "../../../src/store/mod.ts";
import { joinMembers } from "../../../src/store/txn/batch.ts";
import { generator } from "../random.ts";
import { bareKey, compressed, inSession, testSeed } from "../support.ts";
import { extendedOperation } from "../txn_generators.ts";
import { assertLiveBytes, TieredDriver } from "./support.ts";

const KEYS = [...Array.from({ length: 30 }, (_, i) => `{t}${i}`), "{t}".padEnd(300, "long")];
const TEXTS = ["", "7", "12345678", "x".repeat(20), "y".repeat(21), "z".repeat(700)];
const VALUES = [
  ...TEXTS.map(utf8Bytes),
  ...TEXTS.slice(1).map((text) => compressed(utf8Bytes(text))),
  utf8Bytes("w".repeat(5000)),
];
const LIST_TYPE = "application/x-redis-list+json";

/** Random log entries of every kind. */
class Workload {
  timeMs = 0;
  readonly #random;
  readonly #operations;
  #attempts = 0;

  constructor(seed: number, operations) {
    this.#random = generator(seed);
    this.#operations = operations;
  }

  static async create(seed: number): Promise<Workload> {
    const words = {
      key: fc.constantFrom(...KEYS),
      value: fc.constantFrom(...VALUES),
      contentType: fc.constantFrom("text/plain", "a/b"),
      ttlMs: fc.integer({ min: 1, max: 400 }),
      timeMs: fc.nat(4000),
    };
    return new Workload(seed, await fc.sample(extendedOperation(words), { seed, numRuns: 400 }));
  }

  pick = (items) => items[this.#random(items.length)];
  #some = (most, draw) => Array.from({ length: this.#random(most + 1) }, draw);
  #ttl = () => this.pick([undefined, undefined, 50, 1 + this.#random(400)]);

  #put() {
    const [key, value] = [this.pick(KEYS), this.pick(VALUES)];
    return { kind: "put", key, value, contentType: "text/plain", ttlMs: this.#ttl() };
  }

  #write() {
    const key = this.pick(KEYS);
    const condition = this.pick([undefined, undefined, { kind: "present" }, { kind: "absent" }]);
    return this.pick([
      this.#put(),
      { ...this.#put(), condition },
      { kind: "delete", key, condition },
      { kind: "touch", key, condition, ttlMs: this.#ttl() },
    ]);
  }

  compare = () => {
    const key = this.pick(KEYS);
    const value = utf8Bytes(this.pick(TEXTS));
    return this.pick([
      { target: "value", key, operator: this.pick(["=", "!=", "!=", "<", ">"]), value },
      { target: "value", key, operator: "!=", value },
      { target: this.pick(["revision", "createRevision"]), key, operator: ">", revision: 5 },
      { target: "exists", key, exists: true },
      this.pick([
        { target: "prefix", key, exists: true },
        { target: "absentSince", key, revision: this.#random(500) },
        { target: "range", key: key + "\0", end: key + "2" },
        { target: "lease", key, lease: this.#random(500) },
      ]),
    ]);
  };

  #operation = () => {
    if (this.#random(12) > 0) return this.pick(this.#operations);
    return { kind: "move", key: this.pick(KEYS), from: this.pick(KEYS) };
  };

  #edit(store) {
    const key = this.pick(KEYS);
    const isNew = this.#random(2) === 0;
    const { edits } = editsFromJson(LIST_TYPE, '["a","b"]', isNew);
    const revision = store.get(key)?.revision ?? 0;
    const compares = [{ target: "revision", key, operator: "=", revision }];
    const then = [{ kind: "edit", key, contentType: LIST_TYPE, isNew, edits }, this.#operation()];
    return { kind: "txn", compares, then, else: [], onFailure: "continue" };
  }

  #txn(draw = this.#operation) {
    const [then, otherwise] = [this.#some(4, draw), this.#some(2, draw)];
    const onFailure = this.pick(["undo", "continue", "continue"]);
    return { kind: "txn", compares: this.#some(2, this.compare), then, else: otherwise, onFailure };
  }

  #part() {
    for (;;) {
      const txn = { ...this.#txn(), else: [], limits: txnLimits() };
      if (maySpanPartitions(txn)) return txn;
    }
  }

  #prepare() {
    const attempt = { node: "n", boot: 1, number: ++this.#attempts };
    const head = { kind: "prepare", attempt, participants: [1, 2] };
    const allowance = { workSizeBytes: 1e6, answerSizeBytes: this.pick([1e6, 1e6, 1000]) };
    const members = [this.#part(), this.#part()].map((txn) => ({ txn: { ...txn, compares: [] } }));
    return this.pick([
      { ...head, txn: this.#part() },
      { ...head, txn: this.#part(), allowance },
      { ...head, allowance, ticket: 1, ...joinMembers(members, txnLimits()) },
    ]);
  }

  #command(store) {
    const key = this.pick(KEYS);
    const [prepared] = store.transactions.prepared();
    const attempt = prepared?.envelope.command.attempt ?? { node: "m", boot: 1, number: 1 };
    const leased = { ...this.#put(), ttlMs: undefined, expiry: { kind: "lease", lease: 0 } };
    const legacy = () => this.pick([{ kind: "get", key: this.pick(KEYS) }, this.#put()]);
    return this.pick([
      () => this.#put(),
      () => this.#write(),
      () => this.#txn(),
      () => this.#txn(),
      () => this.#txn(legacy),
      () => ({ ...this.#txn(), compares: [], then: [{ kind: "grant", key, ttlMs: 200 }, leased] }),
      () => this.#edit(store),
      () => this.#prepare(),
      () => ({ kind: "settle", attempt, commits: this.#random(5) > 0 }),
      () => ({ kind: "trimHistory", sizeBytes: this.pick([0, 0, 0, 2000]), limit: 1000 }),
      () => ({ kind: "trimHistory", sizeBytes: 0, limit: 1000 }),
      () =>
        this.pick([
          { kind: "expire", limit: 1 + this.#random(3) },
          { kind: "expire", limit: 1 + this.#random(3) },
          { kind: "clear", start: key, end: key + "5" },
          { kind: "clearStep", limit: 2 },
          { kind: "time" },
          { kind: "ask", attempt },
          { kind: "forget", attempts: [attempt] },
          { kind: "abandon", partition: 9 },
          { kind: "raiseRevisions", floor: this.#random(2000) },
          { kind: "level", level: NEWEST_LEVEL },
        ]),
    ])();
  }

  #encode(command) {
    const number = 1 + this.#random(2000);
    const isWrite = "key" in command || command.kind === "txn";
    const idempotency = this.pick([undefined, bareKey(`k${number}`), inSession(1, number)]);
    return encodeEnvelope({ timeMs: this.timeMs, command, ...isWrite && { idempotency } });
  }

  next(store): { kind: string; data: Uint8Array } {
    this.timeMs += this.#random(8);
    if (this.#random(8) > 0) {
      const command = this.#command(store);
      return { kind: command.kind, data: this.#encode(command) };
    }
    const builder = new BatchedEntryBuilder();
    for (let i = 0; i < 8; i++) {
      const write = this.#encode(this.#write());
      if (builder.tryReserve(write, 0, write.length)) builder.add(write, 0, write.length, true);
    }
    return { kind: "batched", data: builder.take() };
  }
}

function expand(applied) {
  if (!(applied instanceof ChangeResults)) return applied;
  return Array.from({ length: applied.length }, (_, i) => applied.at(i));
}

const owned = (page) => ({ ...page, records: page.records?.map((one) => plainRecord(one)) });

function assertSameReads(tiered: TieredDriver, plain, { pick, compare }: Workload) {
  const [key, start, end] = [pick(KEYS), pick(["", ...KEYS]), pick([undefined, ...KEYS])];
  const range = { start, end, reverse: pick([false, true]), limit: pick([3, 100]) };
  const query = { ...range, want: "records", sizeBytesMax: pick([800, 1e6]) };
  const many = { keys: [key, pick(KEYS)], ranges: [range], sizeBytesMax: pick([3000, 1e6]) };
  const compares = [compare(), compare(), compare()];
  const readValues = (store) => [
    store.read(key),
    store.readItems({ key, itemsMax: 5 }),
    owned(store.page(query, "stop")),
    owned(readMultiPartitionPage([store], query, "stop")),
    store.readMany(many),
    store.check({ compares, since: 3 }),
  ];
  for (const [i, found] of tiered.log.read(() => readValues(tiered.store)).entries()) {
    assertEquals(found, readValues(plain)[i]);
  }
  const readMetadata = (store) => [
    store.size,
    store.expiryCounts.expiringKeys,
    store.nextExpiryMs(),
    store.lists(key) !== undefined,
    store.page({ ...query, want: "keys" }, "pass"),
    store.page({ ...query, want: "count" }, "pass"),
    readMultiPartitionPage([store], { ...query, want: "keys" }, "pass"),
    store.isUnchanged({
      appliedIndex: 1,
      keys: [{ key, revision: plain.get(key)?.revision ?? 0 }],
    }),
    store.check({ compares: compares.filter(({ target }) => target !== "value"), since: 3 }),
    store.explainRejectedRead(many),
  ];
  assertEquals(readMetadata(tiered.store), readMetadata(plain));
}

function imageOf(machine: StoreMachine): Uint8Array[] {
  const image = machine.image();
  const chunks = [...image.chunks()];
  image.release();
  return chunks;
}

/** Runs one random log, and adds the kinds of entries that announced values to `readers`. */
async function runLog(seed: number, readers: Set<string>): Promise<void> {
  const random = generator(seed + 1);
  const workload = await Workload.create(seed);
  const plain = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL);
  const tiered = new TieredDriver(NEWEST_LEVEL);
  const { log, store } = tiered;
  const events = [[], []];
  plain.store.listen((event) => events[0].push(event));
  store.listen((event) => events[1].push(event));
  let held;
  for (let step = 0; step < 700; step++) {
    const { kind, data } = workload.next(plain.store);
    if (tiered.machine.valuesReadBy(data).length > 0) readers.add(kind);
    const expected = expand(plain.apply(tiered.index + 1, 1, data, true));
    assertEquals(expand(tiered.applyEntry(data)), expected, `step ${step}`);
    assertEquals(events[1].splice(0), events[0].splice(0));
    if (random(4) > 0) store.evict(random(2) ? 1e6 : 1 + random(2000));
    if (random(20) === 0) store.compact(1000);
    const moved = store.cold.locate(workload.pick(KEYS));
    if (moved !== undefined) {
      const { key, revision, address } = moved;
      const to = log.append(bytesFromLatin1(key), revision, log.entries.get(address).value);
      assert(store.cold.relocate(key, address, to));
    }
    log.collect();
    if (random(12) === 0) assertSameReads(tiered, plain.store, workload);
    if (random(25) > 0) continue;
    assertEquals(tiered.hash(), plain.stateHash(), `step ${step}`);
    assertLiveBytes(store.cold);
    if (held !== undefined) {
      assert(Buffer.concat(log.drive(held.image.steps()).chunks).equals(held.expected));
      held.image.release();
    }
    held = { image: tiered.machine.image(), expected: Buffer.concat(imageOf(plain)) };
    log.isOverBudget = random(2) === 0;
    const reload = random(4);
    if (reload < 2) tiered.load(tiered.checkpoint(), "checkpoint");
    else if (reload === 2) tiered.load(imageOf(plain), "image");
  }
  held?.image.release();
  assertEquals(tiered.hash(), plain.stateHash());
  store.release();
  assertEquals(log.users.size, 0);
}

Deno.test("a tiered store has the results, events, images and hashes of an untiered store", async () => {
  const seed = testSeed();
  const readers = new Set<string>();
  const logs = Number(Deno.env.get("PONTOON_TEST_LOGS") ?? 6);
  for (let i = 0; i < logs; i++) await runLog(seed + 2 * i, readers);
  assertEquals([...readers].sort(), ["batched", "prepare", "settle", "touch", "txn"]);
});
