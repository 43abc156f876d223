// Tests the private overlay on which commands are executed speculatively.

import { assert, assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import {
  REDIS_BATCH_SIZE_BYTES_MAX,
  REDIS_ROUTED_PER_STEP,
  REDIS_SUFFIX_LENGTH_MIN,
  REDIS_WORK_UNITS_MAX,
  TXN_COMPARES_MAX,
  TXN_OPERATIONS_MAX,
  TXN_RESPONSE_SIZE_BYTES_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { valueTooLong } from "../../../src/redis/errors.ts";
import { getMetadata } from "../../../src/redis/keyspace/keyspace_results.ts";
import { MissingKeys, ReadTracker } from "../../../src/redis/speculation/read_tracker.ts";
import { Reroute, SpeculationError } from "../../../src/redis/speculation/speculation_error.ts";
import { SpeculativeTxn, TXN_TOO_LARGE } from "../../../src/redis/speculation/speculative_txn.ts";
import { Cost, spentFraction, withBudget } from "../../../src/redis_data/budget.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { finish, isSteps } from "../../../src/redis_data/steps.ts";
import { buildLists, isCollectionMarker } from "../../../src/store/mod.ts";
import type { RecordView } from "../../../src/store/types.ts";
import {
  editsOfSet,
  get,
  hasRevision,
  largeRecord,
  numbered,
  put,
  record,
  remove,
  spy,
  toSource,
  touch,
} from "../doubles.ts";

const SET = CONTENT_TYPES.set;
const AFTER = { kind: "after", ttlMs: 5 };

/** Keys that start with "x" are missing, and "cold" has only its metadata. */
function createTxn(
  records: RecordView[] = [],
  { mayYield = false, showsDocuments = false, ...limits } = {},
) {
  const found = toSource(...records);
  const source = {
    isStored: !showsDocuments,
    has: (key) => key !== "cold" && !key.startsWith("x"),
    get: (key) => found.get(key),
    findColdMetadata: (key) => key === "cold" ? record(key, { value: "" }) : undefined,
    lists: (key) => key === "remote" ? undefined : buildLists(editsOfSet("a")),
  };
  const readSet = new ReadTracker(source, 100);
  return new SpeculativeTxn(
    readSet,
    { valueSizeBytesMax: 10_000, documentSizeBytesMax: 100, ...limits },
    { mayYield },
  );
}

function setRecord(key: string, ...members: string[]): RecordView {
  return record(key, { contentType: SET, value: JSON.stringify(members) });
}

function toPlan(operations, more = {}) {
  return { operations, reply: (results) => results.map(({ kind }) => kind), ...more };
}

function addMember(txn, member: string, key = "k"): void {
  txn.open(key, "set").add(member);
  txn.changed(key);
}

function deleteMember(txn, member: string, key = "k"): void {
  txn.find(key, "set").delete(member);
  txn.changed(key);
}

function setByte(txn, at: number, key = "k"): void {
  txn.openString(key).setByte(at, 0x21);
  txn.changed(key);
}

/** Runs `change` as a command on collections. */
function edit(txn, change: () => void): unknown {
  return finish(txn.editInSteps({ keys: [], run: () => (change(), 1) }));
}

const listWrites = (txn) => txn.operations().map(({ kind, key }) => `${kind} ${key}`);

function assertTooLong(run: () => unknown): void {
  assertThrows(run, SpeculationError, "exceed the cluster's size limit");
}

Deno.test("every access reaches the observer, as a write if it changes the key", () => {
  for (
    const [access, expected] of [
      [(txn) => txn.get("k"), "read"],
      [(txn) => txn.need(["k"]), "read"],
      [(txn) => txn.demand([hasRevision("k", 0)]), "read"],
      [(txn) => txn.operate([getMetadata("k")]), "read"],
      [(txn) => txn.operate([put()]), "write"],
      [(txn) => txn.run(toPlan([put()])), "write"],
      [(txn) => txn.replace("k", "list", ["a"]), "write"],
      [(txn) => txn.find("set", "set"), "read"],
      [(txn) => txn.openString("text"), "read"],
      [(txn) => txn.changed("set"), "write"],
    ]
  ) {
    const [txn, observer] = [createTxn([setRecord("set", "a")]), spy()];
    txn.find("set", "set");
    txn.openString("text");
    txn.observe(observer);
    access(txn);
    assertEquals(observer.calls[0][1] ? "write" : "read", expected, `${access}`);
  }
});

Deno.test("observers add up, and end with their request", () => {
  const [txn, outer, inner] = [createTxn(), spy(), spy()];
  txn.observe(outer);
  txn.get("first");
  txn.observe(inner);
  txn.get("later");
  txn.endCommand();
  txn.get("outside");
  assertEquals(
    [outer.calls, inner.calls],
    [
      [["first", false], ["later", false]],
      [[
        "later",
        false,
      ]],
    ],
  );
});

Deno.test("a transaction is full at its limit of bytes, of written or open keys, or of read keys", () => {
  const fillKeys = (txn, count) => {
    txn.operate([put({ key: "written" })]);
    txn.open("opened", "set");
    for (const key of numbered(count - 2)) txn.openString(key);
  };
  for (
    const [fill, limit] of [
      [
        (txn, count) => (txn.get("k"), txn.operate([put({ value: new Uint8Array(count - 19) })])),
        REDIS_BATCH_SIZE_BYTES_MAX,
      ],
      [fillKeys, TXN_OPERATIONS_MAX / 2],
      [(txn, count) => numbered(count).forEach((key) => txn.get(key)), TXN_COMPARES_MAX / 2],
    ]
  ) {
    const isFullAt = (count) => {
      const txn = createTxn([record("k")], { valueSizeBytesMax: REDIS_BATCH_SIZE_BYTES_MAX });
      fill(txn, count);
      return txn.isFull;
    };
    assertEquals([isFullAt(limit - 1), isFullAt(limit)], [false, true]);
  }
});

Deno.test("the edits of large collections count as held memory, also those of a conversion", () => {
  for (const records of [[largeRecord("k")], []]) {
    const txn = createTxn(records);
    if (records.length === 0) edit(txn, () => txn.replace("k", "set", new Set(["m".repeat(200)])));
    const beforeBytes = txn.heldBytes;
    addMember(txn, "n".repeat(1000));
    assert(txn.heldBytes >= beforeBytes + 1000);
  }
});

Deno.test("metadata reads need no cold value, and see every kind of speculative change", () => {
  const readMetadata = (txn, key) => txn.operate([getMetadata(key)])[0];
  assertEquals(readMetadata(createTxn(), "cold"), {
    kind: "get",
    revision: 1,
    record: record("cold", { value: "" }),
  });
  assertEquals(createTxn().run(toPlan([getMetadata("cold")])), ["get"]);
  for (
    const change of [
      (txn) => txn.operate([put()]),
      (txn) => addMember(txn, "a"),
      (txn) => setByte(txn, 0),
    ]
  ) {
    const txn = createTxn();
    assertEquals(readMetadata(txn, "k").revision, 0);
    change(txn);
    assertEquals(readMetadata(txn, "k").revision, Number.MAX_SAFE_INTEGER);
    txn.operate([remove()]);
    assertEquals(readMetadata(txn, "k").revision, 0);
  }
});

Deno.test("an edit of a large collection counts as a change for WATCH", () => {
  const txn = createTxn([largeRecord("k")]);
  const isUnchanged = (revision) =>
    txn.areUnchanged(new Map([["k", { revision }], ["absent", { revision: 0 }]]));
  assertEquals([isUnchanged(1), isUnchanged(2)], [true, false]);
  addMember(txn, "b");
  assertEquals(isUnchanged(1), false);
});

Deno.test("a long request asks for all missing keys of a command together", () => {
  for (
    const run of [
      (txn) => txn.operate([get("x1"), get("x2")]),
      (txn) => txn.operate(["x1", "cold", "x2"].map((key) => getMetadata(key))),
      (txn) => txn.editInSteps({ keys: ["x1", "x2"], run: () => txn.get("x1") }),
    ]
  ) {
    const findMissing = (mayYield) =>
      assertThrows(() => run(createTxn([], { mayYield })), MissingKeys).keys;
    assertEquals([findMissing(false), findMissing(true)], [["x1"], ["x1", "x2"]]);
  }
});

Deno.test("created and deleted keys include the changes of open collections", () => {
  const txn = createTxn([
    record("gone"),
    record("kept"),
    setRecord("emptied", "a"),
    setRecord("shrunk", "a", "b"),
    setRecord("read", "a"),
  ]);
  txn.operate([
    remove("gone"),
    put({ key: "kept" }),
    put({ key: "new" }),
    put({ key: "brief" }),
    remove("brief"),
  ]);
  for (const key of ["emptied", "shrunk"]) deleteMember(txn, "a", key);
  addMember(txn, "a", "set");
  txn.replace("list", "list", ["a"]);
  setByte(txn, 0, "bits");
  txn.find("read", "set");
  assertEquals([txn.listDeletedKeys(), txn.isDeleted("absent")], [["gone", "emptied"], false]);
  assertEquals(txn.createdRecords().map(({ key }) => key), ["new", "set", "list", "bits"]);
});

Deno.test("a collection that exists only between two commands is put and deleted", () => {
  for (const [records, expected] of [[[], ["put k", "delete k"]], [[record("k")], ["delete k"]]]) {
    const txn = createTxn(records);
    txn.replace("k", "set", new Set("a"));
    txn.endCommand();
    deleteMember(txn, "a");
    assertEquals(listWrites(txn), expected);
  }
});

Deno.test("a divisible command runs in steps beyond a number of keys, and reads them all first", () => {
  const run = (count, divisible, last = remove(), txn = createTxn()) =>
    txn.runInSteps(
      toPlan([put(), ...Array(count - 2).fill(getMetadata("other")), last], { divisible }),
    );
  assertEquals(
    [isSteps(run(REDIS_ROUTED_PER_STEP, true)), isSteps(run(REDIS_ROUTED_PER_STEP + 1, false))],
    [false, false],
  );
  const count = REDIS_ROUTED_PER_STEP + 1;
  const kinds = finish(run(count, true, getMetadata("cold")));
  assertEquals([kinds.length, kinds[0], kinds.at(-1)], [count, "put", "get"]);
  const txn = createTxn();
  assertThrows(() => finish(run(count, true, remove("x"), txn)), MissingKeys);
  assertEquals(
    finish(run(count, true, put({ value: new Uint8Array(10_001) }), txn)),
    valueTooLong(10_000),
  );
  assertEquals(txn.operations(), []);
});

Deno.test("a command that exceeds a limit of the store has no effect", () => {
  const txn = createTxn([record("huge", { value: "x".repeat(TXN_RESPONSE_SIZE_BYTES_MAX) })]);
  assertEquals(
    txn.run(toPlan([put({ value: new Uint8Array(10_001) })])),
    valueTooLong(10_000),
  );
  assertEquals(
    [txn.run(toPlan([put(), get("huge")])), txn.operate([put(), get("huge")]), txn.operations()],
    [TXN_TOO_LARGE, undefined, []],
  );
  const bulk = toPlan(Array(REDIS_ROUTED_PER_STEP + 1).fill(get("huge")), { divisible: true });
  assertEquals(
    assertThrows(() => finish(txn.runInSteps(bulk)), SpeculationError).reply,
    TXN_TOO_LARGE,
  );
});

Deno.test("work is charged for keys, for copied and patched values, and for encoded collections", () => {
  const measure = (run) =>
    withBudget(() => {
      run(createTxn([record("k", { value: "v".repeat(1000) })]));
      return Math.round(spentFraction() * REDIS_WORK_UNITS_MAX);
    });
  const splice = {
    kind: "splice",
    key: "k",
    offset: 0,
    bytes: new Uint8Array(1),
    contentType: "x",
  };
  for (
    const [operation, units] of [
      [getMetadata("k"), 0],
      [get(), 0],
      [remove(), 0],
      [touch(AFTER), 0],
      [put({ value: new Uint8Array(100) }), 100 * Cost.copiedByte],
      [splice, 1000 * Cost.patchedByte],
    ]
  ) assertEquals(measure((txn) => txn.operate([operation])), 2 * Cost.key + units, operation.kind);
  const encode = (length) =>
    measure((txn) => (txn.replace("k", "list", ["x".repeat(length - 4)]), txn.get("k")));
  assertEquals(encode(101) - encode(100) > Cost.storedMember - Cost.element, true);
});

Deno.test("a read-modify-write sees relative TTLs and absent keys, and moves only within a partition", () => {
  for (
    const [spansPartitions, expected] of [
      [false, ["touch k", "move to"]],
      [true, [
        "delete k",
        "edit to",
      ]],
    ]
  ) {
    const txn = createTxn([largeRecord("k")], { spansPartitions });
    txn.operate([touch(AFTER)]);
    const decide = spy(toPlan([{ kind: "move", from: "k", key: "to" }, get()]));
    txn.revise({ keys: ["k", "to"], decide });
    assertEquals(decide.calls[0][0].map((source) => source?.expiry), [AFTER, undefined]);
    assertEquals(
      [txn.find("k", "set"), txn.find("to", "set").size, listWrites(txn)],
      [undefined, 1, expected],
    );
  }
});

Deno.test("a write replaces an open collection or string, but a change of the TTL keeps its edits", () => {
  const txn = createTxn([largeRecord("large"), setRecord("k", "a"), setRecord("expired", "a")]);
  addMember(txn, "b", "large");
  for (const key of ["k", "expired"]) txn.find(key, "set");
  txn.openString("text");
  txn.operate([
    put(),
    put({ key: "text" }),
    touch(AFTER, "large"),
    touch({ kind: "at", timeMs: 1 }, "expired"),
  ]);
  assertThrows(() => txn.find("k", "set"), CommandError, "WRONGTYPE");
  assertEquals(
    [txn.openString("text").length, txn.find("large", "set").size, txn.find("expired", "set")],
    [1, 2, undefined],
  );
});

Deno.test("an absent key can be opened as a string and then be written as a collection, or the reverse", () => {
  for (
    const [change, value] of [
      [(txn) => (txn.openString("k"), addMember(txn, "a")), '["a"]'],
      [(txn) => (txn.openString("k"), txn.replace("k", "list", ["a"])), '["a"]'],
      [
        (
          txn,
        ) => (txn.open("k", "set"),
          setByte(txn, 0),
          txn.get("k"),
          txn.isDeleted("k") && txn.operate([remove()])),
        "!",
      ],
    ]
  ) {
    const txn = createTxn();
    change(txn);
    assertEquals([txn.get("k").value, txn.writeCount > 0], [value, true]);
  }
});

Deno.test("replacing a collection counts as a write, and puts the old value in the read set", () => {
  const txn = createTxn([record("k")]);
  txn.replace("k", "list", ["a"]);
  assertEquals([txn.writeCount, txn.readBytes], [1, 3]);
  txn.changed("k");
  assertEquals(txn.writeCount, 2);
});

Deno.test("changed bytes are spliced if they lie close together, and keep the content type", () => {
  for (
    const [last, kind] of [
      [REDIS_SUFFIX_LENGTH_MIN - 1, "splice"],
      [REDIS_SUFFIX_LENGTH_MIN, "put"],
    ]
  ) {
    const txn = createTxn([record("k")]);
    for (const at of [0, last]) setByte(txn, at);
    txn.openString("unchanged");
    assertEquals(txn.operations().map((operation) => [operation.kind, operation.contentType]), [[
      kind,
      "x",
    ]]);
  }
  const txn = createTxn();
  setByte(txn, 10_000);
  assertTooLong(() => txn.operations());
});

Deno.test("a large collection has its type and the size of its items, and needs them on this node", () => {
  const txn = createTxn([largeRecord("k"), largeRecord("remote"), record("text")]);
  assertThrows(() => txn.find("k", "list"), CommandError, "WRONGTYPE");
  assertEquals(
    assertThrows(() => txn.find("remote", "set"), Reroute).reason,
    "remote",
  );
  const itemsBytes = buildLists(editsOfSet("a"))[0].sizeBytes;
  assertEquals(["k", "text", "absent"].map((key) => txn.sizeBytes(key)), [
    1 + SET.length + itemsBytes,
    8,
    undefined,
  ]);
  txn.find("k", "set");
  assertEquals(txn.operations(), []);
});

Deno.test("a command converts a collection at once if its size or its stored length is certainly too great", () => {
  const members = (count) => numbered(count, "");
  const stored = (length) => [setRecord("k", "a".repeat(length - 4))];
  for (
    const [records, change, isConverted] of [
      [[], (txn) => members(33).forEach((member) => addMember(txn, member)), false],
      [[], (txn) => members(34).forEach((member) => addMember(txn, member)), true],
      [stored(99), (txn) => addMember(txn, "b"), false],
      [stored(100), (txn) => addMember(txn, "b"), true],
      [[], (txn) => txn.replace("k", "set", new Set(["a".repeat(96)])), false],
      [[], (txn) => txn.replace("k", "set", new Set(["a".repeat(97)])), true],
      [stored(100), (txn) => deleteMember(txn, "a".repeat(96)), false],
    ]
  ) {
    const txn = createTxn(records, { documentSizeBytesMax: 99 });
    edit(txn, () => change(txn));
    assertEquals(isCollectionMarker(txn.get("k")?.value), isConverted, `${change}`);
  }
});

Deno.test("a collection that no log entry could hold is rejected before it is encoded", () => {
  for (const documentSizeBytesMax of [100, Infinity]) {
    const txn = createTxn([], { documentSizeBytesMax, valueSizeBytesMax: 2 * TXN_SIZE_BYTES_MAX });
    txn.replace("k", "list", ["x".repeat(TXN_SIZE_BYTES_MAX)]);
    assertTooLong(() => txn.get("k"));
    assertTooLong(() => txn.operations());
  }
});

Deno.test("without large collections, a document may reach the value limit or its earlier length", () => {
  for (const [records, lengthMax] of [[[], 20], [[setRecord("k", "a".repeat(26))], 30]]) {
    const write = (length) => {
      const txn = createTxn(records, { documentSizeBytesMax: Infinity, valueSizeBytesMax: 20 });
      txn.replace("k", "set", new Set(["b".repeat(length - 4)]));
      return listWrites(txn);
    };
    assertEquals(write(lengthMax), ["put k"]);
    assertTooLong(() => write(lengthMax + 1));
  }
});

Deno.test("a document from the leader is spliced only if it cannot be a large collection", () => {
  for (
    const [showsDocuments, documentSizeBytesMax, kind] of [
      [false, 5000, "splice"],
      [true, 5000, "put"],
      [true, Infinity, "splice"],
    ]
  ) {
    const txn = createTxn([setRecord("k", "a".repeat(3000))], {
      showsDocuments,
      documentSizeBytesMax,
    });
    addMember(txn, "b");
    assertEquals(listWrites(txn), [`${kind} k`]);
  }
});

Deno.test("a collection is encoded once, and keeps a TTL that is set after it was replaced", () => {
  const txn = createTxn();
  txn.replace("k", "set", new Set("a"));
  txn.operate([touch(AFTER)]);
  const { writeCount } = txn;
  txn.get("k");
  assertEquals(txn.writeCount, writeCount);
  addMember(txn, "b");
  assertEquals(txn.operations().map(({ expiry }) => expiry), [AFTER]);
});

Deno.test("the commit caches the small inline collections that remain, at their revisions", () => {
  const decodedCache = { take: spy(), keep: spy() };
  const txn = createTxn([
    setRecord("read", "a".repeat(96)),
    setRecord("oversized", "a".repeat(97)),
    setRecord("emptied", "a"),
    largeRecord("large"),
  ], { decodedCache });
  for (const key of ["read", "oversized", "large", "absent"]) txn.open(key, "set");
  deleteMember(txn, "a", "emptied");
  addMember(txn, "a", "new");
  const onDone = spy();
  txn.afterCommit(onDone);
  txn.operations();
  txn.done({ appliedIndex: 12, results: [] });
  assertEquals(
    decodedCache.keep.calls.map(([key, { revision, sizeBytes }]) => [key, revision, sizeBytes]),
    [["read", 1, 100], ["new", 12, 5]],
  );
  assertEquals(onDone.calls, [[12]]);
});

Deno.test("a cached collection is used instead of decoding its record", () => {
  const cached = new Set("z");
  assertStrictEquals(
    createTxn([setRecord("k", "a")], { decodedCache: { take: () => cached } }).find("k", "set"),
    cached,
  );
});

Deno.test("the values of a request are marked as draining only if it removes something", () => {
  const write = (txn) => txn.run(toPlan([put()]));
  for (
    const [change, isDraining] of [
      [write, false],
      [(txn) => (write(txn), txn.run(toPlan([remove("set")]))), true],
      [(txn) => (write(txn), txn.run(toPlan([remove("absent")]))), false],
      [(txn) => (write(txn), deleteMember(txn, "a", "set")), true],
      [(txn) => (write(txn), txn.endCommand(), deleteMember(txn, "a", "set")), false],
      [(txn) => setByte(txn, 0), false],
      [(txn) => txn.replace("k", "list", ["a"]), false],
      [(txn) => (txn.replace("k", "set", new Set("ab")), deleteMember(txn, "a")), true],
      [(txn) => (addMember(txn, "a"), addMember(txn, "b"), deleteMember(txn, "a")), true],
      [
        (
          txn,
        ) => (txn.find("set", "set"),
          txn.operate([remove("set")]),
          txn.endCommand(),
          addMember(txn, "c", "set"),
          write(txn)),
        false,
      ],
    ]
  ) {
    const txn = createTxn([setRecord("set", "a", "b")]);
    change(txn);
    const marked = txn.operations().filter((operation) => operation.isDraining);
    assertEquals(
      [
        marked.some(({ key }) => key === "k"),
        marked.some(({ kind }) => kind === "delete"),
      ],
      [isDraining, false],
      `${change}`,
    );
  }
});
