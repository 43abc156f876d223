// Tests the `tx` of a run: the operations that it buffers, and their overlay on its reads.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { TRANSACT_GUARDS_MAX, TRANSACT_OPERATIONS_MAX } from "../../../src/client/limits.ts";
import { nextKey } from "../../../src/client/transact/transaction.ts";
import { begin, finding, numbered, page } from "./support.ts";

const TEXT = { value: "v", contentType: "text/plain; charset=utf-8" };
const LAST_KEY = "\xff".repeat(4096);

Deno.test("a run accepts writes and guards up to their limits, and nothing after its end", async () => {
  const { tx } = begin();
  for (let i = 0; i < TRANSACT_OPERATIONS_MAX; i++) tx.delete("k");
  assertThrows(() => tx.delete("k"), RangeError, "writes");
  const holders = numbered(TRANSACT_GUARDS_MAX + 1).map((key) => ({
    guard: { key, exists: true },
  }));
  for (const holder of [...holders.slice(1), holders[1]]) tx.guard(holder);
  assertThrows(() => tx.guard(holders[0]), RangeError, "guards");
  assertThrows(() => tx.guard({} as never), TypeError, "Cannot use this guard");
  tx.end();
  await assertRejects(() => tx.get("k"), TypeError, "after its callback ended");
  tx.checkComplete();
  assertThrows(() => tx.guard(holders[1]), TypeError, "after its callback ended");
  assertThrows(() => tx.checkComplete(), TypeError, "Await all");
});

Deno.test("a run reads its own values and TTLs", async () => {
  const { tx } = begin();
  const lease = { id: 1 } as never;
  const read = async (key: string) => {
    const { value, ttlMs } = await tx.getEntry(key) as { value: unknown; ttlMs?: number };
    return [value, ttlMs];
  };
  tx.set("k", "a", { ttlMs: 5 });
  tx.set("k", { b: 1 }, { keepTtl: true });
  assertEquals(await read("k"), [{ b: 1 }, 5]);
  tx.touch("k", null);
  assertEquals(await read("k"), [{ b: 1 }, undefined]);
  tx.delete("k");
  tx.touch("k", 5);
  tx.touch("absent", 5);
  tx.set("k", Uint8Array.of(255), { keepTtl: true, contentType: "text/plain" });
  assertEquals(await read("k"), [Uint8Array.of(255), undefined]);
  assertEquals(await read("absent"), [null, undefined]);
  tx.increment("n");
  await assertRejects(() => tx.get("n"), TypeError, "after incrementing");
  assertThrows(() => tx.set("k", 1, { ttlMs: 5, keepTtl: true }), TypeError, "more than one");
  assertThrows(() => tx.increment("k", 1, { ttlMs: 5, lease }), TypeError, "more than one");
  assertThrows(() => tx.delete("k", { ifRevision: -1 }), RangeError);
});

Deno.test("an empty list sends no request, and an invalid limit is rejected", async () => {
  const { tx, sent } = begin();
  assertEquals(await tx.list("p", { limit: 0 }), []);
  assertEquals([await tx.list({ start: "a", end: "a" }), sent], [[], []]);
  for (const limit of [-1, 0.5]) await assertRejects(() => tx.list("p", { limit }), RangeError);
});

Deno.test("a list with a limit depends only on the keys up to its last result", async () => {
  for (const reverse of [false, true]) {
    const { tx, reader, sent } = begin([page(reverse ? ["d", "c", "b"] : ["b", "c", "d"])]);
    tx.set("c", "mine");
    tx.delete("bb");
    const found = await tx.list({ start: "a", end: "z" }, { limit: 2, reverse });
    assertEquals(found.map(({ value }) => value), ["v", "mine"]);
    const known = ["a", "b", "c", "d", "y"].filter((key) => reader.reads.get(key));
    assertEquals(known, reverse ? ["c", "d", "y"] : ["a", "b", "c"]);
    assertEquals([String(sent[0]).endsWith("limit=3"), sent[1].if?.length], [true, 3]);
  }
});

Deno.test("the options of reads and writes are always checked strictly", async () => {
  const { tx } = begin([page([])]);
  assertThrows(() => tx.set("k", 1, { only: "absent" }), TypeError, "Unknown option");
  await assertRejects(
    () => tx.getEntry("k", { consistency: "stale" }),
    TypeError,
    "Unknown option",
  );
  await assertRejects(() => tx.list("p", { prefix: "q" }), TypeError, "Unknown option");
  const query = { prefix: "p", limit: 1 };
  assertEquals(await tx.list(query, query), []);
});

Deno.test("neither the written bytes nor the bytes read back are shared with the caller", async () => {
  const { tx, sent } = begin();
  const bytes = Uint8Array.of(1);
  tx.set("k", bytes);
  bytes[0] = 2;
  (await tx.get("k"))[0] = 3;
  assertEquals([await tx.get("k", null), sent], [Uint8Array.of(1), []]);
});

Deno.test("a get parses only JSON, and cannot return a large collection", async () => {
  const json = { value: [1], contentType: "application/json" };
  const rows = [[json, {}, [1]], [json, { json: "text" }, "[1]"], [{ value: "[1]" }, {}, "[1]"]];
  for (const [record, options, expected] of rows) {
    assertEquals(await begin([finding(record)]).tx.get("k", options), expected);
  }
  await assertRejects(() => begin([finding({ long: true })]).tx.get("k"), TypeError, "too large");
});

Deno.test("a get after a touch reads the stored value", async () => {
  const { tx } = begin([finding({})]);
  tx.touch("k", 5);
  assertEquals(await tx.get("k"), "v");
});

Deno.test("an entry has the stored revisions, which are 0 for a key that the run creates", async () => {
  const { tx } = begin([finding({ revision: 3, createRevision: 2 }), { revision: 3, ttlMs: 9 }]);
  const stored = {
    key: "a",
    value: "v",
    revision: 3,
    createRevision: 2,
    contentType: "text/plain",
  };
  assertEquals(await tx.getEntry("a"), { ...stored, ttlMs: 9 });
  tx.set("b", "v");
  assertEquals(await tx.getEntry("b"), { key: "b", ...TEXT, revision: 0, createRevision: 0 });
  assertEquals(await tx.getEntry("c"), { key: "c", value: null, revision: 0 });
});

Deno.test("a list adds, hides and orders the run's own writes", async () => {
  for (
    const [options, expected] of [
      [{}, "p1=v p2=mine p4=v"],
      [{ reverse: true, keysOnly: true }, "p4= p2= p1="],
    ]
  ) {
    const { tx } = begin([page(["p1", "p3", "p4"])]);
    tx.set("p2", "mine");
    tx.set("q", "outside");
    tx.delete("p3");
    tx.touch("p4", 5);
    tx.touch("p5", 5);
    const entries = await tx.listEntries("p", options);
    assertEquals(entries.map(({ key, value = "" }) => `${key}=${value}`).join(" "), expected);
  }
});

Deno.test("a selector becomes the intersection of its prefix and its bounds", async () => {
  const rows = [
    [{}, "\0", LAST_KEY],
    [{ prefix: "b", start: "a", end: "d" }, "b", "c"],
    [{ prefix: "b", start: "b1", end: "b2" }, "b1", "b2"],
    [Uint8Array.of(255), "\xff", LAST_KEY],
  ];
  for (const [selector, start, end] of rows) {
    const { tx, reader } = begin([page([])]);
    await tx.list(selector);
    assertEquals(reader.asked.ranges, [{ start, end }]);
  }
});

Deno.test("the key after a key of the maximum length is no longer than it", () => {
  const head = "a".repeat(4095);
  assertEquals([head, `${head}a`, LAST_KEY].map(nextKey), [`${head}\0`, `${head}b`, LAST_KEY]);
});
