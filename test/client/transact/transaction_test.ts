// Tests the `tx` of a run: the operations that it buffers, and their overlay on its reads.

import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { TRANSACT_GUARDS_MAX, TRANSACT_OPERATIONS_MAX } from "../../../src/client/limits.ts";
import { nextKey } from "../../../src/client/transact/transaction.ts";
import { flush } from "../../support/virtual_clock.ts";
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

Deno.test("each write becomes one operation of the commit", () => {
  const lease = { id: 7 };
  const increment = { op: "increment", by: "1", beyond: undefined };
  const rows = [
    [(tx) => tx.set("k", "v"), { op: "put", ...TEXT }, null],
    [
      (tx) => tx.set("k", "v", { ttlMs: 1500, keepTtl: false }),
      { op: "put", ...TEXT, ttl: 1.5 },
      1500,
    ],
    [(tx) => tx.set("k", "v", { lease }), { op: "put", ...TEXT, lease: 7 }, null],
    [(tx) => tx.set("k", "v", { keepTtl: true }), { op: "put", ...TEXT, keepTtl: true }, undefined],
    [(tx) => tx.delete("k", null), { op: "delete" }, null],
    [(tx) => tx.touch("k", 1500), { op: "touch", ttl: 1.5 }, 1500],
    [(tx) => tx.touch("k", null), { op: "touch", ttl: null }, null],
    [(tx) => tx.increment("k", 2, { ttlMs: 1500 }), { ...increment, by: "2", ttl: 1.5 }, 1500],
    [(tx) => tx.increment("k", 1, { lease }), { ...increment, lease: 7 }, null],
  ];
  for (const [write, operation, ttlMs] of rows) {
    const { tx, reader } = begin();
    write(tx);
    assertEquals([tx.writes.operations, tx.writes.get("k").ttlMs], [
      [{ ...operation, key: "k" }],
      ttlMs,
    ]);
    assertEquals(reader.asked.reads.size, 0);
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
    const [options, expected] of [[{}, "p1=v p2=mine p4=v"], [
      { reverse: true, keysOnly: true },
      "p4= p2= p1=",
    ]]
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

Deno.test("a list scans one more key for each key that the run has deleted in its range", async () => {
  const { tx, sent } = begin([page([])]);
  for (const key of ["p1", "p2", "q"]) tx.delete(key);
  tx.set("p3", 1);
  await tx.list("p", { limit: 5 });
  assertMatch(sent[0], /limit=7$/);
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

Deno.test("a message is enqueued as a write, and not even built after the run has ended", () => {
  const { tx } = begin();
  const queue = { newMessage: (stored) => ({ id: "id", key: "m/id", stored }) };
  assertEquals(tx.enqueue(queue, "v"), "id");
  assertEquals(tx.writes.operations, [{ op: "put", key: "m/id", ...TEXT }]);
  tx.end();
  assertThrows(() => tx.enqueue({}, "v"), TypeError, "after its callback ended");
  assertThrows(() => tx.delete("k"), TypeError, "after its callback ended");
});

Deno.test("draining pauses once for each read that the callback did not await", async () => {
  const rows = [
    [(tx) => tx.get("a"), 0],
    [(tx) => void tx.get("a"), 1],
    [(tx) => void tx.get("a").then(flush).then(() => tx.get("b")), 2],
  ];
  for (const [callback, expected] of rows) {
    const response = Promise.withResolvers();
    const { tx } = begin(expected === 0 ? [] : [response.promise]);
    await callback(tx);
    await flush();
    let pauses = 0;
    const drained = tx.drain(async () => {
      pauses++;
      await flush();
      await flush();
    });
    await flush();
    assertEquals(pauses, 0);
    response.resolve();
    await drained;
    assertEquals(pauses, expected);
    tx.checkComplete();
  }
});

Deno.test("draining notices a write after 32 microtasks, and then waits for no read", async () => {
  const { tx } = begin([new Promise(() => {})]);
  tx.get("a");
  const stray = (async () => {
    for (let i = 0; i < 32; i++) await undefined;
    tx.set("b", 1);
  })();
  const rejected = assertRejects(() => stray, TypeError, "after its callback ended");
  await tx.drain();
  assertThrows(() => tx.checkComplete(), TypeError, "Await all");
  await rejected;
});
