// Checks that the mutants still type-check when applied. Each set of non-overlapping mutants needs a
// separate source tree. The first set has most of them, and the others take turns.

import { cpSync } from "node:fs";
import { assertEquals } from "@std/assert";
import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import { MutatedCheckout, splitEdits } from "../../chaos/mutants/mutated_checkout.ts";
import type { Mutant } from "../../chaos/mutants/types.ts";
import { checkoutFlags } from "../../scripts/support/lock_file.ts";
import { selectTurn } from "./rotation.ts";

const ROOT = new URL("../../", import.meta.url);
const CHECK_TIMEOUT_MS = 200_000;

function textOf(file: string): string {
  return Deno.readTextFileSync(new URL(file, ROOT));
}

function doOverlap(a, b): boolean {
  if (a.file !== b.file) return false;
  const [at, otherAt] = [a, b].map(({ target }) => textOf(a.file).indexOf(target));
  return at < otherAt + b.target.length && otherAt < at + a.target.length;
}

/** Greedily groups the mutants into sets whose targets do not overlap. */
function disjointSets(): Mutant[][] {
  const sets: Mutant[][] = [];
  for (const mutant of MUTANTS) {
    const overlaps = (other: Mutant) =>
      splitEdits(mutant).some((own) => splitEdits(other).some((edit) => doOverlap(own, edit)));
    const set = sets.find((set) => !set.some(overlaps));
    if (set === undefined) sets.push([mutant]);
    else set.push(mutant);
  }
  return sets;
}

/** Marks unmutated files with `@ts-nocheck`. They only provide types, and are checked elsewhere. */
function leaveUnchecked(folder: string, mutated: ReadonlySet<string>): void {
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    const path = `${folder}/${name}`;
    if (isDirectory) leaveUnchecked(path, mutated);
    else if (/\.tsx?$/.test(name) && !mutated.has(path)) {
      Deno.writeTextFileSync(path, `// @ts-nocheck\n${Deno.readTextFileSync(path)}`);
    }
  }
}

/** A mutant may remove the only use of a name. */
function allowUnusedNames(folder: string): void {
  const path = `${folder}/deno.json`;
  const config = JSON.parse(Deno.readTextFileSync(path));
  config.compilerOptions.noUnusedLocals = false;
  Deno.writeTextFileSync(path, JSON.stringify(config));
}

Deno.test("mutants type-check", async () => {
  const trees: MutatedCheckout[] = [];
  try {
    const files = new Set<string>();
    const [first, ...others] = disjointSets();
    for (const set of [first, ...selectTurn(others, 1, ([{ name }]) => name)]) {
      const tree = MutatedCheckout.create();
      trees.push(tree);
      // Some mutants are in the benchmarks, which a simulator tree does not include.
      cpSync(new URL("scripts", ROOT), `${tree.folder}/scripts`, { recursive: true });
      for (const mutant of set) {
        tree.add(mutant);
        for (const { file } of splitEdits(mutant)) files.add(`${tree.folder}/${file}`);
      }
      leaveUnchecked(tree.folder, files);
      allowUnusedNames(tree.folder);
    }
    const { code, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["check", "--quiet", ...checkoutFlags(trees[0].folder), ...files],
      cwd: trees[0].folder,
      env: { NO_COLOR: "1" },
      signal: AbortSignal.timeout(CHECK_TIMEOUT_MS),
    }).output();
    assertEquals(code, 0, new TextDecoder().decode(stderr));
  } finally {
    for (const tree of trees) tree.remove();
  }
});
