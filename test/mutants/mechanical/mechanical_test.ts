// Checks the parts of `deno task mutants:mechanical` on which its figures depend.

import { assertEquals } from "@std/assert";
import { findTestFiles } from "../../../scripts/test/suites.ts";
import { addSwitches, describeSite, findSites } from "./sites.ts";
import { $mutation } from "./switches.ts";
import { runsProductInProcess } from "./test_files.ts";

const SOURCE = "function f(a, seen) { assert(a > 0); if (a < 2) seen.push(a); return seen; }";

Deno.test("the tests of every mutated folder take part, but no test that starts nodes", () => {
  const paths = findTestFiles(new URL("../../../", import.meta.url))
    .filter(runsProductInProcess).map(({ path }) => path);
  const folders = new Set(paths.map((path) => path.split("/")[1]));
  const mutated = ["store", "node", "http", "redis", "kv_connect", "client"];
  assertEquals(mutated.filter((folder) => !folders.has(folder)), []);
  assertEquals(paths.filter((path) => /\/(e2e|cli)\//.test(path)), []);
});

Deno.test("comparisons, conditions and statements are mutated, but assertions are not", () => {
  assertEquals(findSites("f.ts", SOURCE).map(describeSite), [
    "f.ts:1: `a < 2` becomes true",
    "f.ts:1: `a < 2` becomes false",
    "f.ts:1: `a < 2` < becomes >=",
    "f.ts:1: `a < 2` < becomes <=",
    "f.ts:1: `seen.push(a);` dropped",
  ]);
});

Deno.test("a mutant that is off keeps the result, and is infected only if it would differ", () => {
  const outcomes = findSites("f.ts", SOURCE).map((site, id) => {
    const text = addSwitches(SOURCE, new Map([[id, site]]));
    const f = new Function("$mutation", "assert", `return ${text}`)($mutation, () => {});
    return [1, 2].map((a) => [f(a, []), $mutation.takeInfected().includes(id)]);
  });
  assertEquals(outcomes, [
    [[[1], false], [[], true]],
    [[[1], true], [[], false]],
    [[[1], true], [[], true]],
    [[[1], false], [[], true]],
    [[[1], true], [[], false]],
  ]);
});
