// Tests batched entries: each write behaves as in a separate entry, and no entry names a key twice.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { BATCHED_SIZE_BYTES_MAX, BATCHED_WRITES_MAX } from "../../../src/base/limits.ts";
import { packEntries as joined } from "../../../src/replica/entries.ts";
import * as fc from "fast-check";
import { BytesWriter } from "../../../src/base/codec.ts";
import { Level, readEntryLevel } from "../../../src/base/levels.ts";
import {
  type Command,
  decodeEnvelope,
  encodeEnvelope,
  type Idempotency,
  isBatchable,
  isBatchedEntry,
} from "../../../src/store/mod.ts";
import { InvariantError } from "../../../src/base/assert.ts";
import {
  BatchedEntryBuilder,
  ChangeCursor,
  isTouch,
  openBatchCursor,
} from "../../../src/store/entries/batched_entry.ts";
import { envelopesOf } from "../../sim/drivers/batched_entry.ts";
import { IS_FULL_SCALE, scale } from "../../support/scale.ts";
import {
  anyCommand,
  anyIdempotency,
  anyVocabulary,
  bareKey,
  Driver,
  inSession,
  put,
  testSeed,
} from "../support.ts";
import { scanStore } from "../scan.ts";
import { batchOf, deleteOf, entryOf, txn } from "../builders.ts";

interface Change {
  readonly timeMs: number;
  readonly idempotency?: Idempotency;
  readonly command: Command;
}

/** Concatenates envelopes, each with a length prefix. */
function runOf(envelopes: readonly Uint8Array[]): Uint8Array {
  const writer = new BytesWriter();
  for (const envelope of envelopes) writer.u32(envelope.length).raw(envelope);
  return writer.take();
}

/**
 * Returns the entries that a leader would build from `changes`, each with the index of its first
 * write. Up to `runLengthMax` consecutive writes are proposed together.
 */
function entriesOf(
  changes: readonly Change[],
  runLengthMax = 1,
): { start: number; count: number; data: Uint8Array }[] {
  const envelopes = changes.map((change) => encodeEnvelope(change));
  const proposals = [];
  for (let start = 0; start < envelopes.length;) {
    const length = 1 + (start * 7 + envelopes.length) % runLengthMax;
    const own = envelopes.slice(start, start + length);
    const together = own.length > 1 && own.every(isBatchable);
    proposals.push(
      together
        ? { data: runOf(own), count: own.length, shares: true, start }
        : { envelopes: [own[0]], count: 1, shares: isBatchable(own[0]), start },
    );
    start += together ? own.length : 1;
  }
  return joined(proposals).map(({ data, parts }) => ({
    start: parts[0].proposal.start + parts[0].first,
    count: parts.reduce((sum, { count }) => sum + count, 0),
    data,
  }));
}

/** Maps the revisions in `value` from one entry per write to the indexes of `entries`. */
function inEntries(value: unknown, entries: readonly { start: number; count: number }[]): unknown {
  const indexOf = (revision: number) =>
    entries.findIndex(({ start, count }) => revision > start && revision <= start + count) + 1;
  return JSON.parse(JSON.stringify(value, (name, item) => {
    const isRevision = ["revision", "createRevision", "appliedIndex"].includes(name);
    return isRevision && item > 0 ? indexOf(item) : item;
  }));
}

Deno.test("writes have the same effects in batched entries as in separate entries", async () => {
  const seed = testSeed();
  let shared = 0;
  const anyChange = fc.record({
    timeMs: fc.constant(0),
    idempotency: anyIdempotency,
    command: anyCommand({
      ...anyVocabulary,
    }).filter((command) =>
      // Commands that compare revisions are excluded, because batching changes the revisions.
      !("condition" in command && command.condition?.kind === "revision") && command.kind !== "txn"
    ),
  }) as fc.Arbitrary<Change>;
  await fc.assert(
    fc.property(fc.array(anyChange, { minLength: 1, maxLength: 40 }), (changes) => {
      const single = new Driver();
      const expected = changes.map(({ command, idempotency }) =>
        single.apply(command, 0, idempotency)
      );
      const many = new Driver();
      const entries = entriesOf(changes, 1 + changes.length % 6);
      const results = entries.flatMap(({ data }, i) => {
        if (!isBatchedEntry(data)) return [many.store.apply(i + 1, data)];
        shared++;
        assertEquals(readEntryLevel(data), Level.BatchedEntries);
        const shown = many.store.applyBatched(i + 1, data, true);
        return Array.from({ length: shown.length }, (_, place) => shown.at(place));
      });
      assertEquals(JSON.parse(JSON.stringify(results)), inEntries(expected, entries));
      const recordsOf = ({ store }: Driver) => [...scanStore(store)];
      assertEquals(
        JSON.parse(JSON.stringify(recordsOf(many))),
        inEntries(recordsOf(single), entries),
      );
    }),
    { seed, numRuns: scale(30, 300) },
  );
  if (!IS_FULL_SCALE) return;
  assert(shared > 50, `only ${shared} batched entries`);
});

Deno.test("an entry names a key at most once, however the write is encoded", () => {
  const change = (command: Command, idempotency?: Idempotency): Change =>
    idempotency === undefined ? { timeMs: 0, command } : { timeMs: 0, command, idempotency };
  const key = "a".repeat(300);
  const fresh: Change[] = [
    change(put(key)),
    change(put(key, "x", { ttlMs: 5, condition: { kind: "revision", revision: 9 } })),
    change({ kind: "delete", key }),
    change({ kind: "delete", key, condition: { kind: "revision", revision: 9 } }),
    change({ kind: "touch", key, ttlMs: 7 }),
    change(put(key), inSession(1, 1)),
    change(
      { kind: "delete", key },
      { kind: "key", key: "idempotent", fingerprint: new Uint8Array(16).fill(200) },
    ),
  ];
  for (const a of fresh) {
    for (const b of fresh) {
      const entries = entriesOf([change(put("b")), a, change(put("c")), b, change(put("d"))]);
      assertEquals(entries.map(({ count }) => count), [3, 2]);
    }
  }
  // A transaction gets a separate entry.
  const txn: Command = { kind: "txn", compares: [], then: [{ kind: "get", key: "z" }], else: [] };
  const counts = entriesOf([change(put("a")), change(put("b")), change(txn), change(put("c"))])
    .map(({ count }) => count);
  assertEquals(counts, [2, 1, 1]);
});

Deno.test("a batched entry is limited in count and size, and no write is lost", () => {
  const many = Array.from({ length: 2500 }, (_, i) => ({ timeMs: 0, command: put(`key-${i}`) }));
  const entries = entriesOf(many);
  assert(entries.every(({ count }) => count <= BATCHED_WRITES_MAX));
  assert(entries.length <= 4, `${entries.length} entries`);
  const keys = entries.flatMap(({ data }) =>
    Array.from(envelopesOf(data), (one) => (decodeEnvelope(one).command as { key: string }).key)
  );
  assertEquals(keys, many.map((_, i) => `key-${i}`));
  const large = Array.from({ length: 9 }, (_, i) => ({
    timeMs: 0,
    command: put(`key-${i}`, "v".repeat(Math.floor(0.4 * BATCHED_SIZE_BYTES_MAX))),
  }));
  for (const { data, count } of entriesOf(large)) {
    assert(data.length <= BATCHED_SIZE_BYTES_MAX && count <= 2, `${data.length} bytes`);
  }
});

Deno.test("only puts, deletes and touches of the first level can be batched", () => {
  const entries = [put("a"), deleteOf("a"), { kind: "touch", key: "a" }, txn([])].map((command) =>
    entryOf(command)
  );
  assertEquals(entries.map(isBatchable), [true, true, true, false]);
  assertEquals(entries.map((entry) => isTouch(entry, 0)), [false, false, true, false]);
  assertEquals([entries[0].with(0, 2), entries[0].with(1, 0)].map(isBatchable), [false, false]);
  const batch = batchOf(entries[0]);
  const headers = [batch, batch.with(0, Level.First), batch.with(1, 1)];
  assertEquals(headers.map(isBatchedEntry), [true, false, false]);
});

Deno.test("a batched entry takes writes up to exactly its size limit, and any first write", () => {
  const write = entryOf(put("a"));
  const admitsAfter = (firstBytes) => {
    const builder = new BatchedEntryBuilder();
    assert(builder.tryReserve(entryOf(put("b")), 0, firstBytes));
    return builder.tryReserve(write, 0, write.length);
  };
  const roomBytes = BATCHED_SIZE_BYTES_MAX - 12 - write.length;
  const sizes = [roomBytes, roomBytes + 1, 2 * BATCHED_SIZE_BYTES_MAX];
  assertEquals(sizes.map(admitsAfter), [true, false, false]);
});

Deno.test("the cursor reads each write's fields in place, whatever its identity", () => {
  const owner = "12345678";
  const identities = [
    undefined,
    bareKey("id"),
    inSession(1, 2, 1),
    inSession(1, 3),
    { ...bareKey("id"), owner },
    { ...inSession(2, 2), owner },
    { ...inSession(2, 2), sessionId: "f" + "0".repeat(30) + "2" },
  ];
  const writes = identities.map((one, i) => entryOf(put(`${i}`, "v", { ttlMs: 9 }), i, one));
  const cursor = openBatchCursor(batchOf(...writes));
  for (const [i, identity] of identities.entries()) {
    assert(cursor.next());
    const { isPlain, isPut, session, timeMs, ttlMs, keyAt } = cursor;
    assertEquals([isPut, timeMs, ttlMs, cursor.bytes[keyAt + 2]], [true, i, 9, 48 + i]);
    assertEquals(isPlain, identity?.kind !== "key");
    assertEquals(session, identity?.kind === "session" ? identity : undefined);
  }
  assert(!cursor.next());
});

Deno.test("only unconditional puts and deletes of the first level take the fast path", () => {
  const isPlain = (write) => {
    const cursor = new ChangeCursor(runOf([write]));
    return cursor.next() && cursor.isPlain;
  };
  const conditional = put("a", "v", { condition: { kind: "absent" } });
  const writes = [deleteOf("a"), { kind: "touch", key: "a" }, conditional].map((c) => entryOf(c));
  assertEquals([...writes, writes[0].with(0, 2)].map(isPlain), [true, false, false, false]);
});

Deno.test("a write that extends past the end of its entry is never read", () => {
  const cursor = new ChangeCursor(runOf([entryOf(put("a"))]).subarray(0, -1));
  assertThrows(() => cursor.next(), InvariantError);
});

Deno.test("an entry cannot be built without the bytes of an admitted write", () => {
  const builder = new BatchedEntryBuilder();
  const write = entryOf(put("a"));
  builder.tryReserve(write, 0, write.length);
  assertThrows(() => builder.take(), InvariantError);
});
