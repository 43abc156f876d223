// Tests of the test runner's output.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { describeFile, summarize } from "../../../scripts/test/report.ts";
import type { FileResult } from "../../../scripts/test/run_file.ts";

const BASE: FileResult = {
  path: "test/a/x_test.ts",
  passed: 3,
  failed: 0,
  skipped: 0,
  durationMs: 1_250,
  failures: [],
  needs: [],
  output: "noise\n",
};

Deno.test("describeFile() shows the output of failed files only", () => {
  assertEquals(describeFile(BASE), ["ok        1.3 s  test/a/x_test.ts  3 passed"]);
  const failed = describeFile({ ...BASE, failed: 1, failures: ["t"], output: "why\n" });
  assertEquals(failed, ["FAILED    1.3 s  test/a/x_test.ts  3 passed, 1 failed", "    why"]);
});

Deno.test("summarize() ends in the totals, after failures and reasons for skips", () => {
  const skipping = { ...BASE, path: "test/b/y_test.ts", skipped: 2, needs: ["needs etcd"] };
  const failing = { ...BASE, path: "test/b/z_test.ts", failed: 1, failures: ["breaks"] };
  const lines = summarize([BASE, skipping, failing], {
    wallMs: 2_000,
    processorMs: 3_000,
    seed: 1,
  });
  assertEquals(lines.at(-1), "9 passed, 1 failed, 2 skipped");
  assert(lines.includes("Time by folder (2.0 s wall-clock time, 3.0 s CPU time)"));
  assert(lines.includes("skipped: needs etcd"));
  assert(lines.includes("  test/b/z_test.ts: breaks"));
  assert(lines.includes("     2.5 s  test/b  2 files"));
});

Deno.test("summarize() gives the seed, and lists a retried file with both logs", () => {
  const firstRun = { ...BASE, failed: 1, failures: ["starts"], log: "out/x.log" };
  const lines = summarize([{ ...BASE, firstRun, log: "out/x.retry.log" }], { wallMs: 1, seed: 77 });
  const wanted = ["x_test.ts: flaky", "starts", "out/x.log", "out/x.retry.log", "TEST_SEED=77"];
  for (const text of wanted) assertStringIncludes(lines.join("\n"), text);
  assertEquals(lines.at(-1), "3 passed, 0 failed, 0 skipped");
});
