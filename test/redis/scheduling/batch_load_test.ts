// Tests how the commands of a finished batch are added to a replica's load.

import { assertEquals } from "@std/assert";
import { countBatch } from "../../../src/redis/scheduling/batch_load.ts";
import { ReadTracker, type Source } from "../../../src/redis/speculation/read_tracker.ts";
import type { BatchResult } from "../../../src/redis/speculation/speculative_batch.ts";
import { put, record, spy } from "../doubles.ts";

Deno.test("a batch counts each read, and each write that its log entry does not show", () => {
  const counted: string[] = [];
  const load = {
    countRead: (key: string) => void counted.push(`read ${key}`),
    countMergedWrite: (key: string) => void counted.push(`write ${key}`),
  } as unknown as Source["load"];
  const readSet = new ReadTracker({ has: () => true, get: () => undefined, load }, 100);
  for (const key of ["k", "source", "undeclared"]) readSet.get(key);
  const commands = [["k"], ["k"], ["k", "source"], ["k"]].map((keys) => ({ keys }));
  const result = { writers: [true, false, true, true], operations: [put()] };
  countBatch(commands, result as unknown as BatchResult, readSet);
  assertEquals(counted, ["read k", "write k", "read source", "write k", "read undeclared"]);
});

Deno.test("a command that has written nothing only reads its keys, and a read reports its record", () => {
  const load = { countRead: spy(), countMergedWrite: spy() };
  const source = { has: () => true, get: record, load };
  const readSet = new ReadTracker(source, 0);
  readSet.get("k");
  const result = { writers: [false, false, true], operations: [put()] };
  countBatch(Array(3).fill({ keys: ["k"] }), result, readSet);
  assertEquals(load.countRead.calls, [["k", record("k")], ["k", record("k")]]);
  assertEquals(load.countMergedWrite.calls, []);
});
