// The error type for invariant violations.

/** A violated invariant, identified by the name that reports use. */
export class Violation extends Error {
  override name = "Violation";
  readonly invariant: string;
  /** The observation, without the invariant's name. */
  readonly detail: string;

  constructor(invariant: string, detail: string) {
    super(`${invariant}: ${detail}`);
    this.invariant = invariant;
    this.detail = detail;
  }
}
