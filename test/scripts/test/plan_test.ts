// Tests how recorded costs divide test files among shards and processes.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { estimateCost, formatDurations, parseDurations } from "../../../scripts/test/durations.ts";
import { readOptions } from "../../../scripts/test/options.ts";
import { planProcesses, selectShard } from "../../../scripts/test/plan.ts";
import { findSuite } from "../../../scripts/test/suites.ts";

const toFile = (path, cost = 0) => ({ path, suite: findSuite(path), cost });
const FOLDERS = ["new", "new/e2e", "sim"];
const FILES = Array.from(
  { length: 300 },
  (_, i) => toFile(`test/${FOLDERS[i % 3]}/${i}_test.ts`, i * i % 41),
);
const estimate = ({ cost }) => cost;
const sum = (files) => files.reduce((total, { cost }) => total + cost, 0);
const listPaths = (files) => files.map(({ path }) => path).sort();

Deno.test("shards hold every file once, and cost about the same", () => {
  for (const count of [1, 3, 7]) {
    const shards = Array.from(
      { length: count },
      (_, i) => selectShard(FILES, { index: i + 1, count }, estimate),
    );
    assertEquals(listPaths(shards.flat()), listPaths(FILES));
    assert(Math.max(...shards.map(sum)) < 1.05 * Math.min(...shards.map(sum)));
  }
});

Deno.test("a shard that does not exist is rejected", () => {
  assertEquals(readOptions(["--shard", "2/3"]).shard, { index: 2, count: 3 });
  for (const text of ["0/3", "4/3", "2", "1/2/3"]) {
    assertThrows(() => readOptions(["--shard", text]), Error, "I/N");
  }
});

Deno.test("the most expensive process starts first, and only files of one kind share one", () => {
  const groups = planProcesses(FILES, estimate);
  assertEquals(listPaths(groups.flat()), listPaths(FILES));
  assertEquals(groups.map(sum), groups.map(sum).sort((a, b) => b - a));
  assert(groups.length < FILES.length / 2);
  for (const [first, ...others] of groups) {
    assert(others.every(({ suite }) => suite.shares && suite.simulates === first.suite.simulates));
  }
});

Deno.test("recording replaces the costs of files that passed, and drops deleted files", () => {
  const files = ["a_test.ts", "b_test.ts", "test/e2e/c_test.ts"].map((path) => toFile(path));
  const old = parseDurations("header\na_test.ts\t1.0\nb_test.ts\t2.0\ngone_test.ts\t3.0\n");
  const results = files.map(({ path }, i) => ({
    path,
    failed: i % 2,
    needs: [],
    cpuMs: 7000,
    durationMs: 9000,
  }));
  const now = parseDurations(formatDurations(files, old, results));
  assertEquals(files.map((file) => estimateCost(now, file)), [7, 2, 9]);
  assertEquals(now.size, 3);
});
