// Tests of how the test runner counts each way in which a test file can finish.

import { assertEquals } from "@std/assert";
import type { TestCase } from "../../../scripts/test/junit.ts";
import { countResults } from "../../../scripts/test/run_file.ts";

const PASSED: TestCase = { name: "a", path: "x_test.ts", outcome: "passed", durationMs: 1 };
const IGNORED: TestCase = { name: "b", path: "x_test.ts", outcome: "skipped", durationMs: 0 };
const FAILED: TestCase = { name: "c", path: "x_test.ts", outcome: "failed", durationMs: 1 };
const ENDED = { code: 0, timedOut: false, output: "", durationMs: 5_000 };
const LACKING = { ...ENDED, output: "skipped: needs etcd (apt-get install etcd-server)\n" };

type Ended = Parameters<typeof countResults>[2];

function counts(cases: TestCase[], ended: Ended, required: boolean): [number, number, number] {
  const { passed, failed, skipped } = countResults("x_test.ts", cases, ended, required);
  return [passed, failed, skipped];
}

Deno.test("passed, failed and ignored tests are counted separately", () => {
  assertEquals(counts([PASSED, PASSED, IGNORED], ENDED, false), [2, 0, 1]);
  assertEquals(counts([PASSED, FAILED], { ...ENDED, code: 1 }, false), [1, 1, 0]);
});

Deno.test("a test that reports a missing program is counted as skipped, once", () => {
  assertEquals(counts([PASSED, PASSED], LACKING, false), [1, 0, 1]);
  assertEquals(counts([PASSED, IGNORED], LACKING, false), [1, 0, 1]);
  assertEquals(counts([], LACKING, false), [0, 0, 1]);
  assertEquals(countResults("x_test.ts", [PASSED], LACKING, false).needs, [
    "needs etcd (apt-get install etcd-server)",
  ]);
});

Deno.test("a missing program is a failure when all tests are required", () => {
  assertEquals(counts([PASSED], LACKING, true), [1, 1, 0]);
  assertEquals(counts([], LACKING, true), [0, 1, 0]);
  assertEquals(counts([FAILED], { ...LACKING, code: 1 }, true), [0, 1, 0]);
});

Deno.test("a file fails if it declares no test, crashes or times out", () => {
  assertEquals(counts([], ENDED, false), [0, 1, 0]);
  assertEquals(counts([], { ...ENDED, code: 1 }, false), [0, 1, 0]);
  assertEquals(counts([PASSED], { ...ENDED, code: 1 }, false), [1, 1, 0]);
  assertEquals(counts([], { ...ENDED, code: -1, timedOut: true }, false), [0, 1, 0]);
  assertEquals(
    countResults("x_test.ts", [], { ...ENDED, code: -1, timedOut: true }, false).failures,
    [
      "(killed after 5 s)",
    ],
  );
});
