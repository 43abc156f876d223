// Progress bar on standard error with a count, a rate and the estimated time left. Without a
// terminal, only the final summary is printed.

import { durationText, formatCount, formatCounted, truncate } from "./format.ts";
import type { Output } from "./io.ts";

const REDRAW_MS = 100;
const BAR_COLUMNS = 24;

export class Progress implements Disposable {
  readonly #output: Output;
  readonly #operation: string;
  readonly #total: number | undefined;
  readonly #unit: string;
  readonly #startedMs = performance.now();
  #drawnMs = -Infinity;
  #count = 0;
  #done = 0;

  /** `total` is the final value of `done` in `update`, or undefined if it is unknown. */
  constructor(output: Output, operation: string, total: number | undefined, unit = "keys") {
    this.#output = output;
    this.#operation = operation;
    this.#total = total;
    this.#unit = unit;
  }

  /** Records that `count` units have been processed, which amounts to `done` out of the total. */
  update(count: number, done = count): void {
    this.#count = count;
    this.#done = done;
    const nowMs = performance.now();
    if (!this.#output.isTerminal || nowMs - this.#drawnMs < REDRAW_MS) return;
    this.#drawnMs = nowMs;
    this.#output.write(`\r\x1b[2K${truncate(this.#line(nowMs), this.#output.columns() - 1)}`);
  }

  /** Erases the bar so that other output can be printed. */
  clear(): void {
    if (this.#drawnMs > -Infinity) this.#output.write("\r\x1b[2K");
    this.#drawnMs = -Infinity;
  }

  [Symbol.dispose](): void {
    this.clear();
  }

  /** Replaces the bar with a summary line. */
  finish(): void {
    this.clear();
    const elapsedMs = performance.now() - this.#startedMs;
    const rate = this.#count / Math.max(elapsedMs, 1) * 1000;
    this.#output.write(
      `${this.#operation} ${formatCounted(this.#count, this.#unit)} in ${
        durationText(elapsedMs)
      } (${formatCount(rate)}/s)\n`,
    );
  }

  #line(nowMs: number): string {
    const elapsedMs = Math.max(nowMs - this.#startedMs, 1);
    const rate = `${formatCount(this.#count / elapsedMs * 1000)} ${this.#unit}/s`;
    const count = formatCounted(this.#count, this.#unit);
    const total = this.#total;
    if (total === undefined || total === 0) return `${this.#operation}  ${count}  ${rate}`;
    const share = Math.min(1, this.#done / total);
    const filled = Math.round(share * BAR_COLUMNS);
    const bar = "█".repeat(filled) + "░".repeat(BAR_COLUMNS - filled);
    const left = share > 0 ? durationText(elapsedMs / share - elapsedMs) : "…";
    const percent = `${Math.floor(share * 100)}%`.padStart(4);
    return `${this.#operation} ${bar} ${percent}  ${count}  ${rate}  ${left} left`;
  }
}
