// Definition of a mutant: a deliberate bug, injected by replacing text in a copy of the source, so
// that the product needs no switches for it.

export interface Edit {
  /** Path of the file to mutate, relative to the repository root. */
  readonly file: string;
  /** Source text to replace. It must occur exactly once in the file. */
  readonly target: string;
  /** Replacement text. The mutated file must still type-check. */
  readonly replacement: string;
}

export interface Mutant extends Edit {
  /** Kebab-case name that describes the bug, not the fix. */
  readonly name: string;
  /** Property that the bug violates. */
  readonly breaks: string;
  /** Source in which the bug, or the rule that prevents it, is described. */
  readonly seenIn?: string;
  /** Edit of another file, for a bug against which the product has a second defence. */
  readonly also?: Edit;
  /** Simulator theme whose seeds are tried first. */
  readonly theme?: string;
  /** Command that detects the bug when it is run in the mutated copy. */
  readonly recipe?: string;
}

/**
 * Returns a builder of recipes that run one test of `file`, selected by a word unique to its name.
 */
export function killedBy(file: string): (word: string) => string {
  return (word) => `deno test -A --no-check --filter ${word} ${file}`;
}

/** Returns whether the mutant is detected by a dedicated test instead of by the simulator. */
export function hasOwnTest({ recipe }: Mutant): boolean {
  return recipe?.startsWith("deno test ") === true;
}
