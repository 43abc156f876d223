// Running hash and recent log of all events in a run. Two runs of a seed must have the same hash. A
// difference means that some code bypassed the platform ports and was nondeterministic.

/** Maximum number of lines kept for a report. The older half is dropped at the limit. */
const LINES_MAX = 20_000;

export class Trace {
  #low = 0x811c9dc5;
  #high = 0x01000193;
  #lines: string[] = [];
  readonly #keepLines: boolean;

  constructor(keepLines: boolean) {
    this.#keepLines = keepLines;
  }

  /** Adds an event to the hash and, if lines are kept, to the log. */
  note(nowMs: number, who: string, what: string): void {
    this.#mix(nowMs * 1000);
    for (let i = 0; i < who.length; i++) this.#mix(who.charCodeAt(i));
    for (let i = 0; i < what.length; i++) this.#mix(what.charCodeAt(i));
    if (!this.#keepLines) return;
    this.#lines.push(`${nowMs.toFixed(3).padStart(10)}  ${who.padEnd(8)} ${what}`);
    if (this.#lines.length > LINES_MAX) this.#lines = this.#lines.slice(LINES_MAX / 2);
  }

  /** Adds two numbers, such as the time and the event count, to the hash only. */
  mark(a: number, b: number): void {
    this.#mix(a * 1000);
    this.#mix(b);
  }

  get lines(): readonly string[] {
    return this.#lines;
  }

  get hash(): string {
    const hex = (word: number) => (word >>> 0).toString(16).padStart(8, "0");
    return hex(this.#high) + hex(this.#low);
  }

  #mix(value: number): void {
    this.#low = Math.imul(this.#low ^ (value | 0), 0x01000193);
    this.#high = Math.imul(this.#high + (this.#low >>> 15), 0x85ebca6b) ^ (this.#high >>> 13);
  }
}
