// Tests of how test files are found and assigned to suites.

import { assert, assertEquals } from "@std/assert";
import { findSuite, findTestFiles, TEST_ROOTS } from "../../../scripts/test/suites.ts";

Deno.test("the suite with the longest matching path wins", () => {
  const defaults = { gate: false, alone: false, shares: false, timeoutMs: 1 };
  const suites = [
    { path: "test", ...defaults },
    { path: "test/raft", ...defaults },
    { path: "test/raft/long_test.ts", ...defaults },
  ];
  const path = (file: string) => findSuite(file, suites).path;
  assertEquals(path("test/raft/log_test.ts"), "test/raft");
  assertEquals(path("test/raft/long_test.ts"), "test/raft/long_test.ts");
  assertEquals(path("test/rafting/log_test.ts"), "test");
});

Deno.test("an unlisted file runs alone and outside the gate", () => {
  const { gate, alone } = findSuite("elsewhere/x_test.ts");
  assertEquals([gate, alone], [false, true]);
});

Deno.test("findTestFiles() searches only the roots, and puts the files that run alone last", () => {
  const root = new URL("../../../", import.meta.url);
  const files = findTestFiles(root);
  const paths = files.map(({ path }) => path);
  assert(paths.includes("test/scripts/test/suites_test.ts"));
  assert(paths.every((path) => TEST_ROOTS.some((name) => path.startsWith(`${name}/`))));
  assertEquals(new Set(paths).size, paths.length);
  const firstAlone = files.findIndex(({ suite }) => suite.alone);
  if (firstAlone >= 0) assert(files.slice(firstAlone).every(({ suite }) => suite.alone));
});
