// Tests of the retry of failed test files.

import { assertEquals } from "@std/assert";
import type { FileResult } from "../../../scripts/test/run_file.ts";
import {
  mergeRetries,
  RETRIED_FILES_MAX,
  selectRetries,
} from "../../../scripts/test/retry_flaky.ts";
import { findSuite } from "../../../scripts/test/suites.ts";

function resultOf(path: string, failures: string[] = []): FileResult {
  const failed = failures.length;
  const rest = { skipped: 0, durationMs: 1, needs: [], output: "" };
  return { path, passed: 2 - failed, failed, failures, ...rest };
}

function retriesAfter(...failed: string[]): string[] {
  const files = [...failed, "test/e2e/good_test.ts"].map((path) => ({
    path,
    suite: findSuite(path),
  }));
  const results = files.map(({ path }) => resultOf(path, failed.includes(path) ? ["x"] : []));
  return selectRetries(files, results).map(({ path }) => path);
}

Deno.test("only a failed file that starts processes is retried", () => {
  const seeded = ["test/raft/a_test.ts", "test/sim/a_test.ts", "test/redis/a_test.ts"];
  assertEquals(retriesAfter(...seeded, "test/e2e/a_test.ts"), ["test/e2e/a_test.ts"]);
});

Deno.test("a few failed files are retried, but many are not", () => {
  const failing = Array.from({ length: RETRIED_FILES_MAX + 1 }, (_, i) => `test/e2e/${i}_test.ts`);
  assertEquals(retriesAfter(...failing.slice(1)), failing.slice(1));
  assertEquals(retriesAfter(...failing), []);
});

Deno.test("a retried file has the result of its second run, and keeps its first", () => {
  const first = [resultOf("good"), resultOf("flaky", ["a"]), resultOf("broken", ["b"])];
  const second = [resultOf("flaky"), resultOf("broken", ["b", "c"])];
  assertEquals(mergeRetries(first, second), [
    first[0],
    { ...second[0], firstRun: first[1] },
    { ...second[1], firstRun: first[2] },
  ]);
});
