// Tests of the division into the short and the long suite.

import { assertEquals } from "@std/assert";
import { existsSync } from "node:fs";
import { isSelected, LONG_PATHS, SHORT_PATHS } from "../../../scripts/test/selection.ts";
import { findTestFiles, SUITES } from "../../../scripts/test/suites.ts";

const ROOT = new URL("../../../", import.meta.url);
const FILES = findTestFiles(ROOT);
const SHORT = FILES.filter((file) => isSelected(file, "short")).map(({ path }) => path);

Deno.test("every test file is in exactly one of the two suites", () => {
  const long = FILES.filter((file) => isSelected(file, "long")).map(({ path }) => path);
  assertEquals([...SHORT, ...long].sort(), FILES.map(({ path }) => path).sort());
});

Deno.test("every listed path exists", () => {
  const paths = [...LONG_PATHS, ...SHORT_PATHS, ...SUITES.map(({ path }) => path)];
  assertEquals(paths.filter((path) => !existsSync(new URL(path, ROOT))), []);
});

Deno.test("no file of the short suite needs an optional program", () => {
  const needs = /\blacks\("(?!node")|support\/browser\.ts/;
  const needy = SHORT.filter((path) =>
    !path.startsWith("test/support/") && needs.test(Deno.readTextFileSync(new URL(path, ROOT)))
  );
  assertEquals(needy, []);
});
