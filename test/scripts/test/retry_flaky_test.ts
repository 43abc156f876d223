// Tests of the retry of failed test files.

import { assertEquals } from "@std/assert";
import type { FileResult } from "../../../scripts/test/run_file.ts";
import {
  mergeRetries,
  RETRIED_FILES_MAX,
  selectRetries,
} from "../../../scripts/test/retry_flaky.ts";

function resultOf(path: string, failures: string[] = []): FileResult {
  const failed = failures.length;
  const rest = { skipped: 0, durationMs: 1, needs: [], output: "" };
  return { path, passed: 2 - failed, failed, failures, ...rest };
}

Deno.test("a few failed files are retried, but many are not", () => {
  const failing = Array.from({ length: RETRIED_FILES_MAX + 1 }, (_, i) => resultOf(`f${i}`, ["x"]));
  assertEquals(selectRetries([resultOf("good"), failing[0]]), ["f0"]);
  assertEquals(selectRetries(failing.slice(1)).length, RETRIED_FILES_MAX);
  assertEquals(selectRetries(failing), []);
});

Deno.test("a file that passes its retry is flaky, and one that fails again stays failed", () => {
  const first = [resultOf("good"), resultOf("flaky", ["a"]), resultOf("broken", ["b"])];
  const second = [resultOf("flaky"), resultOf("broken", ["b", "c"])];
  assertEquals(mergeRetries(first, second), [
    first[0],
    { ...second[0], flaky: ["a"] },
    first[2],
  ]);
});
