// A temporary copy of the checkout to which mutants are applied. One copy is reused for successive
// mutants, so that only the changed file is recompiled. Nothing outside the copy is written.

import { existsSync } from "node:fs";
import { MUTANTS } from "./catalogue.ts";
import type { Mutant } from "./types.ts";

const ROOT = new URL("../../", import.meta.url);
const COPIED = [
  ...["src", "checker", "chaos", "test/sim", "test/mutants", "scripts/support"],
  ...["test/cli/backup/fake_s3.ts", "test/redis/client.ts", "test/redis/comparable_replies.ts"],
  ...["test/support/arrays.ts", "deno.json", "deno.lock"],
];
/** Names that are not copied: dependencies, outputs, hidden files and tests. */
const SKIPPED = /^(node_modules|out|testdata|\..*)$|_test\.ts$/;

/** Returns the mutant called `name`. Throws if there is none. */
export function findMutant(name: string): Mutant {
  const mutant = MUTANTS.find((mutant) => mutant.name === name);
  if (mutant === undefined) throw new Error(`There is no mutant ${name}`);
  return mutant;
}

/** Returns the mutant once for each of its edits. */
export function splitEdits(mutant: Mutant): Mutant[] {
  return mutant.also === undefined ? [mutant] : [mutant, { ...mutant, ...mutant.also }];
}

/** Applies the mutant to `text`. Throws unless its target occurs exactly once. */
export function mutate(mutant: Mutant, text: string): string {
  const count = text.split(mutant.target).length - 1;
  if (count !== 1) throw new Error(`${mutant.name}: its target occurs ${count} times`);
  return text.replace(mutant.target, () => mutant.replacement);
}

export class MutatedCheckout {
  readonly folder: string;
  /**
   * Original contents of the mutated files, by path. The source checkout may have changed since it
   * was copied.
   */
  readonly #originals = new Map<string, string>();

  private constructor(folder: string) {
    this.folder = folder;
  }

  /** Copies the current checkout to a temporary directory. */
  static create(): MutatedCheckout {
    const folder = Deno.makeTempDirSync({ prefix: "mutants-" });
    // The npm package has no tests, and a mutated node needs none.
    const hasTests = existsSync(new URL("test/", ROOT));
    for (const path of COPIED.filter((path) => hasTests || !path.startsWith("test/"))) {
      copy(new URL(path, ROOT), `${folder}/${path}`);
    }
    return new MutatedCheckout(folder);
  }

  /** Reverts all mutants, then applies `mutant`, if given. */
  switchTo(mutant: Mutant | undefined): void {
    for (const [path, text] of this.#originals) Deno.writeTextFileSync(path, text);
    this.#originals.clear();
    if (mutant !== undefined) this.add(mutant);
  }

  /** Applies a mutant in addition to those already applied. */
  add(mutant: Mutant): void {
    for (const edit of splitEdits(mutant)) {
      const path = this.#path(edit.file);
      const text = Deno.readTextFileSync(path);
      if (!this.#originals.has(path)) this.#originals.set(path, text);
      Deno.writeTextFileSync(path, mutate(edit, text));
    }
  }

  remove(): void {
    Deno.removeSync(this.folder, { recursive: true });
  }

  #path(file: string): string {
    return `${this.folder}/${file}`;
  }
}

function copy(from: URL, to: string): void {
  if (Deno.statSync(from).isDirectory) {
    Deno.mkdirSync(to, { recursive: true });
    for (const { name } of Deno.readDirSync(from)) {
      if (SKIPPED.test(name)) continue;
      copy(new URL(`${from.href.replace(/\/$/, "")}/${name}`), `${to}/${name}`);
    }
  } else {
    Deno.mkdirSync(to.slice(0, to.lastIndexOf("/")), { recursive: true });
    Deno.copyFileSync(from, to);
  }
}
