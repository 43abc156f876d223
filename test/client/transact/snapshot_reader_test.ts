// Tests the requests by which the reads of one run see one consistent state.

import { assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../src/client/error.ts";
import { TRANSACT_KEYS_MAX, TRANSACT_RANGES_MAX } from "../../../src/client/limits.ts";
import { ABSENT } from "../../../src/client/transact/read_set.ts";
import { StaleRead } from "../../../src/client/transact/snapshot_reader.ts";
import { sdkError } from "../stubs.ts";
import { begin, CONFLICT, finding, numbered, page } from "./support.ts";

const listKeys = (sent) => sent.map(({ then }) => then.map(({ key }) => key).join(""));

Deno.test("gets share a request with the prefetched keys, which is halved if too large", async () => {
  const { tx, sent } = begin([sdkError("read-too-large")], { prefetch: ["b", "c"] });
  await Promise.all([tx.get("a"), tx.get("b")]);
  await tx.get("c");
  assertEquals(listKeys(sent), ["abc", "ab", "c"]);
  await assertRejects(() => begin([sdkError("read-too-large")]).tx.get("a"), PontoonError);
});

Deno.test("a failed read ends the run, and a lost snapshot counts as a conflict", async () => {
  const { tx, reader, sent } = begin([sdkError("history-gone")]);
  await assertRejects(() => tx.get("a"), StaleRead);
  await assertRejects(() => tx.get("b"), StaleRead);
  await assertRejects(() => reader.finish(), StaleRead);
  assertEquals(sent.length, 1);
});

Deno.test("a list or a TTL that contradicts an earlier read is a conflict", async () => {
  const listed = begin([{}, page(["a"])]).tx;
  await listed.get("a");
  await assertRejects(() => listed.list("a"), StaleRead);
  const found = { results: [{ op: "get", revision: 1, record: page(["a"]).keys[0] }] };
  const entry = await begin([found, { revision: 1, ttlMs: 5 }]).tx.getEntry("a");
  assertEquals((entry as { ttlMs?: number }).ttlMs, 5);
  await assertRejects(() => begin([found, { revision: 2 }]).tx.getEntry("a"), StaleRead);
});

Deno.test("a run reads keys and lists ranges up to their limits", async () => {
  const ranged = begin(numbered(2 * TRANSACT_RANGES_MAX + 1).map(() => page([]))).tx;
  for (const name of numbered(TRANSACT_RANGES_MAX)) await ranged.list(`${name}/`);
  await assertRejects(() => ranged.list("x"), RangeError, "ranges");
  const { tx, reader } = begin([{}, page(numbered(TRANSACT_KEYS_MAX - 1))]);
  await reader.getReceipt("receipt");
  await tx.list("k", { keysOnly: true });
  await tx.get("last");
  await assertRejects(() => tx.get("excess"), RangeError, "keys");
});

Deno.test("a large read set is validated lazily", async () => {
  const { reader, sent } = begin();
  await Promise.all(numbered(33).map((key) => reader.get(key)));
  await reader.get("a");
  assertEquals([sent.length, sent[1].since], [2, { 2: 4 }]);
});

Deno.test("a read whose validation fails is a conflict, and still counts as asked for", async () => {
  const { reader, sent } = begin([finding({}), CONFLICT]);
  await reader.get("a");
  await assertRejects(() => reader.get("b"), StaleRead);
  assertEquals([sent[1].if, [...reader.asked.reads]], [[{ key: "a", revision: 1 }], ["a", "b"]]);
});

Deno.test("prefetched keys do not count against the limit of keys", async () => {
  const { reader } = begin([], { prefetch: ["a", "b"] });
  await reader.get("c");
  for (const key of numbered(TRANSACT_KEYS_MAX - 2)) reader.reads.add(key, ABSENT);
  await reader.get("last");
  await assertRejects(() => reader.get("excess"), RangeError, "keys");
});

Deno.test("a list fails if its keys and the earlier reads exceed the limit together", async () => {
  const { reader, tx } = begin([page(["p1"])]);
  for (const key of numbered(TRANSACT_KEYS_MAX)) reader.reads.add(key, ABSENT);
  await assertRejects(() => tx.list("p"), RangeError, "keys");
});

Deno.test("a scan that reaches the limit of keys fails, however little of it is needed", async () => {
  const { reader } = begin([page(numbered(TRANSACT_KEYS_MAX + 1))]);
  const select = () => ({ result: [], covered: { start: "a", end: "b" } });
  await assertRejects(
    () => reader.list({ start: "a", end: "z" }, Infinity, false, select),
    RangeError,
    "keys",
  );
});

Deno.test("collections that a response marks as large are read again, in the end alone", async () => {
  const long = { long: true };
  const steps = [
    finding({}, long, long, long),
    finding({}, long, long),
    finding(long, long),
    finding({}),
    finding(long),
  ];
  const { reader, sent } = begin(steps);
  const reads = await Promise.all([..."abcd"].map((key) => reader.get(key)));
  assertEquals(listKeys(sent), ["abcd", "bcd", "cd", "c", "d"]);
  assertEquals(reads.map((read) => read.long), [undefined, undefined, undefined, true]);
});

Deno.test("a run on a snapshot validates nothing, and reads TTLs from the snapshot", async () => {
  const steps = [{ snapshot: "s" }, finding({}), { revision: 1, ttlMs: 5 }, page([])];
  const { reader, tx, sent } = begin(steps, { pin: "all" });
  assertEquals((await reader.getWithTtl("a")).ttlMs, 5);
  await tx.list("p");
  assertEquals(sent, [
    "POST /keys/moment",
    { then: [{ op: "get", key: "a" }], snapshot: "s" },
    "GET /key/a?limit=1&snapshot=s",
    "GET /keys?start=p&end=q&snapshot=s&limit=2000",
  ]);
});

Deno.test("a failed read of a TTL ends the run", async () => {
  const { reader } = begin([finding({}), sdkError("deadline")]);
  await assertRejects(() => reader.getWithTtl("a"), PontoonError, "deadline");
  await assertRejects(() => reader.finish(), PontoonError, "deadline");
});

Deno.test("finish() waits for a read that nobody awaits, and throws its failure", async () => {
  const { reader } = begin([sdkError("deadline")]);
  reader.get("a").catch(() => {});
  await assertRejects(() => reader.finish(), PontoonError, "deadline");
});

Deno.test("the first failed condition ends the run, with its key and revision", async () => {
  const { reader } = begin([finding({}, { revision: 4 }, {})]);
  for (const [key, revision] of [["a", 1], ["b", 3], ["c", 0]]) {
    reader.expectRevision(key, revision);
  }
  const error = await assertRejects(() => reader.finish(), PontoonError);
  assertEquals([error.code, error.problem], ["condition-failed", { key: "b", revision: 4 }]);
});

Deno.test("a scanned key at the end of the covered range is not part of the read set", async () => {
  const { reader } = begin([page(["a", "b"])]);
  const select = () => ({ result: [], covered: { start: "a", end: "b" } });
  await reader.list({ start: "a", end: "z" }, 2, false, select);
  assertEquals([reader.reads.get("a").revision, reader.reads.get("b")], [1, undefined]);
});
