// Tests of how test files are found, and of how their paths decide how they run.

import { assert, assertEquals } from "@std/assert";
import { existsSync } from "node:fs";
import {
  EXCEPTIONS,
  findSuite,
  findTestFiles,
  isSelected,
  META_FILES,
  TEST_ROOTS,
} from "../../../scripts/test/suites.ts";

const ROOT = new URL("../../../", import.meta.url);
const FILES = findTestFiles(ROOT);

function listSources(selects) {
  return FILES.filter((file) => selects(file) && !file.path.startsWith("test/scripts/test/"))
    .map(({ path }) => ({ path, source: Deno.readTextFileSync(new URL(path, ROOT)) }));
}

Deno.test("the folder says whether a file runs alone, and the name says which suite has it", () => {
  const describe = (path) => {
    const file = { path, suite: findSuite(path) };
    const selections = ["gate", "short", "long", "meta"].filter((name) => isSelected(file, name));
    return [...selections, ...file.suite.alone ? ["alone"] : []].join();
  };
  assertEquals(describe("test/new/a_test.ts"), "gate,short");
  assertEquals(describe("test/new/a_long_test.ts"), "long");
  assertEquals(describe("test/new/e2e/a_test.ts"), "short,alone");
  assertEquals(describe("test/new/e2e/a_long_test.ts"), "long,alone");
  assertEquals(describe("test/mutants/kills_long_test.ts"), "meta");
  assertEquals(describe("test/redis/a_test.ts"), "short");
  assertEquals(describe("test/redistribution/a_test.ts"), "gate,short");
});

Deno.test("every exception names a path that exists", () => {
  const paths = [...Object.keys(EXCEPTIONS), ...META_FILES];
  assertEquals(paths.filter((path) => !existsSync(new URL(path, ROOT))), []);
});

Deno.test("no file of the short suite needs an optional program", () => {
  const needs = /\blacks\("(?!node")|support\/browser\.ts/;
  const needy = listSources((file) => isSelected(file, "short"))
    .filter(({ path, source }) => !path.startsWith("test/support/") && needs.test(source));
  assertEquals(needy.map(({ path }) => path), []);
});

Deno.test("only files in an e2e folder start nodes", () => {
  const starting = listSources(({ suite }) => !suite.startsProcesses)
    .filter(({ source }) => source.includes("TestCluster.start("));
  assertEquals(starting.map(({ path }) => path), []);
});

Deno.test("findTestFiles() searches only the roots", () => {
  const paths = FILES.map(({ path }) => path);
  assert(paths.includes("test/scripts/test/suites_test.ts"));
  assert(paths.every((path) => TEST_ROOTS.some((name) => path.startsWith(`${name}/`))));
  assertEquals(new Set(paths).size, paths.length);
});
