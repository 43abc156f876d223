// Tests of which operations count as a partition's load, and of which keys are sampled.

import { assertEquals } from "@std/assert";
import { PartitionLoad } from "../../../src/node/serving/partition_load.ts";
import { encodeChanges, encodeEnvelope } from "../../../src/store/mod.ts";
import { put } from "../../store/support.ts";
import { attemptId, get, txn } from "../doubles.ts";

const RECORD_OF_5 = { key: "ab", value: "cde" };

function createLoad() {
  const load = new PartitionLoad();
  const sampled = [];
  load.sampler = { add: (key, isWrite) => sampled.push(`${isWrite ? "write" : "read"} ${key}`) };
  return { load, sampled };
}

Deno.test("each key and each page is one read, and only keys are sampled", () => {
  const { load, sampled } = createLoad();
  const found = { records: [RECORD_OF_5, undefined], ranges: [[RECORD_OF_5, RECORD_OF_5]] };
  load.countReadMany(["a", "b"], found);
  assertEquals(load.counts, { reads: 3, writes: 0, readBytes: 15, writtenBytes: 0 });
  assertEquals(sampled, ["read a", "read b"]);
});

Deno.test("merged and batched writes count individually", () => {
  const { load, sampled } = createLoad();
  const changes = encodeChanges(["b", "c"].map((key) => ({ timeMs: 0, command: put(key) })));
  load.countMergedWrite("a");
  load.countChanges(changes, 2);
  assertEquals(load.counts, { reads: 0, writes: 3, readBytes: 0, writtenBytes: changes.length });
  assertEquals(sampled, ["write a", "write b", "write c"]);
});

const BRANCHES = txn([put("t"), get("g")], [], [get("e")]);
const PREPARE = { kind: "prepare", attempt: attemptId(1), participants: [1, 2], txn: BRANCHES };
const SETTLE = { kind: "settle", attempt: attemptId(1), commits: true };
const ran = (succeeded, ...results) => ({ kind: "txn", succeeded, results });
const GOT = { kind: "get", record: RECORD_OF_5 };

const ENTRIES = [
  ["a put", put("k"), { kind: "put" }, [0, 1, 0], ["write k"]],
  [
    "a range deletion",
    { kind: "clear", start: "a", end: "b" },
    { kind: "clearing" },
    [0, 1, 0],
    [],
  ],
  ["an entry without an operation", { kind: "time" }, { kind: "none" }, [0, 0, 0], []],
  ["a then branch", BRANCHES, ran(true, { kind: "put" }, GOT), [1, 1, 5], ["write t", "read g"]],
  ["an else branch", BRANCHES, ran(false, { kind: "get" }), [1, 0, 0], ["read e"]],
  ["a failed transaction", BRANCHES, { kind: "txn-failed" }, [0, 0, 0], []],
  ["a yes vote", PREPARE, { kind: "prepared" }, [0, 0, 0], ["write t", "read g"]],
  ["a no vote", PREPARE, ran(false), [0, 0, 0], []],
  ["a commit", SETTLE, ran(true, { kind: "put" }, { ...GOT, omitted: true }), [1, 1, 0], []],
  ["a query", { kind: "ask", attempt: attemptId(1) }, { kind: "prepared" }, [0, 0, 0], []],
];

for (const [what, command, result, [reads, writes, readBytes], keys] of ENTRIES) {
  Deno.test(`${what} counts as the operations that it ran, unless it is replayed or locked`, () => {
    const { load, sampled } = createLoad();
    const envelope = encodeEnvelope({ timeMs: 0, command });
    load.countEntry(envelope, { result, replayed: false });
    load.countEntry(envelope, { result, replayed: true });
    load.countEntry(envelope, { result: { kind: "busy" }, replayed: false });
    assertEquals(load.counts, { reads, writes, readBytes, writtenBytes: envelope.length });
    assertEquals(sampled, keys);
  });
}
