// The run-time side of the mutant schemata of `sites.ts`. Rewritten code imports `$mutation`. A test
// may run that code in a web worker, so all threads of a process share their state through the
// environment.

/** Prefix of the variables that mark a mutant as infected. */
const INFECTED = "PONTOON_INFECTED_";

class Switches {
  /** The mutant that is switched on, or NaN. */
  readonly active = Number(Deno.env.get("PONTOON_MUTANT"));
  /** The mutants that this thread has marked. */
  readonly #marked = new Set<number>();

  /**
   * Returns the mutants that would have changed a value or dropped a statement since the last call
   * (weak mutation).
   */
  takeInfected(): number[] {
    const names = Object.keys(Deno.env.toObject()).filter((name) => name.startsWith(INFECTED));
    for (const name of names) Deno.env.delete(name);
    this.#marked.clear();
    return names.map((name) => Number(name.slice(INFECTED.length)));
  }

  #mark(id: number): void {
    if (this.#marked.has(id)) return;
    this.#marked.add(id);
    Deno.env.set(INFECTED + id, "1");
  }

  keeps(id: number): boolean {
    this.#mark(id);
    return id !== this.active;
  }

  observe<T>(id: number, condition: T, constant: boolean): T {
    if (Boolean(condition) !== constant) this.#mark(id);
    return condition;
  }

  compare<T>(id: number, a: T, b: T, ...tests: ((a: T, b: T) => boolean)[]): boolean {
    const original = tests[0](a, b);
    const mutated = tests[1](a, b);
    if (original !== mutated) this.#mark(id);
    return id === this.active ? mutated : original;
  }
}

export const $mutation: Switches = new Switches();
