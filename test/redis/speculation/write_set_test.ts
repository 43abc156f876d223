// Tests how the changes to each key are coalesced into the operations of a commit.

import { assertEquals } from "@std/assert";
import { bytesFromLatin1, concatBytes } from "../../../src/base/bytes.ts";
import { REDIS_CONVERTED_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { WriteSet } from "../../../src/redis/speculation/write_set.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import type { RecordView } from "../../../src/store/types.ts";
import {
  editsOfSet,
  increment,
  largeRecord,
  put,
  record,
  remove,
  toSource,
  touch,
} from "../doubles.ts";

const [NONE, KEEP] = [{ kind: "none" }, { kind: "keep" }];
const AFTER = { kind: "after", ttlMs: 5 };
const EXPIRING = { expiresAtMs: 105 };
const SET = CONTENT_TYPES.set;
const ABC = bytesFromLatin1("abc");

/** `write` notes an operation together with the record that it leaves. */
function createWriteSet(before: RecordView[] = [], overrides = {}) {
  const [original, overlay] = [toSource(...before), toSource(...before)];
  const changes = new WriteSet({
    before: (key) => original.get(key),
    overlay,
    takeEdits: () => new Uint8Array(),
    staysInline: () => false,
    maySplice: true,
    valueSizeBytesMax: 10_000,
    documentSizeBytesMax: 5000,
    ...overrides,
  });
  const write = (operation, after?: RecordView) => {
    if (operation.kind === "move") changes.beginMove(operation);
    overlay.set(operation.from, undefined).set(operation.key, after);
    changes.note(operation);
  };
  return { changes, write };
}

function create(edits = editsOfSet("a"), key = "k") {
  return { kind: "edit", key, contentType: SET, isNew: true, edits };
}

Deno.test("a single operation is committed as it is, but without the conditions of a touch", () => {
  for (
    const [operation, expected] of [
      [increment(), increment()],
      [{ ...touch(AFTER), only: "later" }, touch(AFTER)],
    ]
  ) {
    const { changes, write } = createWriteSet([record("k")]);
    write(operation, record("k"));
    assertEquals(changes.operations(), [expected]);
  }
});

Deno.test("several writes become one put, whose expiry is relative if a command has set a TTL", () => {
  for (
    const [last, expiresAtMs, expiry] of [
      [increment(), 105, AFTER],
      [put({ expiry: KEEP }), 105, AFTER],
      [put(), undefined, NONE],
      [touch(NONE), undefined, NONE],
      [touch({ kind: "at", timeMs: 200 }), 200, { kind: "at", timeMs: 200 }],
      [touch({ kind: "at", timeMs: 300 }), 300, KEEP],
    ]
  ) {
    const { changes, write } = createWriteSet([record("k", { expiresAtMs: 300 })]);
    write(put({ expiry: AFTER }), record("k", { expiresAtMs: 105 }));
    write(last, record("k", { expiresAtMs }));
    assertEquals(changes.operations(), [put({ value: ABC, expiry })]);
  }
});

Deno.test("a deletion forgets the TTL that a command has set", () => {
  const { changes, write } = createWriteSet();
  write(put({ expiry: AFTER }), record("k"));
  write(remove());
  assertEquals(changes.expiryOf(record("k")), NONE);
});

Deno.test("a deleted key appears in the history only if it existed before or between commands", () => {
  for (
    const [before, endsCommand, expected] of [
      [[], false, []],
      [[], true, [put({ value: ABC, expiry: NONE }), remove()]],
      [[record("k")], true, [remove()]],
    ]
  ) {
    const { changes, write } = createWriteSet(before);
    for (const value of ["abc", "later"]) {
      write(put(), record("k", { value }));
      if (endsCommand) changes.endCommand();
    }
    write(remove());
    changes.endCommand();
    assertEquals(changes.operations(), expected);
  }
});

Deno.test("a key that is created and kept is written once, and a transient collection by its edits", () => {
  const { changes, write } = createWriteSet();
  write(put({ key: "kept" }), record("kept"));
  write({ ...create(), expiry: AFTER }, largeRecord("k"));
  changes.endCommand();
  write(remove());
  assertEquals(changes.operations(), [
    { ...create(), expiry: NONE },
    remove(),
    put({ key: "kept" }),
  ]);
});

Deno.test("a move follows the writes of its source, replaces those of its target, and carries the TTL", () => {
  const { changes, write } = createWriteSet();
  const move = { kind: "move", from: "k", key: "to" };
  write(put({ key: "to" }), record("to"));
  write({ ...create(), expiry: AFTER }, largeRecord("k", EXPIRING));
  changes.endCommand();
  write(move, largeRecord("to", EXPIRING));
  assertEquals(changes.operations(), [{ ...create(), expiry: AFTER }, move]);
  const expiries = [record("k"), largeRecord("to", EXPIRING)].map((one) => changes.expiryOf(one));
  assertEquals(expiries, [NONE, AFTER]);
  assertEquals(
    [changes.has("k"), changes.has("to"), changes.has("other"), changes.keyCount],
    [true, true, false, 2],
  );
});

Deno.test("writes after a move start from the moved record", () => {
  const { changes, write } = createWriteSet([largeRecord("k")]);
  const move = { kind: "move", from: "k", key: "to" };
  write(move, largeRecord("to"));
  for (const key of ["k", "to"]) {
    write(put({ key }), record(key));
    write(remove(key));
  }
  assertEquals(changes.operations(), [move, remove("to")]);
});

Deno.test("a large collection gets its edits, and an expiry only if that changes", () => {
  const edits = editsOfSet("b");
  const edit = { kind: "edit", key: "k", contentType: SET, isNew: false, edits };
  const at = (timeMs) => ({ kind: "at", timeMs });
  for (
    const [beforeMs, touches, afterMs, hasEdits, expected] of [
      [undefined, [], undefined, false, []],
      [300, [], 300, false, []],
      [undefined, [], undefined, true, [edit]],
      [300, [], 300, true, [edit]],
      [300, [NONE], undefined, true, [{ ...edit, expiry: NONE }]],
      [undefined, [at(200)], 200, true, [{ ...edit, expiry: at(200) }]],
      [300, [at(300)], 300, false, [touch(at(300))]],
      [300, [NONE, at(300)], 300, false, [touch(KEEP)]],
    ]
  ) {
    const { changes, write } = createWriteSet(
      [largeRecord("k", { expiresAtMs: beforeMs })],
      hasEdits ? { takeEdits: () => edits } : {},
    );
    changes.noteEdited("k");
    for (const expiry of touches) write(touch(expiry), largeRecord("k", { expiresAtMs: afterMs }));
    assertEquals(changes.operations(), expected);
  }
});

Deno.test("a new large collection keeps its creation through later changes, also in a long request", () => {
  for (const isLong of [false, true]) {
    const { changes, write } = createWriteSet([], { isLong, takeEdits: () => editsOfSet("b") });
    for (const operation of [create(), touch(NONE), touch(NONE), touch(AFTER)]) {
      write(operation, largeRecord("k", operation.expiry === AFTER ? EXPIRING : {}));
    }
    assertEquals(changes.operations(), [{
      ...create(concatBytes([editsOfSet("a"), editsOfSet("b")])),
      expiry: AFTER,
    }]);
  }
});

Deno.test("a write set counts the latest size of each key, and writes its final value", () => {
  const { changes, write } = createWriteSet();
  for (const value of ["longer", "x", "abc"]) write(increment(), record("k", { value }));
  write(create(editsOfSet("a"), "large"), largeRecord("large"));
  assertEquals(changes.sizeBytes, 3 + editsOfSet("a").length + 2 * 16);
  assertEquals(changes.operations()[0], put({ value: ABC, expiry: NONE }));
});

Deno.test("a document becomes a large collection if it is too long, valid, and has room or must grow", () => {
  const [json, editsBytes] = ['["abc"]', editsOfSet("abc").length];
  const usedBytes = REDIS_CONVERTED_SIZE_BYTES_MAX / 2 - editsBytes;
  for (
    const [overrides, more, convertedBytes, kind] of [
      [{}, {}, 0, "edit"],
      [{ documentSizeBytesMax: json.length }, {}, 0, "put"],
      [{ staysInline: () => true }, {}, 0, "put"],
      [{}, { contentType: "x" }, 0, "put"],
      [{}, { value: bytesFromLatin1("no JSON") }, 0, "put"],
      [{}, {}, usedBytes, "edit"],
      [{ valueSizeBytesMax: json.length }, {}, usedBytes + 1, "put"],
      [{ valueSizeBytesMax: json.length - 1 }, {}, usedBytes + 1, "edit"],
    ]
  ) {
    const { changes, write } = createWriteSet([], {
      documentSizeBytesMax: json.length - 1,
      ...overrides,
    });
    write(put({ value: bytesFromLatin1(json), contentType: SET, ...more }), record("k"));
    write(create({ length: convertedBytes }, "earlier"), largeRecord("earlier"));
    assertEquals(changes.operations()[0].kind, kind);
  }
});

Deno.test("the first conversion may fill a log entry, and later ones share half of it", () => {
  const { changes, write } = createWriteSet([], { documentSizeBytesMax: 1 });
  write(put({ value: bytesFromLatin1('["a"]'), contentType: SET }), record("k"));
  assertEquals(
    [changes.roomBytes, changes.operations()],
    [REDIS_CONVERTED_SIZE_BYTES_MAX, [{
      ...create(),
      expiry: NONE,
    }]],
  );
  assertEquals(changes.roomBytes, REDIS_CONVERTED_SIZE_BYTES_MAX / 2 - editsOfSet("a").length);
});

Deno.test("a document is spliced only if it is known to be stored inline and stays so", () => {
  const toRecord = (...more) =>
    record("k", { contentType: SET, value: JSON.stringify(["a".repeat(3000), ...more]) });
  for (
    const [overrides, kind] of [
      [{}, "splice"],
      [{ maySplice: false }, "put"],
      [{
        documentSizeBytesMax: 3000,
      }, "edit"],
    ]
  ) {
    const { changes, write } = createWriteSet([toRecord()], overrides);
    write(
      put({ contentType: SET, value: bytesFromLatin1(toRecord("b").value), expiry: KEEP }),
      toRecord("b"),
    );
    assertEquals(changes.operations()[0].kind, kind);
  }
});
