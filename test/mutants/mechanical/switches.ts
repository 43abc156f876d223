// The run-time side of the mutant schemata of `sites.ts`. Rewritten code finds an instance in the
// global `$mutation`.

export class Switches {
  /** The mutants that would have changed a value or dropped a statement (weak mutation). */
  readonly infected = new Set<number>();

  /** @param active the mutant that is switched on, if any */
  constructor(readonly active?: number) {}

  keeps(id: number): boolean {
    this.infected.add(id);
    return id !== this.active;
  }

  observe<T>(id: number, condition: T, constant: boolean): T {
    if (Boolean(condition) !== constant) this.infected.add(id);
    return condition;
  }

  compare<T>(id: number, a: T, b: T, ...tests: ((a: T, b: T) => boolean)[]): boolean {
    const original = tests[0](a, b);
    const mutated = tests[1](a, b);
    if (original !== mutated) this.infected.add(id);
    return id === this.active ? mutated : original;
  }
}
