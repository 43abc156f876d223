// Keeps the mutant catalogue consistent with the source: each target fragment occurs exactly once,
// and each mutant has a recorded status. `catalogue_types_long_test.ts` type-checks the mutants.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import { readKills } from "./kills.ts";
import { OPEN } from "./open.ts";
import { mutate, splitEdits } from "../../chaos/mutants/mutated_checkout.ts";
import { hasOwnTest } from "../../chaos/mutants/types.ts";

const ROOT = new URL("../../", import.meta.url);

function textOf(file: string): string {
  return Deno.readTextFileSync(new URL(file, ROOT));
}

Deno.test("every mutant has a unique name, a property and a target that occurs once", () => {
  const names = MUTANTS.map(({ name }) => name);
  assertEquals(names.length, new Set(names).size, "duplicate names");
  assert(names.length >= 34, `only ${names.length} mutants`);
  for (const mutant of MUTANTS.flatMap(splitEdits)) {
    assertMatch(mutant.name, /^[a-z0-9]+(-[a-z0-9]+)*$/);
    assert(mutant.breaks.length > 0, mutant.name);
    assert(mutate(mutant, textOf(mutant.file)) !== textOf(mutant.file), mutant.name);
  }
});

Deno.test("every mutant has a stored kill, a dedicated test or an entry in open.ts", () => {
  const kills = readKills();
  for (const mutant of MUTANTS) {
    const { name } = mutant;
    const isKilled = kills[name] !== undefined || hasOwnTest(mutant);
    assert(
      isKilled !== (name in OPEN),
      `${name} needs either a stored kill or a test, or else an entry in open.ts`,
    );
  }
  const names = new Set(MUTANTS.map(({ name }) => name));
  const gone = [...Object.keys(kills), ...Object.keys(OPEN)].filter((name) => !names.has(name));
  assertEquals(gone, [], "entries for mutants that no longer exist");
});

Deno.test("no dedicated test is type-checked, which could fail it without its mutant", () => {
  const checked = MUTANTS.filter((one) => hasOwnTest(one) && !one.recipe!.includes(" --no-check "));
  assertEquals(checked.map(({ name }) => name), [], "add --no-check to the recipes");
});

Deno.test("the filter of every dedicated test occurs in its test file", () => {
  for (const { name, recipe } of MUTANTS.filter(hasOwnTest)) {
    const [, filter, file] = /--filter (.+) (\S+)$/.exec(recipe!) ?? [];
    if (filter === undefined) continue;
    assert(!filter.includes(" "), `${name}: a shell would split the filter "${filter}"`);
    assert(Deno.readTextFileSync(new URL(file, ROOT)).includes(filter), `${name}: ${filter}`);
  }
});
