// Shows the replication lag: as a status line on a terminal, and otherwise as periodic lines. It
// warns whenever a high lag has doubled.

import type { Context } from "../context.ts";
import { durationText, formatCounted } from "../format.ts";

/** Lag at which the first warning is printed. */
const WARNING_MS = 5000;
/** Interval between status lines without a terminal. */
const LINE_INTERVAL_MS = 10_000;
const ERASE_LINE = "\r\x1b[2K";

export class LagDisplay {
  readonly #context: Pick<Context, "io" | "note">;
  #warnAtMs = WARNING_MS;
  #nextLineMs = 0;

  constructor(context: Pick<Context, "io" | "note">) {
    this.#context = context;
  }

  /** Shows that the target has all writes older than `lagMs`, after `changes` changes. */
  update(lagMs: number, changes: number, nowMs = performance.now()): void {
    const lag = durationText(Math.max(0, lagMs));
    if (lagMs >= this.#warnAtMs) {
      this.note(
        `kv: warning: the lag has grown to ${lag}; later writes may not be in the new cluster`,
      );
      this.#warnAtMs = 2 * lagMs;
    } else if (lagMs < WARNING_MS / 2 && this.#warnAtMs > WARNING_MS) {
      this.note(`kv: the lag is back to ${lag}`);
      this.#warnAtMs = WARNING_MS;
    }
    const status = `lag ${lag}, ${formatCounted(changes, "changes")} applied`;
    const { err } = this.#context.io;
    if (err.isTerminal) err.write(ERASE_LINE + status);
    else if (nowMs >= this.#nextLineMs) {
      this.#nextLineMs = nowMs + LINE_INTERVAL_MS;
      this.#context.note(status);
    }
  }

  /** Prints a line in place of the status line. */
  note(line: string): void {
    this.clear();
    this.#context.note(line);
  }

  clear(): void {
    const { err } = this.#context.io;
    if (err.isTerminal) err.write(ERASE_LINE);
  }
}
