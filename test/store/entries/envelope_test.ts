// Tests the log entry codec: round trips, invalid fields, and fuzzed input.

import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { CodecError } from "../../../src/base/codec.ts";
import { TXN_ENTRY_OPERATIONS_MAX } from "../../../src/base/limits.ts";
import {
  decodeEnvelope,
  encodeEnvelope,
  type Envelope,
  stampEnvelope,
} from "../../../src/store/mod.ts";
import { Level } from "../../../src/base/levels.ts";
import { txnLimits } from "../../../src/store/commands/limits.ts";
import {
  allowLockWait,
  allowsLockWait,
  encodeChanges,
  FIRST_CHANGE_OFFSET,
  isPrepare,
  isReservationId,
  isResolutionEntry,
  readSettle,
  RESERVATION_ID_MIN,
} from "../../../src/store/entries/envelope.ts";
import { joinMembers } from "../../../src/store/txn/batch.ts";
import { scale } from "../../support/scale.ts";
import { anyCommand, anyIdempotency, anyVocabulary, inSession, put, testSeed } from "../support.ts";
import {
  ALLOWANCE,
  attemptOf,
  entryOf,
  getOf,
  prepareOf,
  rangeIs,
  settleOf,
  txn,
} from "../builders.ts";

const anyEnvelope: fc.Arbitrary<Envelope> = fc.record({
  timeMs: fc.maxSafeNat(),
  idempotency: anyIdempotency,
  command: anyCommand(anyVocabulary),
}) as fc.Arbitrary<Envelope>;

/**
 * Normalizes a value for comparison: byte views become arrays, and undefined fields are dropped.
 */
function plain(value: unknown): unknown {
  return JSON.parse(JSON.stringify(
    value,
    (_, item) =>
      item instanceof Uint8Array ? [...item] : typeof item === "bigint" ? `${item}n` : item,
  ));
}

Deno.test("decodeEnvelope() returns what encodeEnvelope() was given", async () => {
  const seed = testSeed();
  await fc.assert(
    fc.property(anyEnvelope, (envelope) => {
      const encoded = encodeEnvelope(envelope);
      assertEquals(plain(decodeEnvelope(encoded)), plain(envelope));
    }),
    { seed, numRuns: scale(30, 300) },
  );
});

Deno.test("encodeEnvelope() results do not share bytes", async () => {
  const seed = testSeed();
  await fc.assert(
    fc.property(fc.array(anyEnvelope, { maxLength: 20 }), (envelopes) => {
      const encoded = envelopes.map((envelope) => encodeEnvelope(envelope));
      encoded.forEach((bytes, i) => stampEnvelope(bytes, i));
      encoded.forEach((bytes, i) => {
        assertEquals(plain(decodeEnvelope(bytes)), plain({ ...envelopes[i], timeMs: i }));
      });
    }),
    { seed, numRuns: scale(3, 30) },
  );
});

Deno.test("decodeEnvelope() does not copy the value", () => {
  const encoded = encodeEnvelope({ timeMs: 0, command: put("a", "value") });
  const { command } = decodeEnvelope(encoded);
  assert(
    command.kind === "put" && command.value instanceof Uint8Array &&
      command.value.buffer === encoded.buffer,
  );
});

Deno.test("decodeEnvelope() throws only CodecError on arbitrary bytes", async () => {
  const seed = testSeed();
  const check = (bytes: Uint8Array) => {
    try {
      decodeEnvelope(bytes);
    } catch (error) {
      assert(error instanceof CodecError, String(error));
    }
  };
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), check), {
    seed,
    numRuns: scale(50, 500),
  });
  const kind = fc.integer({ min: 0, max: 7 });
  const withHeader = fc.tuple(kind, fc.nat(3), fc.uint8Array({ maxLength: 80 }))
    .map(([command, idempotency, rest]) =>
      Uint8Array.of(1, command, idempotency, 0, 0, 0, 0, 0, 0, 0, 0, 0, ...rest)
    );
  await fc.assert(fc.property(withHeader, check), { seed, numRuns: scale(200, 2000) });
  const damaged = fc.tuple(anyEnvelope, fc.nat(), fc.integer({ min: 1, max: 255 }));
  await fc.assert(
    fc.property(damaged, ([envelope, at, flip]) => {
      const bytes = encodeEnvelope(envelope);
      bytes[at % bytes.length] ^= flip;
      check(bytes);
    }),
    { seed, numRuns: scale(50, 500) },
  );
});

Deno.test("decodeEnvelope() rejects truncated entries and trailing bytes", async () => {
  const seed = testSeed();
  await fc.assert(
    fc.property(anyEnvelope, fc.nat(), (envelope, at) => {
      const bytes = encodeEnvelope(envelope);
      assertThrows(() => decodeEnvelope(bytes.subarray(0, at % bytes.length)), CodecError);
      const padded = new Uint8Array(bytes.length + 1);
      padded.set(bytes);
      assertThrows(() => decodeEnvelope(padded), CodecError);
    }),
    { seed, numRuns: 100 },
  );
});

Deno.test("decodeEnvelope() rejects a newer level, a set reserved byte and an unknown value codec", () => {
  const bytes = encodeEnvelope({ timeMs: 0, command: put("a", "v") });
  const changed = (at: number, to: number) => {
    const copy = bytes.slice();
    copy[at] = to;
    return copy;
  };
  assertThrows(() => decodeEnvelope(changed(0, 99)), CodecError, "entry of level 99");
  assertThrows(() => decodeEnvelope(changed(3, 1)), CodecError, "reserved");
  assertThrows(() => decodeEnvelope(changed(bytes.length - 6, 2)), CodecError, "unknown codec 2");
});

Deno.test("encodeEnvelope() throws CodecError on an invalid field, and remains usable", () => {
  const encode = (command: Envelope["command"]) => () => encodeEnvelope({ timeMs: 0, command });
  assertThrows(encode(put("k".repeat(4097))), CodecError, "key of length 4097");
  assertThrows(encode(put("k", "v", { contentType: "t".repeat(256) })), CodecError, "content type");
  const operations = Array.from(
    { length: TXN_ENTRY_OPERATIONS_MAX + 1 },
    () => ({ kind: "get" as const, key: "k" }),
  );
  assertThrows(encode({ kind: "txn", compares: [], then: operations, else: [] }), CodecError);
  // An entry that the decoder rejects must never be logged, because no replica could apply it.
  for (const ttlMs of [0, -1, 0.5, NaN, Infinity, 2 ** 53]) {
    assertThrows(encode(put("k", "v", { ttlMs })), CodecError);
    assertThrows(encode({ kind: "touch", key: "k", ttlMs }), CodecError);
  }
  const condition = { kind: "revision", revision: -1 } as const;
  assertThrows(encode({ kind: "delete", key: "k", condition }), CodecError, "-1");
  const place = inSession(1, 1.5);
  assertThrows(
    () => encodeEnvelope({ timeMs: 0, command: put("k"), idempotency: place }),
    CodecError,
    "1.5",
  );
  assertThrows(() => encodeEnvelope({ timeMs: 0.1, command: put("k") }), CodecError);
  assertThrows(() => stampEnvelope(encode(put("k"))(), NaN), CodecError);
  assertEquals(decodeEnvelope(encode(put("k", "v"))()).command.kind, "put");
});

Deno.test("an entry starts with the lowest level that can apply its command", () => {
  const part = txn([getOf("a")]);
  const history = txn([], [{ target: "absentSince", key: "a", revision: 1 }]);
  const ticketed = { allowance: ALLOWANCE, ticket: 1 };
  const batch = (refusal) =>
    prepareOf(1, part, { ...ticketed, ...joinMembers([{ txn: part, refusal }], txnLimits()) });
  const ask = { kind: "ask", attempt: attemptOf(1) };
  const rows = [
    [{ kind: "level", level: Level.First }, Level.Levels],
    [{ kind: "level", level: Level.Owners }, Level.Owners],
    [prepareOf(1, part, {}), Level.Transactions],
    [prepareOf(1, part), Level.BindingVotes],
    [prepareOf(1, history, {}), Level.BindingVotes],
    [prepareOf(1, txn([], [rangeIs("a", "b")])), Level.RangeComparisons],
    [prepareOf(1, part, ticketed), Level.BatchedTransactions],
    [batch(undefined), Level.BatchedTransactions],
    [batch("passes"), Level.Reservations],
    [settleOf(1), Level.Transactions],
    [{ ...settleOf(1), overridesFence: true }, Level.RangeComparisons],
    [ask, Level.Transactions],
    [{ ...ask, lost: [2] }, Level.RangeComparisons],
    [{ kind: "clear", start: "", end: "" }, Level.Leases],
    [{ kind: "markTiered" }, Level.Tiering],
    [{ kind: "postpone", deadlines: [] }, Level.OneCluster],
    [{ kind: "evict", victims: [{ key: "k", revision: 7 }] }, Level.OneCluster],
    [{ kind: "evict", victims: [], epoch: 3 }, Level.Unattended],
    [{ kind: "wake", wokeAtMs: 3 }, Level.OneServer],
    [{ kind: "fenceEviction", epoch: 3 }, Level.Unattended],
    [{ kind: "clockLag", lagMs: 1, isExact: true }, Level.Reservations],
  ];
  assertEquals(rows.map(([command]) => entryOf(command)[0]), rows.map(([, level]) => level));
});

Deno.test("two-phase commit entries are recognized by their header, from their level on", () => {
  const classify = (entry) => [isPrepare(entry), isResolutionEntry(entry), readSettle(entry)];
  const rows = [
    [{ kind: "clearStep", limit: 1 }, false, false],
    [prepareOf(1, txn([]), {}), true, false],
    [settleOf(1), false, true, settleOf(1)],
    [{ kind: "ask", attempt: attemptOf(1) }, false, true],
    [{ kind: "abandon", partition: 2 }, false, true],
    [{ kind: "trimHistory", sizeBytes: 0, limit: 1 }, false, false],
  ];
  for (const [command, prepares, resolves, settle] of rows) {
    const entry = entryOf(command);
    assertEquals(classify(entry), [prepares, resolves, settle]);
    assertEquals(classify(entry.with(0, Level.Transactions - 1)), [false, false, undefined]);
  }
});

Deno.test("reservation IDs are the safe integers from 2^52 on", () => {
  const fields = [2 ** 52 - 1, 2 ** 52, 2 ** 53 - 1, 2 ** 53];
  assertEquals(fields.map(isReservationId), [false, true, true, false]);
});

Deno.test("allowing a lock wait sets an empty time field, and keeps any other", () => {
  for (const [timeMs, expected] of [[0, 1], [7, 7], [RESERVATION_ID_MIN, RESERVATION_ID_MIN]]) {
    const changes = encodeChanges([{ timeMs, command: put("a") }]);
    assertEquals(allowsLockWait(changes, FIRST_CHANGE_OFFSET), timeMs > 0);
    allowLockWait(changes, FIRST_CHANGE_OFFSET);
    assert(allowsLockWait(changes, FIRST_CHANGE_OFFSET));
    assertEquals(decodeEnvelope(changes.subarray(FIRST_CHANGE_OFFSET)).timeMs, expected);
  }
});

Deno.test("an entry of level 0 or with an unknown command code is rejected", () => {
  const entry = entryOf({ kind: "time" });
  assertEquals(decodeEnvelope(entry), { timeMs: 0, command: { kind: "time" } });
  assertThrows(() => decodeEnvelope(entry.with(0, 0)), CodecError, "level 0");
  for (const code of [0, 200]) {
    assertThrows(() => decodeEnvelope(entry.with(1, code)), CodecError, `unknown code ${code}`);
  }
});
